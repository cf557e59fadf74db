// SPDX-License-Identifier: Apache-2.0
//
// Two mounts of one volume, each with its own memory of records: what one remembers the other has
// changed meanwhile.
#include "fusefs/meta/recent_records.h"

#include <gtest/gtest.h>

#include "fusefs/meta/batch.h"
#include "fusefs/meta/keys.h"
#include "fusefs/ops/attributes.h"
#include "kvnode/client/passing_kv.h"
#include "tests/unit/fusefs/ops/expect.h"
#include "tests/unit/fusefs/ops/test_volume.h"

namespace metaring::fusefs {
namespace {

// Counts what is asked of the store.
class CountedKv final : public client::PassingKv {
 public:
  using PassingKv::PassingKv;

  Result<std::optional<client::Record>> Get(ByteView key) override {
    ++reads;
    return PassingKv::Get(key);
  }
  Result<std::vector<std::optional<client::Record>>> MultiGet(
      std::span<const Bytes> keys) override {
    ++reads;
    return PassingKv::MultiGet(keys);
  }
  Result<client::ScanPage> Scan(const client::ScanRequest& request) override {
    ++reads;
    return PassingKv::Scan(request);
  }
  Result<client::TransactReply> Transact(const client::Transaction& transaction) override {
    ++writes;
    return PassingKv::Transact(transaction);
  }

  int reads = 0;
  int writes = 0;
};

class RecentRecordsTest : public testing::Test {
 protected:
  struct Mount {
    Mount(TestVolume& fs)  // NOLINT(google-explicit-constructor)
        : store(fs.kv()), recent(store, fs.clock()), ctx{recent,         fs.volume(), fs.ctx().inos,
                                                         fs.ctx().usage, fs.clock(),  &recent} {}
    Result<Node> MakeFile(const std::string& name, uint32_t mode = 0644) {
      MakeRequest request;
      request.parent = kRootIno;
      request.name = name;
      request.mode = S_IFREG | mode;
      return Make(ctx, request);
    }
    Result<Node> Chmod(const Node& node, uint32_t mode) {
      SetAttrRequest request;
      request.ref = node.ref();
      request.mode = mode;
      return SetAttr(ctx, request);
    }
    // Requests to the store since the last call.
    std::pair<int, int> Asked() {
      return {std::exchange(store.reads, 0), std::exchange(store.writes, 0)};
    }

    CountedKv store;
    RecentRecords recent;
    const Context ctx;
  };

  void SetUp() override { (void)fs_.ctx().inos.Next(); }

  TestVolume fs_;
  Mount one_{fs_};
  Mount two_{fs_};
};

using Asked = std::pair<int, int>;

TEST_F(RecentRecordsTest, APageOfSubdirectoriesIsAScanAndOneReadOfAll) {
  for (int i = 0; i < 200; ++i) fs_.MakeDirectory(std::to_string(i));
  ReadDirRequest request;
  request.directory = kRootIno;
  request.attributes = true;
  request.limit = 200;
  const auto page = ReadDir(one_.ctx, request);
  ASSERT_OK(page);
  ASSERT_EQ(page->entries.size(), 200u);
  for (const DirectoryEntry& entry : page->entries) EXPECT_TRUE(entry.node);
  EXPECT_EQ(one_.Asked(), Asked(2, 0));
}

TEST_F(RecentRecordsTest, WhoHasSeenTwoVersionsOfOneRecordHasLostARace) {
  const uint64_t old = *two_.store.Put("k", "old");
  const uint64_t now = *two_.store.Put("k", "new");
  for (const bool old_first : {true, false}) {
    Batch batch;
    batch.RequireVersion("k", old_first ? old : now);
    batch.RequireVersion("k", old_first ? now : old);
    batch.Delete("k");
    const auto reply = batch.Commit(one_.recent);
    ASSERT_OK(reply);
    EXPECT_FALSE(reply->succeeded);
    EXPECT_EQ(reply->failed_compare, old_first ? 0u : 1u);
  }
  EXPECT_EQ(fs_.CountKeys("k"), 1u);
}

TEST_F(RecentRecordsTest, AChangeOfWhatIsKnownIsOneRequest) {
  const Node file = *one_.MakeFile("f");
  EXPECT_EQ(one_.Asked(), Asked(1, 1));
  ASSERT_OK(one_.Chmod(file, 0600));
  EXPECT_EQ(one_.Asked(), Asked(0, 1));
  ASSERT_OK(one_.MakeFile("g"));
  EXPECT_EQ(one_.Asked(), Asked(0, 1));
  ASSERT_OK(Unlink(one_.ctx, {kRootIno, "f", IfLast::kErase, {}}));
  EXPECT_EQ(one_.Asked(), Asked(0, 1));
}

TEST_F(RecentRecordsTest, WhatTheOtherHasChangedIsKept) {
  const Node file = *one_.MakeFile("f");
  SetAttrRequest chown;
  chown.ref = file.ref();
  chown.uid = 7;
  ASSERT_OK(SetAttr(two_.ctx, chown));
  one_.Asked();
  const auto node = one_.Chmod(file, 0600);
  ASSERT_OK(node);
  EXPECT_EQ(node->inode.uid, 7u);
  EXPECT_EQ(node->inode.mode & 07777, 0600u);
  EXPECT_EQ(one_.Asked(), Asked(1, 2));  // tried, read, done
}

TEST_F(RecentRecordsTest, NoErrorIsSaidByMemory) {
  const Node file = *one_.MakeFile("f");
  EXPECT_CODE(Lookup(two_.ctx, kRootIno, "g"), ErrorCode::kNotFound);
  EXPECT_CODE(Lookup(one_.ctx, kRootIno, "g"), ErrorCode::kNotFound);
  ASSERT_OK(two_.MakeFile("g"));
  ASSERT_OK(Unlink(two_.ctx, {kRootIno, "f", IfLast::kErase, {}}));
  EXPECT_CODE(one_.Chmod(file, 0600), ErrorCode::kStale);
  EXPECT_CODE(one_.MakeFile("g"), ErrorCode::kExists);
  EXPECT_OK(one_.MakeFile("f"));
  // It is there again, and the other one remembers that it is not.
  EXPECT_OK(Unlink(two_.ctx, {kRootIno, "f", IfLast::kErase, {}}));
  ASSERT_OK(Recall(one_.ctx, kRootIno, "f"));
  EXPECT_TRUE(*Recall(one_.ctx, kRootIno, "f"));
  EXPECT_CODE(Lookup(one_.ctx, kRootIno, "f"), ErrorCode::kNotFound);
}

TEST_F(RecentRecordsTest, ANewObjectHasTheGroupThatItsDirectoryHasNow) {
  ASSERT_OK(one_.MakeFile("before"));
  SetAttrRequest request;
  request.ref = {kRootIno, {}, true};
  request.mode = 02755;
  request.gid = 44;
  ASSERT_OK(SetAttr(two_.ctx, request));
  const auto file = one_.MakeFile("after");
  ASSERT_OK(file);
  EXPECT_EQ(file->inode.gid, 44u);
}

TEST_F(RecentRecordsTest, ADirectoryMovesByWhereTheOthersAreNow) {
  const Node a = fs_.MakeDirectory("a");
  const Node b = fs_.MakeDirectory("b");
  const auto move = [](const Mount& mount, const std::string& name, const Node& into) {
    return Rename(mount.ctx, MoveOf({kRootIno, name}, {into.inode.ino, name}));
  };
  for (const Node& known : {a, b}) ASSERT_OK(one_.recent.Get(keys::Header(known.inode.ino)));
  ASSERT_OK(move(two_, "a", b));
  EXPECT_CODE(move(one_, "b", a), ErrorCode::kInvalidArgument);
}

TEST_F(RecentRecordsTest, ADirectoryIsMadeAndRemovedWithoutReadsWhereTheOthersAreKnown) {
  ASSERT_OK(GetAttr(one_.ctx, {kRootIno, {}, true}));
  one_.Asked();
  MakeRequest request;
  request.parent = kRootIno;
  request.name = "d";
  request.mode = S_IFDIR | 0755;
  const auto made = Make(one_.ctx, request);
  ASSERT_OK(made);
  EXPECT_EQ(one_.Asked(), Asked(0, 1));
  ASSERT_OK(Lookup(one_.ctx, kRootIno, "d"));
  one_.Asked();
  ASSERT_OK(Rmdir(one_.ctx, kRootIno, "d"));
  EXPECT_EQ(one_.Asked(), Asked(0, 1));
}

TEST_F(RecentRecordsTest, WhatADirectoryThatGoesHasCountedGoesToItsParent) {
  const Node directory = fs_.MakeDirectory("d");
  ASSERT_OK(Lookup(one_.ctx, kRootIno, "d"));
  MakeRequest request;
  request.parent = directory.inode.ino;
  request.name = "f";
  request.mode = S_IFREG | 0644;
  ASSERT_OK(Make(two_.ctx, request));
  ASSERT_OK(Unlink(two_.ctx, {directory.inode.ino, "f", IfLast::kErase, {}}));
  const VolumeUsage before = *StatVolume(one_.ctx);
  ASSERT_OK(Rmdir(one_.ctx, kRootIno, "d"));
  EXPECT_EQ(StatVolume(one_.ctx)->inodes_used, before.inodes_used - 1);
}

// What is remembered is what a read would give, whatever was changed here since.
TEST_F(RecentRecordsTest, ADirectoryIsRememberedWithWhatWasChangedHere) {
  const Node directory = fs_.MakeDirectory("d");
  const Ino ino = directory.inode.ino;
  const InodeRef ref = directory.ref();
  EXPECT_FALSE(RecallAttr(one_.ctx, ino, INT64_MAX));
  Random random(1);
  for (int i = 0; i < 500; ++i) {
    fs_.clock().Advance(1'000'000);
    MakeRequest request;
    request.parent = ino;
    request.name = std::string(1, static_cast<char>('a' + random.Below(8)));
    request.mode = (random.OneIn(3) ? S_IFDIR : S_IFREG) | 0755;
    const auto found = Lookup(one_.ctx, ino, request.name);
    if (!found) {
      ASSERT_OK(Make(one_.ctx, request));
    } else if (random.OneIn(3)) {
      RenameRequest rename;
      rename.old_parent = random.OneIn(2) ? ino : kRootIno;
      rename.old_name = request.name;
      rename.new_parent = ino;
      rename.new_name = "moved";
      (void)Rename(one_.ctx, rename);
      std::swap(rename.old_parent, rename.new_parent);
      (void)Rename(one_.ctx, rename);
    } else if (found->inode.IsDirectory()) {
      ASSERT_OK(Rmdir(one_.ctx, ino, request.name));
    } else {
      ASSERT_OK(Unlink(one_.ctx, {ino, request.name, IfLast::kErase, {}}));
    }
    const auto known = RecallAttr(one_.ctx, ino, INT64_MAX);
    const auto read = GetAttr(one_.ctx, ref);
    ASSERT_OK(read);
    if (!known) continue;
    EXPECT_EQ(known->inode.nlink, read->inode.nlink) << i;
    EXPECT_EQ(known->inode.size, read->inode.size) << i;
    EXPECT_EQ(known->inode.mtime, read->inode.mtime) << i;
    EXPECT_EQ(known->inode.ctime, read->inode.ctime) << i;
  }
}

TEST_F(RecentRecordsTest, NothingIsTriedWithWhatIsOld) {
  const Node file = *one_.MakeFile("f");
  fs_.clock().Advance(RecentRecords::kAgeMaxNanos + 1);
  one_.Asked();
  ASSERT_OK(one_.Chmod(file, 0600));
  EXPECT_EQ(one_.Asked(), Asked(1, 1));
}

}  // namespace
}  // namespace metaring::fusefs
