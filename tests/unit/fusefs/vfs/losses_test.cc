// SPDX-License-Identifier: Apache-2.0
#include "fusefs/vfs/state/losses.h"

#include <gtest/gtest.h>

#include "tests/unit/fusefs/ops/expect.h"

namespace metaring::fusefs::vfs {
namespace {

class LossesTest : public testing::Test {
 protected:
  const Ino file_{7};
  const Ino other_{8};
  const Error why_{ErrorCode::kNoSpace, "full"};
  Losses losses_;
};

TEST_F(LossesTest, AFenceFailsTheFilesEarlierHandlesEveryTime) {
  const HandleId earlier = losses_.NewHandle();
  losses_.FenceHandles(file_, why_);
  for (int i = 0; i < 2; ++i) EXPECT_CODE(losses_.CheckHandle(file_, earlier), why_.code);
  EXPECT_OK(losses_.CheckHandle(file_, losses_.NewHandle()));
  EXPECT_OK(losses_.CheckHandle(file_, kNoHandle));
  EXPECT_OK(losses_.CheckHandle(other_, earlier));
}

TEST_F(LossesTest, TheLastCloseRemovesTheFenceButNotALaterOne) {
  const HandleId before_check = losses_.NewHandle();
  const HandleId reopened = losses_.NewHandle();
  losses_.FenceHandles(file_, why_);
  losses_.NoteClosed(file_, before_check);
  EXPECT_CODE(losses_.CheckHandle(file_, reopened), why_.code);
  losses_.NoteClosed(file_, losses_.NewHandle());
  EXPECT_FALSE(losses_.has_fences());
}

TEST_F(LossesTest, EachMarkedInodeAndTheRootFailOnce) {
  losses_.Mark({file_}, kRootIno, why_);
  EXPECT_OK(losses_.Consume(other_));
  for (const Ino ino : {file_, kRootIno}) {
    EXPECT_CODE(losses_.Peek(ino), why_.code);
    EXPECT_CODE(losses_.Consume(ino), why_.code);
    EXPECT_OK(losses_.Consume(ino));
  }
  EXPECT_FALSE(losses_.has_marks());
}

TEST_F(LossesTest, AMarkOutlastsAMillionOthers) {
  std::unordered_set<Ino> inodes{file_};
  for (uint64_t ino = 1'000'000; ino < 2'000'000; ++ino) inodes.insert(Ino{ino});
  losses_.Mark(inodes, kRootIno, why_);
  losses_.Mark({other_}, kRootIno, why_);
  EXPECT_CODE(losses_.Consume(file_), why_.code);
}

}  // namespace
}  // namespace metaring::fusefs::vfs
