// SPDX-License-Identifier: Apache-2.0
#include "fusefs/events/file_watcher.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <memory>
#include <random>
#include <set>
#include <string>
#include <vector>

#include "fusefs/meta/keys.h"
#include "tests/unit/fusefs/events/listed_kv.h"
#include "tests/unit/fusefs/ops/expect.h"
#include "tests/unit/fusefs/ops/test_volume.h"
#include "tests/unit/fusefs/ops/walk_to_parent.h"

namespace metaring::fusefs {
namespace {

using Lines = std::vector<std::string>;
using Names = std::map<std::pair<Ino, std::string>, Ino>;

std::string LineOf(const FileEvent& event) {
  constexpr const char* kTypes[] = {"", "create", "change", "rename", "remove"};
  std::string line = fmt::format("{} ", kTypes[static_cast<int>(event.type)]);
  if (event.type == EventType::kRename) line += event.old_path + " ";
  line += event.path;
  return event.changed.empty() ? line : fmt::format("{} {}", line, fmt::join(event.changed, ","));
}

// A volume whose directories are spread over eight slots.
struct WatchedVolume {
  explicit WatchedVolume(uint32_t seed = 1) : kv(volume.kv(), volume.clock(), 8, seed) {}

  Context ctx() {
    volume.Tick();
    return {kv, volume.volume(), inos, usage, volume.clock(), nullptr, /*shared=*/true};
  }
  Result<std::unique_ptr<FileWatcher>> Open(std::string_view path, std::string_view cursor = {}) {
    return FileWatcher::Open({kv, kv.Watchers(), *hints, volume.clock()}, path, cursor);
  }
  std::string Start(std::string_view path) {
    kv.SettleAll();
    return Open(path).value()->cursor();
  }
  // With a new watcher for every `limit` events.
  std::vector<FileEvent> Drain(std::string_view path, std::string& cursor, size_t limit) {
    kv.SettleAll();
    std::vector<FileEvent> all;
    for (std::string before; before != cursor;) {
      before = cursor;
      const auto watcher = Open(path, cursor).value();
      const auto events = watcher->Poll({}, limit);
      if (!events) break;
      all.insert(all.end(), events->begin(), events->end());
      cursor = watcher->cursor();
    }
    return all;
  }
  Lines LinesAfter(std::string_view path, std::string& cursor) {
    Lines lines;
    for (const FileEvent& event : Drain(path, cursor, 1000)) lines.push_back(LineOf(event));
    return lines;
  }

  Place At(std::string_view path) {
    ParentAndName at = WalkToParent(ctx(), path).value();
    return {at.parent, std::move(at.name)};
  }
  Node Find(std::string_view path) { return Walk(ctx(), path, Follow::kNotLast).value(); }
  Result<Node> Add(const Place& place, uint32_t type) {
    return Make(ctx(), {place.parent, place.name, type | 0755, 0, "target", {}});
  }
  void Add(std::string_view path, uint32_t type = S_IFREG) { ASSERT_OK(Add(At(path), type)); }
  void Move(std::string_view from, std::string_view to) {
    ASSERT_OK(Rename(ctx(), MoveOf(At(from), At(to))));
  }
  bool Remove(const Place& place) {
    return Unlink(ctx(), {place.parent, place.name, IfLast::kErase, {}}) ||
           Rmdir(ctx(), place.parent, place.name);
  }
  void Remove(std::string_view path) { ASSERT_TRUE(Remove(At(path))); }
  void HardLink(std::string_view from, std::string_view to) {
    const Place place = At(to);
    ASSERT_OK(Link(ctx(), {Find(from).ref(), place.parent, place.name}));
  }
  void Tag(std::string_view path, const Bytes& value = "v") {
    ASSERT_OK(SetXattr(ctx(), {Find(path).ref(), "user.tag", value}));
  }
  void ForgetHints() { hints = std::make_unique<PlaceHints>(); }

  TestVolume volume;
  ListedKv kv;
  InoAllocator inos{volume.kv()};
  UsageLedger usage;
  std::unique_ptr<PlaceHints> hints = std::make_unique<PlaceHints>();
};

class FileWatcherTest : public testing::Test, protected WatchedVolume {
 protected:
  void SetUp() override {
    for (const char* path : {"/w", "/w/a", "/w/b", "/out"}) Add(path, S_IFDIR);
    const auto slot_of = [&](const char* path) {
      return kv.slots().Of(keys::Header(Find(path).inode.ino));
    };
    while (slot_of("/w/a") == slot_of("/w/b")) {
      Remove("/w/b");
      Add("/w/b", S_IFDIR);
    }
    cursor_ = Start("/w");
  }
  Lines Seen() { return LinesAfter("/w", cursor_); }

  std::string cursor_;
};

TEST_F(FileWatcherTest, SaysWhatChanged) {
  Add("/w/a/f");
  Add("/out/unseen");
  ASSERT_OK(WriteAt(ctx(), Find("/w/a/f"), 0, "small"));
  ASSERT_OK(WriteAt(ctx(), Find("/w/a/f"), 70'000, "blocks"));
  Tag("/w/a/f", Bytes(1000, 'x'));
  Tag("/w/a/f", Bytes(1000, 'y'));
  Tag("/w");
  SetAttrRequest change;
  change.ref = Find("/w/a/f").ref();
  change.atime = Time{5, 0};
  ASSERT_OK(SetAttr(ctx(), change));
  change.mode = 0600;
  change.uid = 7;
  ASSERT_OK(SetAttr(ctx(), change));
  Lines seen = Seen();
  EXPECT_EQ(std::erase(seen, "change /w xattrs"), 1U);
  EXPECT_EQ(seen,
            (Lines{"create /w/a/f", "change /w/a/f content,mtime", "change /w/a/f content,mtime",
                   "change /w/a/f xattrs", "change /w/a/f xattrs", "change /w/a/f mode,owner"}));
}

TEST_F(FileWatcherTest, AWhiteoutIsCreatedAfterTheRenameThatFreesItsName) {
  for (const uint32_t type : {S_IFREG, S_IFDIR}) {
    Add("/w/a/x", type);
    Seen();
    RenameRequest request = MoveOf(At("/w/a/x"), At("/w/b/y"));
    request.whiteout = Caller{};
    ASSERT_OK(Rename(ctx(), request));
    EXPECT_EQ(Seen(), (Lines{"rename /w/a/x /w/b/y", "create /w/a/x"}));
    Remove("/w/a/x");
    Remove("/w/b/y");
  }
}

TEST_F(FileWatcherTest, ARenameIsOneEventForEveryKindOfFile) {
  for (const uint32_t type : {S_IFREG, S_IFLNK, S_IFIFO, S_IFDIR}) {
    Add("/out/x", type);
    if (type == S_IFREG) Tag("/out/x", Bytes(1000, 'x'));
    Move("/out/x", "/w/a/x");
    Add("/w/b/y", type);
    Move("/w/a/x", "/w/b/y");
    Move("/w/b/y", "/out/z");
    Remove("/out/z");
    Lines seen = Seen();
    ASSERT_EQ(std::erase(seen, "create /w/b/y"), 1U);
    EXPECT_EQ(seen, (Lines{"rename /out/x /w/a/x", "remove /w/b/y", "rename /w/a/x /w/b/y",
                           "rename /w/b/y /out/z"}));
  }
}

TEST_F(FileWatcherTest, AHardLinkedFileIsReportedUnderANameInside) {
  Add("/out/f");
  Add("/out/other");
  HardLink("/out/other", "/out/other2");
  HardLink("/out/f", "/w/a/f");
  EXPECT_EQ(Seen(), Lines{"create /w/a/f"});
  Tag("/out/other");
  Tag("/out/f");
  EXPECT_EQ(Seen(), Lines{"change /w/a/f xattrs"});
  Tag("/out/f", "again");
  Move("/w/a/f", "/w/b/g");
  Remove("/w/b/g");
  Tag("/out/f", "unseen");
  EXPECT_EQ(Seen(), (Lines{"change /w/a/f xattrs", "rename /w/a/f /w/b/g", "remove /w/b/g"}));
}

TEST_F(FileWatcherTest, EventsAreJudgedByTheTreeOfTheirTime) {
  Add("/w/a/seen");
  Move("/w/a", "/out/a");
  Add("/out/a/unseen");
  Lines seen = Seen();
  EXPECT_EQ(seen, (Lines{"create /out/a/seen", "rename /w/a /out/a"}));
}

size_t CountNamed(const Lines& lines, std::string_view part) {
  return static_cast<size_t>(std::ranges::count_if(
      lines, [part](const std::string& line) { return line.find(part) != std::string::npos; }));
}

TEST_F(FileWatcherTest, AMoveBeyondThePageHidesNoEarlierEvents) {
  constexpr size_t kFiles = kWatchEventsMax + 10;
  Add("/out/arrives", S_IFDIR);
  for (size_t i = 0; i < kFiles; ++i) {
    Add(fmt::format("/w/a/inside-{}", i));
    Add(fmt::format("/out/arrives/outside-{}", i));
  }
  Move("/w/a", "/out/a");
  Move("/out/arrives", "/w/arrives");
  const Lines seen = Seen();
  EXPECT_EQ(CountNamed(seen, "inside-"), kFiles);
  EXPECT_EQ(CountNamed(seen, "outside-"), 0U);
}

// The busy directory is in a slot that the move does not touch, so the move can overtake its
// events.
class DeepWatchTest : public FileWatcherTest {
 protected:
  static constexpr size_t kFiles = 40;

  SlotId SlotOf(std::string_view path) { return kv.slots().Of(keys::Header(Find(path).inode.ino)); }
  void SetUp() override {
    FileWatcherTest::SetUp();
    const std::set<SlotId> touched = {SlotOf("/w"), SlotOf("/w/a"), SlotOf("/out"),
                                      kv.slots().Of(keys::MoveEpoch())};
    for (Add("/w/a/deep", S_IFDIR); touched.contains(SlotOf("/w/a/deep"));) {
      Remove("/w/a/deep");
      Add("/w/a/deep", S_IFDIR);
    }
    cursor_ = Start("/w");
    for (size_t i = 0; i < kFiles; ++i) Add(fmt::format("/w/a/deep/inside-{}", i));
    Move("/w/a", "/out/a");
    for (size_t i = 0; i < kFiles; ++i) Add(fmt::format("/out/a/deep/outside-{}", i));
    kv.SettleAll();
  }
  // Stops after the move.
  Lines SeenUntilTheMove() {
    Lines seen;
    const std::vector<FileEvent> events = Open("/w", cursor_).value()->Poll({}, 1000).value();
    for (const FileEvent& event : events) {
      seen.push_back(LineOf(event));
      cursor_ = event.cursor;
      if (event.type == EventType::kRename) break;
    }
    return seen;
  }
};

TEST_F(DeepWatchTest, AMoveThatIsDeliveredFirstHidesNoEarlierEvents) {
  const size_t before = CountNamed(SeenUntilTheMove(), "inside-");
  ASSERT_LT(before, kFiles);
  ForgetHints();
  const Lines rest = Seen();
  EXPECT_EQ(before + CountNamed(rest, "inside-"), kFiles);
  EXPECT_EQ(CountNamed(rest, "outside-"), 0U);
}

TEST_F(DeepWatchTest, AMoveThatWasTrimmedHidesNoEarlierEvents) {
  const size_t before = CountNamed(SeenUntilTheMove(), "inside-");
  kv.Trim(SlotOf("/out/a"));
  ForgetHints();
  EXPECT_EQ(before + CountNamed(Seen(), "inside-"), kFiles);
}

TEST_F(FileWatcherTest, RemovedParentsAreFoundBeyondThePage) {
  Add("/w/a/deep", S_IFDIR);
  Lines expected;
  for (size_t i = 0; i < kWatchEventsMax + 10; ++i) Add(fmt::format("/w/a/deep/{}", i));
  cursor_ = Start("/w");
  for (size_t i = 0; i < kWatchEventsMax + 10; ++i) {
    Remove(fmt::format("/w/a/deep/{}", i));
    expected.push_back(fmt::format("remove /w/a/deep/{}", i));
  }
  for (const char* path : {"/w/a/deep", "/w/a", "/w/b", "/w"}) {
    Remove(path);
    expected.push_back(fmt::format("remove {}", path));
  }
  Lines seen = Seen();
  ASSERT_EQ(seen.size(), expected.size());
  EXPECT_EQ(seen.back(), "remove /w");
  std::erase(seen, "remove /w/b");
  std::erase(expected, "remove /w/b");
  EXPECT_EQ(seen, expected);
  EXPECT_CODE(Open("/w", cursor_).value()->Poll({}, 1), ErrorCode::kNotFound);
}

TEST_F(FileWatcherTest, ABatchGivesItsNetEffectInAnOrderThatCanBeReplayed) {
  Add("/w/a/old");
  Seen();
  kv.BeginBatch();
  Add("/w/new", S_IFDIR);
  Add("/w/new/temporary");
  Remove("/w/new/temporary");
  Move("/w/a/old", "/w/new/f");
  Tag("/w/new/f");
  Remove("/w/a");
  Add("/w/a");
  kv.EndBatch();
  Lines seen;
  for (const FileEvent& event : Drain("/w", cursor_, 1)) seen.push_back(LineOf(event));
  EXPECT_EQ(seen, (Lines{"create /w/new", "rename /w/a/old /w/new/f", "remove /w/a", "create /w/a",
                         "change /w/new/f xattrs"}));
}

TEST_F(FileWatcherTest, ARenameThatWasAcknowledgedBeforeTheStartIsNotReported) {
  Add("/w/a/f");
  kv.SettleAll();
  Move("/w/a/f", "/w/b/f");
  cursor_ = Open("/w").value()->cursor();
  Add("/w/a/later");
  EXPECT_EQ(Seen(), Lines{"create /w/a/later"});
}

TEST_F(FileWatcherTest, APartThatIsVeryLateNeitherStopsTheWatchNorIsLost) {
  Add("/w/a/f");
  Seen();
  Move("/w/a/f", "/w/b/f");
  volume.clock().Advance(std::chrono::nanoseconds(2 * kPartWaitMax).count());
  const auto watcher = Open("/w", cursor_).value();
  std::vector<FileEvent> events;
  while (events.empty()) {
    events = watcher->Poll({}, 10).value();
    volume.clock().Advance(std::chrono::nanoseconds(kPartWaitMin).count());
  }
  ASSERT_EQ(events.size(), 1U);
  EXPECT_EQ(LineOf(events.front()), "create /w/b/f");
  cursor_ = watcher->cursor();
  EXPECT_EQ(Seen(), Lines{"remove /w/a/f"});
}

TEST_F(FileWatcherTest, RefusesWhatItCannotWatch) {
  Add("/w/f");
  EXPECT_CODE(Open("/w/f"), ErrorCode::kNotDirectory);
  EXPECT_CODE(Open("/none"), ErrorCode::kNotFound);
  EXPECT_CODE(Open("/out", cursor_), ErrorCode::kInvalidArgument);
  for (size_t size = 1; size < cursor_.size(); ++size) {
    EXPECT_CODE(Open("/w", cursor_.substr(0, size)), ErrorCode::kInvalidArgument);
  }
  Move("/w", "/renamed");
  EXPECT_OK(Open("w/", cursor_));
  EXPECT_OK(Open("/renamed", cursor_));
}

// Applies events strictly: each must be possible in the tree that the earlier ones have built.
void Replay(const FileEvent& event, Names& names, std::set<Ino>& directories) {
  const std::pair key{event.place.parent, event.place.name};
  if (event.type == EventType::kChange) return;
  if (event.type != EventType::kCreate) {
    const Place& left = event.type == EventType::kRename ? event.old_place : event.place;
    ASSERT_EQ((names[{left.parent, left.name}]), event.ino) << LineOf(event);
    names.erase({left.parent, left.name});
  }
  if (event.type == EventType::kRemove) {
    const auto child = names.lower_bound({event.ino, ""});
    ASSERT_TRUE(child == names.end() || child->first.first != event.ino) << LineOf(event);
    directories.erase(event.ino);
    return;
  }
  ASSERT_TRUE(directories.contains(event.place.parent)) << LineOf(event);
  ASSERT_TRUE(names.emplace(key, event.ino).second) << LineOf(event);
  if (S_ISDIR(event.file_type)) directories.insert(event.ino);
}

Names ListAll(WatchedVolume& watched, std::vector<Ino>& directories) {
  Names names;
  directories = {kRootIno};
  for (size_t i = 0; i < directories.size(); ++i) {
    const ReadDirReply page = ReadDir(watched.ctx(), {directories[i], 0, 1000}).value();
    for (const DirectoryEntry& entry : page.entries) {
      names[{directories[i], entry.name}] = entry.ino;
      if (S_ISDIR(entry.type)) directories.push_back(entry.ino);
    }
  }
  std::sort(directories.begin(), directories.end());
  return names;
}

void ChangeAtRandom(WatchedVolume& watched, const std::vector<Ino>& directories,
                    std::mt19937& random) {
  const auto pick = [&] {
    const Ino parent = directories[random() % directories.size()];
    return Place{parent, std::to_string(random() % 3)};
  };
  const Place from = pick();
  const Place to = pick();
  constexpr uint32_t kTypes[] = {S_IFREG, S_IFLNK, S_IFDIR};
  const auto choice = random() % 10;
  if (choice < 3) {
    (void)watched.Add(from, kTypes[choice]);
  } else if (choice < 7) {
    (void)Rename(watched.ctx(), MoveOf(from, to));
  } else if (choice < 9) {
    watched.Remove(from);
  } else if (const auto node = Lookup(watched.ctx(), from.parent, from.name)) {
    (void)Link(watched.ctx(), {node->ref(), to.parent, to.name});
  }
}

TEST(FileWatcherReplay, RebuildsTheTreeAndResumesAfterAnyEvent) {
  size_t overtaken = 0;
  for (uint32_t seed = 1; seed <= 8; ++seed) {
    SCOPED_TRACE(seed);
    WatchedVolume watched(seed);
    std::mt19937 random(seed);
    std::string cursor = watched.Start("/");
    std::vector<Ino> directories = {kRootIno};
    Names replayed;
    std::set<Ino> replayed_directories = {kRootIno};
    for (int round = 0; round < 4; ++round) {
      for (int step = 0; step < 80; ++step) {
        ListAll(watched, directories);
        watched.kv.BeginBatch();
        for (uint32_t i = 0; i <= seed % 2; ++i) ChangeAtRandom(watched, directories, random);
        watched.kv.EndBatch();
      }
      for (const FileEvent& event : watched.Drain("/", cursor, 1 + random() % 4)) {
        ASSERT_NO_FATAL_FAILURE(Replay(event, replayed, replayed_directories));
        ASSERT_FALSE(event.path.empty());
        overtaken += ParseFileCursor(event.cursor).value().ahead.size();
      }
      ASSERT_EQ(replayed, ListAll(watched, directories));
      EXPECT_TRUE(ParseFileCursor(cursor).value().ahead.empty());
    }
  }
  EXPECT_GT(overtaken, 0U);
}

}  // namespace
}  // namespace metaring::fusefs
