// SPDX-License-Identifier: Apache-2.0
#include "fusefs/events/file_watcher.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <memory>
#include <random>
#include <set>
#include <string>
#include <vector>

#include "fusefs/events/derive_events.h"
#include "fusefs/meta/codec.h"
#include "fusefs/meta/keys.h"
#include "tests/unit/fusefs/events/watched_volume.h"

namespace metaring::fusefs {
namespace {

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
    // The writer's clock is ahead, so these claim to follow the move.
    const int64_t now = volume.clock().WallNanos();
    volume.clock().SetWall(2 * now);
    AddFiles("/w/a/deep/inside-");
    volume.clock().SetWall(now);
    Move("/w/a", "/out/a");
    kv.SettleAll();
  }
  void AddFiles(std::string_view prefix) {
    for (size_t i = 0; i < kFiles; ++i) Add(fmt::format("{}{}", prefix, i));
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
  AddFiles("/out/a/deep/outside-");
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

TEST_F(DeepWatchTest, OnlyEventsThatNothingOrdersAgainstTheMoveAreExtra) {
  AddFiles("/out/a/deep/unordered-");
  AddFiles("/out/a/outside-");
  AddFiles("/out/outside-");
  const Lines seen = Seen();
  EXPECT_EQ(CountNamed(seen, "inside-"), kFiles);
  EXPECT_EQ(CountNamed(seen, "create /out/a/deep/unordered-"), kFiles);
  EXPECT_EQ(CountNamed(seen, "outside-"), 0U);
  AddFiles("/out/a/deep/outside-");
  EXPECT_EQ(Seen(), Lines{});
}

TEST_F(FileWatcherTest, ManyDeparturesKeepTheCursorShortAndHideNoEvents) {
  constexpr size_t kDirectories = 150;
  for (size_t i = 0; i < kDirectories; ++i) {
    Add(fmt::format("/w/{}", i), S_IFDIR);
    Add(fmt::format("/w/{}/deep", i), S_IFDIR);
    Add(fmt::format("/out/{}", i), S_IFDIR);
  }
  cursor_ = Start("/w");
  const int64_t now = volume.clock().WallNanos();
  for (size_t i = 0; i < kDirectories; ++i) {
    volume.clock().SetWall(2 * now);
    Add(fmt::format("/w/{}/deep/inside", i));
    volume.clock().SetWall(now);
    Move(fmt::format("/w/{}", i), fmt::format("/out/{}/d", i));
  }
  const std::vector<FileEvent> events = Drain("/w", cursor_, 50);
  EXPECT_EQ(events.size(), 2 * kDirectories);
  for (const FileEvent& event : events) EXPECT_LT(event.cursor.size(), 2800U);
  Add("/out/0/d/deep/outside");
  EXPECT_EQ(Seen(), Lines{});
}

TEST_F(FileWatcherTest, AHardLinkThatIsLostBeyondThePageHidesNoChange) {
  for (const char* name : {"/out/f", "/out/g", "/out/other"}) Add(name);
  HardLink("/out/f", "/w/a/f");
  HardLink("/out/g", "/w/b/g");
  HardLink("/out/other", "/out/other2");
  Seen();
  for (const char* name : {"/out/f", "/out/g", "/out/other"}) Tag(name);
  for (size_t i = 0; i < kWatchEventsMax; ++i) Add(fmt::format("/w/a/{}", i));
  Remove("/w/a/f");
  Move("/w/b", "/out/b");
  Lines seen = Seen();
  std::erase_if(seen, [](const std::string& line) { return !line.starts_with("change"); });
  std::ranges::sort(seen);
  EXPECT_EQ(seen, (Lines{"change /out/b/g xattrs", "change /w/a/f xattrs"}));
}

TEST_F(FileWatcherTest, ABatchThatMovesAFileOutKeepsItsChange) {
  Add("/w/a/f");
  Seen();
  kv.BeginBatch();
  Tag("/w/a/f");
  Move("/w/a/f", "/out/f");
  kv.EndBatch();
  EXPECT_EQ(Seen(), (Lines{"rename /w/a/f /out/f", "change /out/f xattrs"}));
}

TEST_F(FileWatcherTest, ARemovalWithoutItsOldRecordIsAnError) {
  Add("/w/a/f");
  Seen();
  kv.OmitPreviousValues();
  Remove("/w/a/f");
  kv.SettleAll();
  EXPECT_CODE(Open("/w", cursor_).value()->Poll({}, 1), ErrorCode::kTrimmed);
}

TEST_F(FileWatcherTest, ARenameDuringTheStartLeavesNoStaleName) {
  const size_t early = kv.slots().Of(keys::Header(Find("/w/a").inode.ino)).value();
  int files = 0;
  // The slot of /w/a reports its position before a file passes through it, and the others after.
  const watch::OpenWatcher racing = [&](const watch::Filter& filter, const auto& /*cursor*/) {
    const uint64_t position = kv.Watchers()(filter, {}).value()->cursor().positions[early];
    Add("/w/a/f");
    Move("/w/a/f", fmt::format("/w/b/{}", ++files));
    kv.SettleAll();
    watch::Cursor cursor = kv.Watchers()(filter, {}).value()->cursor();
    cursor.positions[early] = position;
    return kv.Watchers()(filter, cursor);
  };
  cursor_ = FileWatcher::Open({kv, racing, *hints, volume.clock()}, "/w", {}).value()->cursor();
  EXPECT_EQ(Seen(), (Lines{"create /w/a/f", "remove /w/a/f"}));
}

// Waits until the watch gives up on the parts that are not applied.
FileEvent FirstHalf(WatchedVolume& watched, const std::string& cursor) {
  const auto watcher = watched.Open("/w", cursor).value();
  std::vector<FileEvent> events;
  while (events.empty()) {
    watched.volume.clock().Advance(std::chrono::nanoseconds(2 * kPartWaitMax).count());
    events = watcher->Poll({}, 1).value();
  }
  return events.front();
}

TEST_F(FileWatcherTest, APartThatArrivesBetweenTwoEventsOfItsTransactionIsNotSkipped) {
  for (const char* name : {"/w/a/f", "/w/a/g"}) Add(name);
  Seen();
  kv.BeginBatch();
  Move("/w/a/f", "/w/b/f");
  Move("/w/a/g", "/w/b/g");
  kv.EndBatch();
  cursor_ = FirstHalf(*this, cursor_).cursor;
  EXPECT_EQ(CountNamed(Seen(), "rename"), 2U);
}

TEST_F(FileWatcherTest, AWriteIsReportedWithoutThePartThatHasItsBlocks) {
  Add("/f");
  Inode inode = Find("/f").inode;
  inode.size = 1 << 20;
  watch::Commit commit;
  watch::Change& change = commit.changes.emplace_back();
  change.key = keys::Entry(kRootIno, keys::EntryHash(volume.volume().hash_seed, "f"), "f");
  change.previous_value.emplace().value = EncodeEntry(inode);
  inode.ctime = {};
  change.value.emplace().value = EncodeEntry(inode);
  EXPECT_TRUE(DeriveEvents({&commit, 1}).empty());
  EXPECT_EQ(DeriveEvents({&commit, 1}, /*is_split=*/true).at(0).changed, Lines{"content"});
}

TEST_F(FileWatcherTest, HalfARenameOfTheWatchedDirectoryDoesNotEndTheWatch) {
  Move("/w/a", "/a");
  Move("/w/b", "/b");
  Move("/w", "/a/w");
  Seen();
  Move("/a/w", "/b/w");
  cursor_ = FirstHalf(*this, cursor_).cursor;
  EXPECT_EQ(Seen(), Lines{"remove /a/w"});
  Add("/b/w/f");
  EXPECT_EQ(Seen(), Lines{"create /b/w/f"});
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
