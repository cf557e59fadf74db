// SPDX-License-Identifier: Apache-2.0
//
// Real operations go into a buffer that may not replay them, and their steps are decoded.
#include "fusefs/vfs/state/lost_files.h"

#include <gtest/gtest.h>

#include <set>

#include "tests/unit/fusefs/ops/expect.h"
#include "tests/unit/fusefs/writeback/test_buffer.h"

namespace metaring::fusefs::vfs {
namespace {

class LostFilesTest : public testing::Test {
 protected:
  static constexpr int64_t kBlockBytes = 64 << 10;

  LostFiles Lose() {
    buffer_.SetGate([](int64_t) -> Result<Bytes> { return Fail(ErrorCode::kIo, "evicted"); });
    buffer_.BreakAll();
    EXPECT_OK(buffer_.buffer().AwaitDurable());
    return LostFilesOf(buffer_.losses().at(0).steps, kBlockBytes);
  }
  using Ranges = std::map<int64_t, Bytes>;
  static Ranges RangesIn(const LostFiles& lost, const Node& node) {
    Ranges ranges;
    for (const auto& range : lost.changed.at(node.inode.ino).content.ranges) {
      ranges[range.offset] = range.data;
    }
    return ranges;
  }

  TestVolume fs_;
  const Ino directory_ = fs_.MakeDirectory("d").inode.ino;
  const Node old_ = fs_.Write(fs_.MakeFile("old"), 0, Bytes(2 * kBlockBytes + 3, 'o'));
  writeback::TestBuffer buffer_{fs_};
};

TEST_F(LostFilesTest, ANewTreeHasItsNamesAttributesAndContent) {
  const Ino top = fs_.MakeDirectory("top", kRootIno, 0750).inode.ino;
  const Node file = fs_.Write(fs_.Write(fs_.MakeFile("f", top, 0600), 0, "one "), 4, "two");
  ASSERT_OK(SetXattr(fs_.ctx(), {file.ref(), "user.large", Bytes(5000, 'x')}));
  const Node link = Make(fs_.ctx(), {top, "l", S_IFLNK | 0777, 0, "target", {}}).value();
  const LostFiles lost = Lose();
  ASSERT_EQ(lost.changed.size(), 3U);
  EXPECT_EQ(lost.changed.at(top).place, (Place{kRootIno, "top"}));
  EXPECT_EQ(lost.changed.at(top).content.inode.mode, S_IFDIR | 0750U);
  const LostFiles::File& found = lost.changed.at(file.inode.ino);
  EXPECT_EQ(found.place, file.place);
  EXPECT_EQ(found.content.inode.mode, S_IFREG | 0600U);
  EXPECT_EQ(found.content.inode.xattrs.at("user.large"), Bytes(5000, 'x'));
  EXPECT_EQ(RangesIn(lost, file), (Ranges{{0, "one two"}}));
  EXPECT_EQ(lost.changed.at(link.inode.ino).content.inode.symlink_target, "target");
  EXPECT_TRUE(lost.requested.contains(file.inode.ino) && lost.requested.contains(kRootIno));
  EXPECT_TRUE(lost.counted.contains(top));
}

TEST_F(LostFilesTest, AStoredFileHasOnlyTheBlocksThatWereWritten) {
  fs_.Write(old_, 2 * kBlockBytes + 1, "new");
  EXPECT_EQ(RangesIn(Lose(), old_), (Ranges{{2 * kBlockBytes, "onew"}}));
}

TEST_F(LostFilesTest, ContentFromBeforeATruncationIsLeftOut) {
  fs_.Write(old_, 0, "dropped");
  SetAttrRequest truncate;
  truncate.ref = old_.ref();
  truncate.size = 0;
  fs_.Write(SetAttr(fs_.ctx(), truncate).value(), kBlockBytes, "kept");
  EXPECT_EQ(RangesIn(Lose(), old_), (Ranges{{kBlockBytes, "kept"}}));
}

TEST_F(LostFilesTest, ARenameIsARemovalAndAFileWithoutContent) {
  ASSERT_OK(Rename(fs_.ctx(), MoveOf(old_.place, {directory_, "new"})));
  const LostFiles lost = Lose();
  EXPECT_EQ(lost.changed.at(old_.inode.ino).place, (Place{directory_, "new"}));
  EXPECT_EQ(RangesIn(lost, old_), Ranges{});
  ASSERT_EQ(lost.removed.size(), 1U);
  EXPECT_EQ(lost.removed[0].place, old_.place);
  EXPECT_EQ(lost.removed[0].content.inode.ino, old_.inode.ino);
  EXPECT_TRUE(lost.removed[0].content.is_removal);
}

TEST_F(LostFilesTest, ContentFollowsItsFileThroughARenameAndALink) {
  fs_.Write(fs_.MakeFile("f"), 0, "first");
  const Node moved = Rename(fs_.ctx(), MoveOf({kRootIno, "f"}, {directory_, "f"})).value().moved;
  fs_.Write(Link(fs_.ctx(), {moved.ref(), directory_, "g"}).value(), 0, "later");
  const LostFiles lost = Lose();
  EXPECT_EQ(RangesIn(lost, moved), (Ranges{{0, "later"}}));
  EXPECT_EQ(lost.changed.at(moved.inode.ino).content.inode.size, 5);
  EXPECT_TRUE(lost.removed.empty());
}

TEST_F(LostFilesTest, EveryNewNameOfAFileIsKept) {
  const Node file = Link(fs_.ctx(), {fs_.MakeFile("f").ref(), directory_, "g"}).value();
  ASSERT_OK(Link(fs_.ctx(), {old_.ref(), directory_, "alias"}));
  const LostFiles lost = Lose();
  const LostFiles::File& created = lost.changed.at(file.inode.ino);
  ASSERT_EQ(created.links.size(), 1U);
  EXPECT_EQ((std::set{created.place.name, created.links[0].name}),
            (std::set<std::string>{"f", "g"}));
  EXPECT_EQ(lost.changed.at(old_.inode.ino).place, (Place{directory_, "alias"}));
  EXPECT_TRUE(lost.changed.at(old_.inode.ino).links.empty());
}

TEST_F(LostFilesTest, AFileThatCameAndWentIsOnlyInvalidated) {
  const Node file = fs_.Write(fs_.MakeFile("temporary"), 0, "text");
  ASSERT_OK(Unlink(fs_.ctx(), {kRootIno, "temporary", IfLast::kErase, {}}));
  const LostFiles lost = Lose();
  EXPECT_TRUE(lost.changed.empty() && lost.removed.empty());
  EXPECT_EQ(lost.names.at(0), file.place);
}

TEST_F(LostFilesTest, OpenFilesWithoutANameHaveTheirContent) {
  MakeRequest make;
  make.parent = kRootIno;
  make.mode = S_IFREG | 0600;
  const Node unnamed = fs_.Write(MakeUnnamed(fs_.ctx(), make).value().node, 0, "unnamed");
  fs_.Write(old_, 2 * kBlockBytes + 1, "new");
  ASSERT_OK(Unlink(fs_.ctx(), {kRootIno, "old", IfLast::kOrphan, {}}));
  const LostFiles lost = Lose();
  EXPECT_EQ(RangesIn(lost, unnamed), (Ranges{{0, "unnamed"}}));
  EXPECT_EQ(RangesIn(lost, old_), (Ranges{{2 * kBlockBytes, "onew"}}));
  EXPECT_EQ(lost.changed.at(old_.inode.ino).content.notes.base_bytes, old_.inode.size);
}

TEST_F(LostFilesTest, AnAccessTimeIsNoChangeOfAProgram) {
  fs_.MakeFile("for the lease");
  ASSERT_OK(buffer_.buffer().AwaitDurable());
  writeback::BufferedKv background(buffer_.buffer(), writeback::Role::kBackground);
  const Accessed read{old_.ref(), fs_.Tick(), /*strict=*/true};
  ASSERT_OK(StoreAtimes(fs_.ctx().Over(background), {&read, 1}));
  const LostFiles lost = Lose();
  EXPECT_TRUE(lost.changed.empty() && lost.requested.empty());
  EXPECT_TRUE(lost.inodes.contains(old_.inode.ino));
}

}  // namespace
}  // namespace metaring::fusefs::vfs
