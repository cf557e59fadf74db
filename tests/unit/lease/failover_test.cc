// SPDX-License-Identifier: Apache-2.0
//
// What a session that is dead or paused costs when the slot's leader changes.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <utility>
#include <vector>

#include "tests/unit/lease/direct_cluster.h"

namespace metaring::lease {
namespace {

class LeaseFailover : public testing::Test, public DirectCluster {
 protected:
  using enum Table::Verdict;
  using Marks = std::vector<state::LeaseMark>;
  static constexpr int64_t kGraceMs = ProvisionalMs(kTermMs);
  static constexpr int64_t kConfirmedMs = 400;
  static constexpr int64_t kPrunedMs = 3 * kGraceMs + 200;

  LeasePtr Reading(Client& client, const Bytes& prefix) {
    return Acquire(client, prefix + "x", {prefix, Mode::kRead});
  }
  LeasePtr Writing(Client& client, const Bytes& key) {
    return Acquire(client, key, {key, Mode::kWrite});
  }
  void FailOver() {
    dead_.paused = true;
    ChangeLeader();
    Advance(kGraceMs);
  }
  Marks MarksOfDead() { return LoggedSessions({}).front().marks; }
  // How long the request waits while the leader changes every `leads_ms`.
  int64_t WaitMs(const Access& access, int64_t leads_ms) {
    int64_t waited_ms = 0;
    while (Try(access) == kWait && waited_ms < 3 * kTermMs) {
      Advance(100);
      waited_ms += 100;
      if (waited_ms % leads_ms == 0) ChangeLeader();
    }
    return waited_ms;
  }

  Client& dead_ = AddClient();
  Client& live_ = AddClient();
};

TEST_F(LeaseFailover, OnlyRequestsForTheDeadSessionsLeasesWait) {
  ASSERT_NE(Reading(dead_, "read/"), nullptr);
  ASSERT_NE(Writing(dead_, "written/f"), nullptr);
  Advance(kPrunedMs);
  FailOver();
  EXPECT_EQ(Try(WriteOf("read/f")), kWait);
  EXPECT_EQ(Try(ReadOf("written/f")), kWait);
  EXPECT_EQ(Try(WriteOf("written/f")), kWait);
  EXPECT_EQ(Try({.reads = {Span::Range("writ", {})}}), kWait);
  EXPECT_EQ(Try(ReadOf("read/f")), kGo);
  EXPECT_EQ(Try(WriteOf("written/g")), kGo);
  EXPECT_EQ(Try(WriteOf("other/f")), kGo);

  EXPECT_NE(Reading(live_, "read/"), nullptr);
  EXPECT_NE(Writing(live_, "other/f"), nullptr);
  EXPECT_EQ(Reading(live_, "written/"), nullptr);
  EXPECT_EQ(Writing(live_, "read/f"), nullptr);
}

TEST_F(LeaseFailover, AFlushDoesNotWaitForMarksThatItsLeaseShowsToBeOutdated) {
  ASSERT_NE(Reading(dead_, "d/"), nullptr);
  Advance(kConfirmedMs);
  const LeasePtr held = Writing(live_, "d/");
  ASSERT_NE(held, nullptr);
  dead_.paused = true;
  ChangeLeader();
  ASSERT_EQ(MarksOfDead(), (Marks{{"d/", false}}));
  Access flush = WriteOf("d/f", &live_);
  flush.claim.fences = {{held->slot(), held->id()}};
  EXPECT_EQ(Try(flush), kGo);
}

TEST_F(LeaseFailover, AGrantThatArrivesAfterAMoveToAGroupInTheSameTermIsIgnored) {
  ASSERT_NE(Writing(live_, "other/f"), nullptr);
  const Want want{"d/", Mode::kRead};
  const Holder::Ticket ticket =
      live_.holder.Begin({}, std::span(&want, 1), Holder::Request::kTransaction, now_ns);
  DropTables();
  TableOf({});
  Advance(kTermMs / 2);
  EXPECT_EQ(live_.holder.End(ticket, ticket.asks.at(0).id, now_ns), nullptr);
}

TEST_F(LeaseFailover, WritesWaitUntilUnloggedLeasesHaveLapsed) {
  const LeasePtr unlogged = Reading(dead_, "d/");
  EXPECT_EQ(commands(), 1U);  // the join
  dead_.paused = true;
  ChangeLeader();
  EXPECT_EQ(Try(ReadOf("d/f")), kGo);
  EXPECT_EQ(Writing(live_, "d/f"), nullptr);
  while (unlogged->ValidAt(now_ns)) {
    ASSERT_EQ(Try(WriteOf("d/f")), kWait);
    Advance(100);
  }
  Advance(100);
  EXPECT_EQ(Try(WriteOf("d/f")), kGo);
  dead_.paused = false;
  Advance(kTermMs / 4);
  EXPECT_EQ(unlogged->state(), Lease::State::kReleased);
}

TEST_F(LeaseFailover, ColdReadsShareOneEntryAndNeverLapse) {
  std::vector<LeasePtr> leases(100);
  for (size_t i = 0; i < leases.size(); ++i) leases[i] = Reading(dead_, fmt::format("d{}/", i));
  for (int64_t ms = 0; ms < kTermMs; ms += 100) {
    for (const LeasePtr& lease : leases) ASSERT_TRUE(lease->ValidAt(now_ns));
    Advance(100);
  }
  EXPECT_EQ(commands(), 2U);
  EXPECT_EQ(MarksOfDead().size(), leases.size());
}

TEST_F(LeaseFailover, FilesOfOneDirectoryShareOneEntry) {
  const LeasePtr open = Writing(dead_, "d/open");
  for (int i = 0; i < 100; ++i) {
    dead_.holder.Release(Writing(dead_, fmt::format("d/{}", i))->id(), now_ns);
    Advance(100);
  }
  EXPECT_EQ(commands(), 2U);
  EXPECT_EQ(MarksOfDead(), (Marks{{"d/", true}}));
  Advance(kPrunedMs);
  EXPECT_EQ(MarksOfDead(), (Marks{{"d/open", true}}));
  dead_.holder.Release(open->id(), now_ns);
  Advance(kPrunedMs);
  EXPECT_EQ(MarksOfDead(), Marks());
}

TEST_F(LeaseFailover, ManyMarksAndLongPrefixesAreLoggedAndPruned) {
  std::vector<LeasePtr> leases(2'500);
  const Bytes tail(2 * state::kLeaseMarkBytesMax, 'x');
  for (size_t i = 0; i < leases.size(); ++i) {
    leases[i] = Reading(dead_, fmt::format("{}{}/", i, tail));
  }
  Advance(kConfirmedMs);
  EXPECT_EQ(MarksOfDead().size(), leases.size());
  for (size_t i = 1; i < leases.size(); ++i) dead_.holder.Release(leases[i]->id(), now_ns);
  Advance(kPrunedMs);
  EXPECT_EQ(MarksOfDead().size(), 1U);
  FailOver();
  EXPECT_EQ(Try(WriteOf("0" + tail + "/f")), kWait);
  EXPECT_EQ(Try(WriteOf("1" + tail + "/f")), kGo);
}

TEST_F(LeaseFailover, ALeaseThatCannotBeLoggedIsNotReliedOn) {
  ASSERT_NE(Writing(dead_, "joined/f"), nullptr);
  refuses_commands = true;
  EXPECT_EQ(Writing(dead_, "d/f"), nullptr);
  const LeasePtr read = Reading(dead_, "e/");
  Advance(kGraceMs);
  EXPECT_FALSE(read->ValidAt(now_ns));
  refuses_commands = false;
  Advance(kConfirmedMs);
  EXPECT_TRUE(read->ValidAt(now_ns));
  EXPECT_EQ(usage.leases, 2);
  EXPECT_EQ(dead_.holder.counts().lost, 0U);
}

TEST_F(LeaseFailover, ALateLeaderChangeDoesNotRestartTheWait) {
  ASSERT_NE(Writing(dead_, "d/f"), nullptr);
  dead_.paused = true;
  EXPECT_LE(WaitMs(ReadOf("d/f"), kTermMs - 1'000), kTermMs + kTermMs / 32 + 100);
}

TEST_F(LeaseFailover, RepeatedLeaderChangesDoNotRestartTheWait) {
  const LeasePtr held = Writing(dead_, "d/f");
  dead_.paused = true;
  ChangeLeader();
  const int64_t waited_ms = WaitMs(ReadOf("d/f"), 5'000);
  EXPECT_FALSE(held->ValidAt(now_ns));
  EXPECT_GE(waited_ms, kTermMs);
  EXPECT_LE(waited_ms, kTermMs + 4 * (kTermMs / 32 + 100));
  EXPECT_TRUE(LoggedSessions({}).empty());
}

TEST_F(LeaseFailover, TimeCountsEvenIfNobodyWaits) {
  ASSERT_NE(Writing(dead_, "d/f"), nullptr);
  dead_.paused = true;
  Advance(kTermMs - 1'000);
  EXPECT_EQ(commands(), 6U);  // the join, three changes of marks, and two steps of the countdown
  ChangeLeader();
  EXPECT_LE(WaitMs(ReadOf("d/f"), kTermMs), kTermMs / 4 + 100);
}

TEST_F(LeaseFailover, ASessionThatReturnsHasAWholeTermAgain) {
  const LeasePtr held = Writing(dead_, "d/f");
  dead_.paused = true;
  Advance(kTermMs - 1'000);
  dead_.paused = false;
  Advance(100);
  ASSERT_TRUE(held->ValidAt(now_ns));
  FailOver();
  EXPECT_GE(WaitMs(ReadOf("d/f"), 3 * kTermMs), kTermMs - kGraceMs);
}

TEST_F(LeaseFailover, ASessionWithoutMarksCoversTheSlotUntilItHasReclaimed) {
  const LeasePtr held = Reading(dead_, "d/");
  Advance(kConfirmedMs);
  // As it was logged before there were marks, under the same token.
  state::LeaseSession old = LoggedSessions({}).front();
  old.has_marks = false;
  old.is_update = true;
  old.dropped = std::exchange(old.marks, {});
  Apply({}, old);
  FailOver();
  EXPECT_EQ(Try(ReadOf("other/f")), kWait);
  EXPECT_EQ(Try(WriteOf("/~/0/m")), kGo);
  dead_.paused = false;
  Advance(kTermMs / 4 + kPrunedMs);
  EXPECT_TRUE(held->ValidAt(now_ns));
  FailOver();
  EXPECT_EQ(Try(WriteOf("other/f")), kGo);
  EXPECT_EQ(Try(WriteOf("d/f")), kWait);
}

}  // namespace
}  // namespace metaring::lease
