// SPDX-License-Identifier: Apache-2.0
//
// Several mounts make, remove, rename, link and write files at random, and begin, end, crash and
// renew their sessions. Whatever happens, a file that is open reads as it was last written, and at
// the end nothing is left.
#include <gtest/gtest.h>

#include <memory>

#include "fusefs/check/check.h"
#include "fusefs/meta/keys.h"
#include "fusefs/ops/sessions.h"
#include "kvnode/base/random.h"
#include "tests/unit/fusefs/ops/expect.h"
#include "tests/unit/fusefs/session/test_mount.h"

namespace metaring::fusefs {
namespace {

class RandomMounts : public testing::TestWithParam<uint64_t> {
 protected:
  static constexpr size_t kMounts = 3;

  void SetUp() override {
    for (size_t i = 0; i < kMounts; ++i) mounts_.push_back(NewMount());
    directories_ = {kRootIno, fs_.MakeDirectory("x").inode.ino, fs_.MakeDirectory("y").inode.ino};
  }

  std::unique_ptr<TestMount> NewMount() { return std::make_unique<TestMount>(fs_, "/mount"); }
  TestMount& AnyMount() { return *mounts_[random_.Below(mounts_.size())]; }
  Place AnyPlace() {
    return {directories_[random_.Below(directories_.size())],
            "f" + std::to_string(random_.Below(4))};
  }
  Bytes AnyContent() {
    return Bytes(1 + random_.Below(random_.OneIn(4) ? 100'000 : 100),
                 static_cast<char>('a' + random_.Below(26)));
  }
  Ino AnyOpen(const TestMount& mount) {
    auto it = mount.open().begin();
    std::advance(it, static_cast<ptrdiff_t>(random_.Below(mount.open().size())));
    return it->first;
  }

  // Other answers than success are the other mounts' doing.
  void Step(TestMount& mount) {
    const Place place = AnyPlace();
    switch (random_.Below(8)) {
      case 0: {
        MakeRequest make;
        make.parent = place.parent;
        make.name = place.name;
        make.mode = S_IFREG | 0644;
        if (const auto made = Make(mount.ctx(), make)) contents_[made->inode.ino] = "";
        break;
      }
      case 1:
        (void)mount.Remove(place.parent, place.name);
        break;
      case 2:
      case 3:
        (void)mount.Move(place, AnyPlace());
        break;
      case 4: {
        const Place to = AnyPlace();
        const auto file = Lookup(mount.ctx(), place.parent, place.name);
        if (file && file->inode.IsRegular()) {
          (void)Link(mount.ctx(), {file->ref(), to.parent, to.name});
        }
        break;
      }
      case 5:
        if (const auto file = Lookup(mount.ctx(), place.parent, place.name)) mount.Open(*file);
        break;
      case 6:
        if (!mount.open().empty()) Overwrite(mount, AnyOpen(mount));
        break;
      default:
        if (mount.open().size() > 3) mount.Close(AnyOpen(mount));
    }
  }

  void Overwrite(TestMount& mount, Ino ino) {
    const Bytes content = AnyContent();
    ASSERT_OK(mount.Write(ino, content));
    Bytes& expected = contents_[ino];
    expected.replace(0, std::min(expected.size(), content.size()), content);
  }

  void CompareOpen() {
    for (const auto& mount : mounts_) {
      for (const auto& [ino, ref] : mount->open()) {
        const auto content = mount->Read(ino);
        ASSERT_OK(content);
        ASSERT_TRUE(*content == contents_[ino]) << "inode " << ino.value();
      }
      ASSERT_TRUE(mount->lost().empty());
    }
  }

  void ExpectClean() {
    const auto report = CheckVolume(fs_.ctx(), {});
    ASSERT_OK(report);
    for (const Finding& finding : report->findings) ADD_FAILURE() << finding.what;
  }

  void Round() {
    fs_.clock().Advance(mounts_[0]->session().options().period().count());
    for (auto& mount : mounts_) {
      for (uint64_t steps = random_.Below(12); steps > 0; --steps) Step(AnyMount());
      ASSERT_OK(mount->session().Renew());
    }
    if (random_.OneIn(10)) {
      auto& changed = mounts_[random_.Below(mounts_.size())];
      if (random_.OneIn(2)) {
        while (!changed->open().empty()) changed->Close(AnyOpen(*changed));
        ASSERT_OK(changed->session().End());
      }
      changed = NewMount();
    }
  }

  TestVolume fs_;
  Random random_{GetParam()};
  std::vector<std::unique_ptr<TestMount>> mounts_;
  std::vector<Ino> directories_;
  std::map<Ino, Bytes> contents_;
};

TEST_P(RandomMounts, WhatIsOpenStaysAndNothingElseDoes) {
  for (int round = 0; round < 150 && !HasFailure(); ++round) {
    SCOPED_TRACE("round " + std::to_string(round));
    Round();
    CompareOpen();
    if (round % 10 == 9) ExpectClean();
  }
  if (HasFailure()) return;
  for (const Ino directory : directories_) {
    for (int name = 0; name < 4; ++name) {
      (void)mounts_[0]->Remove(directory, "f" + std::to_string(name));
    }
  }
  ASSERT_OK(Rmdir(fs_.ctx(), kRootIno, "x"));
  ASSERT_OK(Rmdir(fs_.ctx(), kRootIno, "y"));
  std::vector<TestMount*> all;
  for (const auto& mount : mounts_) {
    while (!mount->open().empty()) mount->Close(AnyOpen(*mount));
    all.push_back(mount.get());
  }
  RenewAll(fs_, all, 20);  // crashed ones have leases
  // An operator evicts them.
  const Sessions crashed = ListExpiredSessions(fs_.kv()).value();
  for (const auto& [id, session] : crashed) ASSERT_OK(DeleteSession(fs_.kv(), id));
  RenewAll(fs_, all, 20);
  ASSERT_OK(SweepVolume(fs_.ctx(), false));
  ASSERT_OK(fs_.ctx().usage.Settle(fs_.kv()));
  EXPECT_EQ(StatVolume(fs_.ctx())->inodes_used, 1u);
  EXPECT_EQ(StatVolume(fs_.ctx())->bytes_used, 0u);
  EXPECT_EQ(fs_.CountKeys(keys::LeftoverNotePrefix()), 0u);
  EXPECT_EQ(fs_.CountKeys(), fs_.CountKeys("/~/0/") + fs_.CountKeys(keys::Header(kRootIno)));
  ExpectClean();
}

INSTANTIATE_TEST_SUITE_P(Seeds, RandomMounts, testing::Range<uint64_t>(1, 13));

}  // namespace
}  // namespace metaring::fusefs
