// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/handover/crash_journal.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <map>

#include "fusefs/mount/handover/crash_guard.h"
#include "tests/unit/fusefs/ops/test_volume.h"

namespace metaring::fusefs::mount {
namespace {

class CrashJournalTest : public testing::Test {
 protected:
  void Note(Ino ino) {
    journal_->NoteChange(
        ino, [this](Ino child) { return parents_.contains(child) ? parents_[child] : Ino{}; },
        [this](Ino each) { return each == lost_; });
  }
  bool IsMarkedAfterCrash(Ino ino) {
    return std::ranges::count(CrashJournal::Map(file_).value()->changes(), ino) > 0;
  }

  const Descriptor file_ = CrashJournal::CreateFile().value();
  const std::unique_ptr<CrashJournal> journal_ = CrashJournal::Map(file_).value();
  std::map<Ino, Ino> parents_;
  Ino lost_;
};

TEST_F(CrashJournalTest, ALossStaysUntilItIsReported) {
  lost_ = Ino{2};
  for (uint64_t ino = 2; ino < 600'000; ++ino) Note(Ino{ino});
  EXPECT_TRUE(IsMarkedAfterCrash(Ino{2}));
  EXPECT_FALSE(IsMarkedAfterCrash(Ino{3}));
  journal_->ForgetChangesIf([] { return true; }, [](Ino /*ino*/) { return false; });
  EXPECT_FALSE(IsMarkedAfterCrash(Ino{2}));
}

TEST_F(CrashJournalTest, AMovedFileMarksItsNewDirectory) {
  for (const Ino parent : {Ino{3}, Ino{4}}) {
    parents_[Ino{2}] = parent;
    Note(Ino{2});
    EXPECT_TRUE(IsMarkedAfterCrash(parent));
  }
}

TEST_F(CrashJournalTest, TheStoredAncestorsAreMarked) {
  TestVolume volume;
  const Ino top = volume.MakeDirectory("top").inode.ino;
  const Ino middle = volume.MakeDirectory("middle", top).inode.ino;
  Note(volume.MakeDirectory("moved here", middle).inode.ino);
  ASSERT_TRUE(NoteStoredAncestors(*journal_, volume.kv(), top));
  EXPECT_TRUE(IsMarkedAfterCrash(middle));
  EXPECT_TRUE(IsMarkedAfterCrash(top));
  EXPECT_FALSE(IsMarkedAfterCrash(kRootIno));
}

}  // namespace
}  // namespace metaring::fusefs::mount
