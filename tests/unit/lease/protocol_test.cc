// SPDX-License-Identifier: Apache-2.0
//
// Tables and holders together. The simulator covers races; these tests pin down times and limits.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include "tests/unit/lease/direct_cluster.h"

namespace metaring::lease {
namespace {

using enum Table::Verdict;
using LeaseState = Lease::State;

class LeaseProtocol : public testing::Test, public DirectCluster {
 protected:
  LeasePtr Reading(Client& client, const Bytes& prefix) {
    return Acquire(client, prefix + "x", {prefix, Mode::kRead});
  }
  LeasePtr Writing(Client& client, const Bytes& key) {
    return Acquire(client, key, {key, Mode::kWrite});
  }
  static Access FlushOf(const Client& client, const LeasePtr& fence, ByteView key) {
    Access access = WriteOf(key, &client);
    access.claim.fences = {{fence->slot(), fence->id()}};
    return access;
  }

  Client& first_ = AddClient();
  Client& second_ = AddClient();
};

TEST_F(LeaseProtocol, AWriteWaitsForEveryHolderOfAPrefixOfItsKey) {
  const LeasePtr directory = Reading(first_, "d/");
  const LeasePtr file = Reading(second_, "d/f");
  const LeasePtr other = Reading(second_, "d/g");
  second_.releases = false;
  EXPECT_EQ(Try(ReadOf("d/f")), kGo);
  EXPECT_EQ(Try(WriteOf("d/f")), kWait);
  EXPECT_EQ(directory->state(), LeaseState::kReleased);
  EXPECT_FALSE(file->ValidAt(now_ns));
  second_.holder.Release(file->id(), now_ns);
  EXPECT_EQ(Try(WriteOf("d/f")), kGo);
  EXPECT_TRUE(other->ValidAt(now_ns));
}

TEST_F(LeaseProtocol, OwnWritesRecallOnlyLeasesOfLaterEpochs) {
  const LeasePtr before = Reading(first_, "d/");
  const Access write = WriteOf("d/f", &first_);
  EXPECT_EQ(Try(write), kGo);
  EXPECT_TRUE(before->ValidAt(now_ns));
  first_.holder.Doubt({}, "d/f");
  EXPECT_FALSE(before->ValidAt(now_ns));
  Exchange(first_);
  const LeasePtr after = Reading(first_, "d/");
  ASSERT_NE(after, nullptr);
  EXPECT_EQ(Try(write), kGo);
  EXPECT_FALSE(after->ValidAt(now_ns));
}

TEST_F(LeaseProtocol, APausedHolderDelaysOnlyItsPrefixAndOnlyForOneTerm) {
  const LeasePtr held = Writing(first_, "d/f");
  first_.paused = true;
  EXPECT_EQ(Try(WriteOf("d/g")), kGo);
  Advance(kTermMs - 100);
  EXPECT_EQ(Try(ReadOf("d/f")), kWait);
  EXPECT_FALSE(held->ValidAt(now_ns));
  Advance(100);
  EXPECT_EQ(Try(ReadOf("d/f")), kGo);
  EXPECT_EQ(Try(FlushOf(first_, held, "d/f")), kFenced);
  first_.paused = false;
  Advance(100);
  EXPECT_EQ(held->state(), LeaseState::kLost);
  EXPECT_NE(Writing(first_, "d/g"), nullptr);
}

TEST_F(LeaseProtocol, HeartbeatsDoNotSaveAReaderThatIgnoresARecall) {
  Client& reader = AddClient(false, {.term_ms = kTermMsMax});
  reader.releases = false;
  EXPECT_EQ(Writing(reader, "d/f"), nullptr);
  ASSERT_NE(Reading(reader, "d/"), nullptr);
  Advance(3 * kReaderTermMsMax);
  EXPECT_EQ(Try(WriteOf("d/f")), kWait);
  Advance(kReaderTermMsMax);
  EXPECT_EQ(Try(WriteOf("d/f")), kGo);
}

TEST_F(LeaseProtocol, NobodyGetsALeaseBetweenTwoAttemptsOfAWrite) {
  TableOf({}).GiveUp(WriteOf("d/f"), now_ns);
  EXPECT_EQ(Reading(first_, "d/"), nullptr);
  EXPECT_NE(Reading(first_, "d/g"), nullptr);
  Advance(2'000);
  EXPECT_NE(Reading(first_, "d/"), nullptr);
}

TEST_F(LeaseProtocol, AContendedPrefixIsHeldOffForAWhile) {
  for (int recalls = 0; recalls < 2; ++recalls) {
    ASSERT_NE(Reading(first_, "d/"), nullptr);
    ASSERT_NE(Reading(second_, "d/"), nullptr);
    ASSERT_EQ(Try(WriteOf("d/f")), kGo);
  }
  EXPECT_EQ(Reading(first_, "d/"), nullptr);
  EXPECT_NE(Reading(first_, "d/g"), nullptr);
  Advance(300);
  EXPECT_NE(Reading(first_, "d/"), nullptr);
}

TEST(LeaseContention, TheHoldOffStartsShortAndGrowsToFourSeconds) {
  Contention contention;
  const Want want{"d/", Mode::kRead};
  int64_t now_ns = 0;
  contention.NoteRecall(want.prefix, now_ns);
  for (const int64_t held_ms : {16, 63, 250, 1'000, 4'000, 4'000}) {
    contention.NoteGrant(want.prefix);
    contention.NoteRecall(want.prefix, now_ns);
    now_ns += held_ms * kNanosPerMs;
    EXPECT_FALSE(contention.Allows({}, want, now_ns - kNanosPerMs)) << held_ms;
    EXPECT_TRUE(contention.Allows({}, want, now_ns)) << held_ms;
  }
}

TEST_F(LeaseProtocol, AFlushNeverWaitsForAnotherWriteLease) {
  const LeasePtr ours = Writing(first_, "d/a");
  ASSERT_NE(Writing(second_, "d/b"), nullptr);
  first_.releases = second_.releases = false;
  EXPECT_EQ(Try(ReadOf("d/a")), kWait);
  EXPECT_EQ(Try(FlushOf(first_, ours, "d/a")), kGo);
  EXPECT_EQ(Try(FlushOf(first_, ours, "d/b")), kConflict);
}

TEST_F(LeaseProtocol, ANewLeaderWaitsForReclaimsAndNotForATerm) {
  const LeasePtr read = Reading(first_, "d/");
  const LeasePtr write = Writing(second_, "e/f");
  while (read->is_provisional()) Advance(100);
  second_.paused = true;
  ChangeLeader();
  EXPECT_EQ(Try(ReadOf("e/f")), kWait);
  second_.paused = second_.releases = false;
  second_.holder.Woken(0, std::nullopt, now_ns);
  EXPECT_EQ(Try(WriteOf("z/z")), kGo);
  EXPECT_TRUE(read->ValidAt(now_ns) && write->ValidAt(now_ns));
  EXPECT_EQ(Try(ReadOf("e/f")), kWait);
  EXPECT_EQ(Try(FlushOf(second_, write, "e/f")), kGo);
}

TEST_F(LeaseProtocol, ASessionThatLeftOrExpiredDelaysNoLaterLeader) {
  ASSERT_NE(Reading(first_, "d/"), nullptr);
  ASSERT_NE(Reading(second_, "d/"), nullptr);
  first_.holder.Close(now_ns);
  second_.paused = true;
  Advance(kTermMs);
  EXPECT_EQ(first_.holder.slots(), 0U);
  ChangeLeader();
  EXPECT_EQ(TableOf({}).Check(WriteOf("d/f"), now_ns), kGo);
  EXPECT_EQ(usage.bytes, 0);
}

TEST_F(LeaseProtocol, AnotherClientCannotActForASession) {
  const LeasePtr held = Reading(first_, "d/");
  Applicant other = first_.applicant;
  ++other.caller.owner;
  EXPECT_EQ(
      TableOf({}).Renew(other, {.action = Report::Action::kJoin, .serial = 99}, now_ns).outcome,
      Answer::Outcome::kRefused);
  Access write = WriteOf("d/f");
  write.claim.caller = other.caller;
  EXPECT_EQ(Try(write), kGo);
  EXPECT_EQ(held->state(), LeaseState::kReleased);
}

TEST_F(LeaseProtocol, IdleLeasesAndSlotsAreGivenUp) {
  Client& idle = AddClient(true, {.idle_ms = 1'000});
  const LeasePtr used = Reading(idle, "d/");
  const LeasePtr unused = Reading(idle, "e/");
  for (int i = 0; i < 10; ++i) {
    Advance(2'000);
    ASSERT_TRUE(used->ValidAt(now_ns));
  }
  EXPECT_EQ(unused->state(), LeaseState::kReleased);
  Advance(kTermMs);
  EXPECT_EQ(usage.bytes, 0);
}

TEST_F(LeaseProtocol, ALeaderOverItsLimitRecallsWhatIsReclaimed) {
  for (int i = 0; i < 100; ++i) ASSERT_NE(Reading(first_, fmt::format("d{}/", i)), nullptr);
  usage.bytes_max = usage.bytes / 2;
  EXPECT_EQ(Reading(first_, "more/"), nullptr);
  Advance(ProvisionalMs(kTermMs));
  ChangeLeader();
  Advance(100);
  EXPECT_LE(usage.bytes, usage.bytes_max);
  EXPECT_GT(first_.holder.leases(), 40U);
  EXPECT_EQ(first_.holder.counts().lost, 0U);
}

TEST_F(LeaseProtocol, AHolderKeepsItsLeasesThroughAStallOfTheLeader) {
  const LeasePtr held = Writing(first_, "d/f");
  now_ns += 3 * kTermMs * kNanosPerMs;
  EXPECT_FALSE(held->ValidAt(now_ns));
  Advance(1'000);
  EXPECT_TRUE(held->ValidAt(now_ns));
  EXPECT_EQ(usage.expiries, 0U);
}

TEST_F(LeaseProtocol, AStallSparesAPausedHolderForHalfATerm) {
  ASSERT_NE(Writing(first_, "d/f"), nullptr);
  first_.paused = true;
  now_ns += 3 * kTermMs * kNanosPerMs;
  Advance(kTermMs / 2);
  EXPECT_EQ(Try(ReadOf("d/f")), kWait);
  Advance(100);
  EXPECT_EQ(Try(ReadOf("d/f")), kGo);
}

TEST_F(LeaseProtocol, RepeatedStallsDoNotKeepAPausedHolderForever) {
  ASSERT_NE(Writing(first_, "d/f"), nullptr);
  first_.paused = true;
  for (int64_t passed_ms = 0; passed_ms < kTermMs * 3 / 2; passed_ms += 3'000) {
    now_ns += 2'900 * kNanosPerMs;
    Advance(100);
  }
  EXPECT_EQ(Try(ReadOf("d/f")), kGo);
}

TEST_F(LeaseProtocol, AShortGapBetweenTicksSparesNoHolder) {
  ASSERT_NE(Writing(first_, "d/f"), nullptr);
  first_.paused = true;
  Advance(kTermMs - 1'000);
  now_ns += 1'500 * kNanosPerMs;
  Advance(100);
  EXPECT_EQ(Try(ReadOf("d/f")), kGo);
}

}  // namespace
}  // namespace metaring::lease
