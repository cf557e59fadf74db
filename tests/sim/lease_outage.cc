// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/lease_outage.h"

#include <fmt/format.h>

#include <chrono>
#include <vector>

namespace metaring::sim {
namespace {

constexpr int64_t kOutageTermMs = 4'000;
constexpr int64_t kOutageTermNs = kOutageTermMs * lease::kNanosPerMs;
constexpr int64_t kLeaderMovesEveryNs = 1'500 * lease::kNanosPerMs;
// The step of the countdown, two ticks of the tables, and the transfer.
constexpr int64_t kLostPerMoveNs = 500 * lease::kNanosPerMs;
constexpr std::chrono::milliseconds kOutagePause{20};
constexpr SlotId kOutageSlot{0};
constexpr SlotId kOvertakenSlot{1};

client::LeaseOptions OutageOptions() {
  return {.term = std::chrono::milliseconds(kOutageTermMs)};
}

}  // namespace

SimNode* MoveLeaderOf(SimKeyspace& keyspace, SlotId slot, Random& random) {
  const GroupId group = keyspace.GroupOf(slot);
  for (const auto& [id, node] : keyspace.parts().cluster.nodes) {
    const auto status = node->up() ? node->engine().Look(group) : std::nullopt;
    if (!status || status->role != raft::Role::kLeader) continue;
    std::vector<NodeId> others;
    for (const strong::MemberStatus& member : status->members) {
      if (member.node != id && member.role == raft::MemberRole::kVoter)
        others.push_back(member.node);
    }
    if (others.empty()) continue;
    node->In(0, [&leader = *node, group, to = others[random.Below(others.size())]] {
      (void)leader.engine().TransferLeadership(group, to);
    });
    return node.get();
  }
  return nullptr;
}

LeaseOutage::LeaseOutage(SimKeyspace& keyspace, Invariants& invariants, NodeId address,
                         uint64_t seed)
    : keyspace_(keyspace),
      invariants_(invariants),
      random_(seed),
      dead_(keyspace, invariants, address, OutageOptions(), random_.Next()),
      paused_(keyspace, invariants, NodeId(address.value() + 1), OutageOptions(), random_.Next()),
      slow_(keyspace, invariants, NodeId(address.value() + 2), OutageOptions(), random_.Next()),
      other_(keyspace, invariants, NodeId(address.value() + 3), OutageOptions(), random_.Next()) {
  for (SimLeaseKv* const session : {&dead_, &paused_, &slow_}) session->Heal();
  // Its writes measure the wait for leases, not the search for a leader.
  other_.KnowLeaders();
}

void LeaseOutage::Stop() {
  for (SimLeaseKv* const session : {&dead_, &paused_, &slow_, &other_}) session->Kill();
}

Bytes LeaseOutage::NextKey(SlotId slot) {
  for (;;) {
    Bytes key = fmt::format("outage{}/f", ++directories_);
    if (keyspace_.SlotOf(key) == slot) return key;
  }
}

lease::LeasePtr LeaseOutage::Acquire(SimLeaseKv& session, const Bytes& key, lease::Mode mode) {
  client::Transaction create;
  create.then_ops.emplace_back().key = key;
  client::LeaseUse use{.wants = {{key, mode}}};
  while (!session.is_killed() && use.lease == nullptr) {
    if (mode == lease::Mode::kWrite) (void)session.Transact(create, use);
    if (mode == lease::Mode::kRead) (void)session.Get(key, use);
    if (use.lease == nullptr) fiber::SleepFor(kOutagePause);
  }
  return use.lease;
}

bool LeaseOutage::Write(const Bytes& key, int64_t end_ns) {
  while (Now() <= end_ns && !other_.is_killed()) {
    if (other_.Put(key, "written")) return Now() <= end_ns;
    fiber::SleepFor(kOutagePause);
  }
  return false;
}

void LeaseOutage::ExpectInvalid(const SimLeaseKv& session, const lease::LeasePtr& lease,
                                const char* what) {
  if (lease == nullptr || !lease->ValidAt(session.clock().MonotonicNanos())) return;
  invariants_.Fail(fmt::format("{} is valid after another client's write", what));
}

// The session reclaims from a new leader before it sees the old leader's grant.
void LeaseOutage::OvertakeGrant() {
  const Bytes key = NextKey(kOvertakenSlot);
  keyspace_.parts().cluster.time.In(kOutageTermNs / 40,
                                    [this] { MoveLeaderOf(keyspace_, kOvertakenSlot, random_); });
  slow_.DelayRepliesBy(std::chrono::nanoseconds(kOutageTermNs / 4));
  client::LeaseUse use{.wants = {{key, lease::Mode::kWrite}}};
  (void)slow_.Get(key, use);
  if (Write(key, Now() + kOutageTermNs)) ExpectInvalid(slow_, use.lease, "an old leader's grant");
  slow_.Close();
}

// Long enough for the leader to begin a countdown and to narrow the lease's mark.
bool LeaseOutage::PauseAndResume(const lease::LeasePtr& held) {
  dead_.PauseUntil(Now() + kOutageTermNs * 2 / 3);
  const int64_t until_ns = held->valid_until_ns();
  OvertakeGrant();
  while (held->valid_until_ns() == until_ns && !dead_.is_killed()) fiber::SleepFor(kOutagePause);
  const int64_t now_ns = dead_.clock().MonotonicNanos();
  if (held->state() == lease::Lease::State::kLost && now_ns < until_ns) {
    invariants_.Fail("a session has expired before its holder's deadline");
  }
  return held->ValidAt(now_ns);
}

void LeaseOutage::MoveLeaderAgainLater() {
  keyspace_.parts().cluster.time.In(kLeaderMovesEveryNs, [this] {
    if (other_.is_killed()) return;
    MoveLeaderOf(keyspace_, kOutageSlot, random_);
    ++moves_;
    MoveLeaderAgainLater();
  });
}

void LeaseOutage::DieAndAwaitExpiry(const Bytes& leased, const lease::LeasePtr& held) {
  const Bytes unlogged = NextKey(kOutageSlot);
  const lease::LeasePtr provisional = Acquire(paused_, unlogged, lease::Mode::kRead);
  const int64_t died_ns = Now();
  const int64_t resumed_ns = died_ns + kOutageTermNs * 2 / 3;
  paused_.PauseUntil(resumed_ns);
  dead_.Kill();
  MoveLeaderOf(keyspace_, kOutageSlot, random_);
  fiber::SleepFor(std::chrono::nanoseconds(keyspace_.parts().lease_ns));
  if (!Write(NextKey(kOutageSlot), resumed_ns)) {
    return invariants_.Fail("a write waits for a dead session that has no lease on its key");
  }
  // If the old leader still leads, it knows the lease and waits for the session.
  if (!Write(unlogged, resumed_ns + kOutageTermNs / 4)) {
    return invariants_.Fail("a write waits for a provisional lease after it has lapsed");
  }
  ExpectInvalid(paused_, provisional, "a provisional lease");
  MoveLeaderAgainLater();
  const bool is_written = Write(leased, died_ns + 2 * kOutageTermNs);
  // Nodes' clocks may be slow by a tenth, and the first leader may begin to count late.
  if (!is_written || Now() - died_ns > kOutageTermNs * 5 / 4 + moves_ * kLostPerMoveNs) {
    invariants_.Fail(fmt::format("over {} leader changes, a write waits {} ms for a term of {} ms",
                                 moves_, (Now() - died_ns) / lease::kNanosPerMs, kOutageTermMs));
  }
  ExpectInvalid(dead_, held, "a dead session's lease");
  ExpectInvalid(paused_, provisional, "a reclaimed provisional lease");
  paused_.Close();
  fiber::SleepFor(10 * kOutagePause);
}

void LeaseOutage::Run() {
  const Bytes leased = NextKey(kOutageSlot);
  const lease::LeasePtr held = Acquire(dead_, leased, lease::Mode::kWrite);
  if (held != nullptr && PauseAndResume(held)) DieAndAwaitExpiry(leased, held);
  Stop();
}

}  // namespace metaring::sim
