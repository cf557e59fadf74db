// SPDX-License-Identifier: Apache-2.0
//
// Writers with random clocks change a volume while a watch lags. The paths at the time of each
// operation say which events the watch owes.
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "tests/unit/fusefs/events/watched_volume.h"

namespace metaring::fusefs {
namespace {

class MovingTree {
 public:
  using Counts = std::map<std::pair<Ino, EventType>, int>;

  explicit MovingTree(uint32_t seed) : watched_(seed), random_(seed) {
    for (const std::string& top : directories_) watched_.Add(top, S_IFDIR);
    while (directories_.size() < 12) {
      directories_.push_back(NewPath());
      watched_.Add(directories_.back(), S_IFDIR);
    }
    cursor_ = watched_.Start("/w");
  }

  void Change() {
    watched_.volume.clock().SetWall(static_cast<int64_t>(1 + random_() % 1000) << 50);
    const auto choice = random_() % 8;
    if (choice < 2) return Move(directories_[2 + random_() % (directories_.size() - 2)]);
    if (choice == 2 || files_.empty()) return AddName({});
    const std::string file = files_[random_() % files_.size()];
    if (choice == 3) return AddName(file);
    if (choice == 4) return Move(file);
    if (choice > 5) return Tag(file);
    Owe(file, EventType::kRemove, IsInside(file));
    watched_.Remove(file);
    std::erase(files_, file);
  }
  void ReadSome() {
    watched_.kv.SettleAll();
    if (random_() % 2 == 0) watched_.ForgetHints();
    const auto watcher = watched_.Open("/w", cursor_).value();
    Count(watcher->Poll({}, 1 + random_() % 6).value());
    cursor_ = watcher->cursor();
  }
  void ReadAll() { Count(watched_.Drain("/w", cursor_, 5)); }

  const Counts& owed() const { return owed_; }
  const Counts& seen() const { return seen_; }

 private:
  static bool IsInside(const std::string& path) { return path.starts_with("/w/"); }
  Ino InoOf(const std::string& path) { return watched_.Find(path).inode.ino; }
  std::string NewPath() {
    return fmt::format("{}/{}.", directories_[random_() % directories_.size()], ++names_);
  }
  void Owe(const std::string& path, EventType type, bool is_inside) {
    if (is_inside) ++owed_[{InoOf(path), type}];
  }
  void Count(const std::vector<FileEvent>& events) {
    for (const FileEvent& event : events) {
      EXPECT_FALSE(event.path.empty());
      ++seen_[{event.ino, event.type}];
    }
  }

  void AddName(const std::string& existing) {
    const std::string& path = files_.emplace_back(NewPath());
    if (existing.empty()) {
      watched_.Add(path);
    } else {
      watched_.HardLink(existing, path);
    }
    Owe(path, EventType::kCreate, IsInside(path));
  }
  void Tag(const std::string& file) {
    const Ino ino = InoOf(file);
    const auto is_name = [&](const auto& path) { return IsInside(path) && InoOf(path) == ino; };
    Owe(file, EventType::kChange, std::ranges::any_of(files_, is_name));
    watched_.Tag(file, std::to_string(++names_));
  }
  void Move(std::string_view source) {
    const std::string from(source);
    const std::string to = NewPath();
    if (to.starts_with(from)) return;
    Owe(from, EventType::kRename, IsInside(from) || IsInside(to));
    watched_.Move(from, to);
    for (Lines* paths : {&directories_, &files_}) {
      for (std::string& path : *paths) {
        if (path.starts_with(from)) path.replace(0, from.size(), to);
      }
    }
  }

  WatchedVolume watched_;
  std::mt19937 random_;
  Lines directories_ = {"/w", "/out"};
  Lines files_;
  int names_ = 0;
  std::string cursor_;
  Counts owed_;
  Counts seen_;
};

constexpr uint32_t kMovingTreeSeeds = 20;

// --gtest_shuffle gives other seeds.
uint32_t MovingTreeSeed(uint32_t run) {
  const int base = GTEST_FLAG_GET(shuffle) ? testing::UnitTest::GetInstance()->random_seed() : 0;
  return static_cast<uint32_t>(base) * kMovingTreeSeeds + run;
}

TEST(EventLocator, AWatchThatLagsMissesNothingWhateverTheClocksSay) {
  for (uint32_t run = 0; run < kMovingTreeSeeds; ++run) {
    SCOPED_TRACE(MovingTreeSeed(run));
    MovingTree tree(MovingTreeSeed(run));
    for (uint32_t step = 1; step <= 120; ++step) {
      tree.Change();
      if (step % (2 + run) == 0) tree.ReadSome();
    }
    tree.ReadAll();
    MovingTree::Counts seen = tree.seen();
    for (const auto& [event, count] : tree.owed()) ASSERT_GE(seen[event], count);
  }
}

TEST(EventLocator, AWatchThatKeepsUpDeliversNothingFromOutside) {
  for (uint32_t run = 0; run < kMovingTreeSeeds / 4; ++run) {
    SCOPED_TRACE(MovingTreeSeed(run));
    MovingTree tree(MovingTreeSeed(run));
    for (int step = 0; step < 120; ++step) {
      tree.Change();
      tree.ReadAll();
      ASSERT_EQ(tree.seen(), tree.owed());
    }
  }
}

// Returns the cursor of the move of /w/a. A link is still being applied when the watch starts, and
// the move can overtake its parts.
std::string CursorOfMoveAfterLink(WatchedVolume& watched, uint32_t padding) {
  for (uint32_t i = 0; i < padding; ++i) watched.Add(fmt::format("/{}", i), S_IFDIR);
  for (const char* path : {"/w", "/out", "/w/a", "/w/a/deep"}) watched.Add(path, S_IFDIR);
  watched.Add("/out/linked");
  watched.HardLink("/out/linked", "/w/a/deep/link");
  std::string cursor = watched.Open("/w").value()->cursor();
  watched.Move("/w/a", "/out/a");
  return watched.Drain("/w", cursor, 1).at(0).cursor;
}

TEST(EventLocator, AMoveThatOvertookOtherCommitsEndsTheEventsOfItsDirectory) {
  size_t overtaken = 0;
  for (uint32_t seed = 0; seed < 100; ++seed) {
    SCOPED_TRACE(seed);
    WatchedVolume watched(seed);
    std::string cursor = CursorOfMoveAfterLink(watched, seed);
    overtaken += ParseFileCursor(cursor).value().ahead.size();
    watched.Add("/out/a/deep/outside");
    for (const char* path : {"/out/a/deep/link", "/out/a/deep/outside"}) watched.Tag(path);
    EXPECT_EQ(watched.LinesAfter("/w", cursor), Lines{});
  }
  EXPECT_GT(overtaken, 0U);
}

}  // namespace
}  // namespace metaring::fusefs
