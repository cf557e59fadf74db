// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/lease_outage.h"

#include <fmt/format.h>

#include <chrono>
#include <vector>

namespace metaring::sim {
namespace {

constexpr int64_t kOutageTermMs = 5'000;
constexpr int64_t kOutageTermNs = kOutageTermMs * lease::kNanosPerMs;
constexpr int64_t kLeaderMovesEveryNs = 1'500 * lease::kNanosPerMs;
// The step of the countdown, two ticks of the tables, and the transfer.
constexpr int64_t kLostPerMoveNs = 500 * lease::kNanosPerMs;
constexpr std::chrono::milliseconds kOutagePause{20};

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
      dead_(keyspace, invariants, address, {.term = std::chrono::milliseconds(kOutageTermMs)},
            random_.Next()),
      other_(keyspace, invariants, NodeId(address.value() + 1), {}, random_.Next()) {
  dead_.Heal();
}

void LeaseOutage::Stop() {
  dead_.Kill();
  other_.Kill();
}

Bytes LeaseOutage::NextKey() {
  for (;;) {
    Bytes key = fmt::format("outage{}/f", ++directories_);
    if (keyspace_.SlotOf(key) == SlotId(0)) return key;
  }
}

lease::LeasePtr LeaseOutage::Acquire(const Bytes& key, lease::Mode mode) {
  client::LeaseUse use{.wants = {{key, mode}}};
  while (!dead_.is_killed() && (use.lease == nullptr || use.lease->is_provisional())) {
    (void)dead_.Get(key, use);
    fiber::SleepFor(kOutagePause);
  }
  return use.lease;
}

void LeaseOutage::MoveLeader() {
  MoveLeaderOf(keyspace_, SlotId(0), random_);
  ++moves_;
}

void LeaseOutage::MoveLeaderAgainLater() {
  keyspace_.parts().cluster.time.In(kLeaderMovesEveryNs, [this] {
    if (other_.is_killed()) return;
    MoveLeader();
    MoveLeaderAgainLater();
  });
}

bool LeaseOutage::Write(const Bytes& key, int64_t end_ns) {
  while (Now() <= end_ns && !other_.is_killed()) {
    if (other_.Put(key, "written")) return true;
    fiber::SleepFor(kOutagePause);
  }
  return false;
}

void LeaseOutage::Run() {
  const Bytes leased = NextKey();
  const lease::LeasePtr held =
      Acquire(leased, random_.OneIn(2) ? lease::Mode::kRead : lease::Mode::kWrite);
  if (dead_.is_killed()) return;
  dead_.Kill();
  const int64_t died_ns = Now();
  MoveLeader();
  fiber::SleepFor(std::chrono::nanoseconds(keyspace_.parts().lease_ns));
  const int64_t other_by_ns = died_ns + kOutageTermNs * 2 / 3;
  if (!Write(NextKey(), other_by_ns) || Now() > other_by_ns) {
    return invariants_.Fail("a write waits for a dead session that has no lease on its key");
  }
  MoveLeaderAgainLater();
  const bool is_written = Write(leased, died_ns + 2 * kOutageTermNs);
  // Nodes' clocks may be slow by a tenth, and the first leader may begin to count late.
  const int64_t allowed_ns = kOutageTermNs * 5 / 4 + moves_ * kLostPerMoveNs;
  if (!is_written || Now() - died_ns > allowed_ns) {
    invariants_.Fail(fmt::format("over {} leader changes, a write waits {} ms for a term of {} ms",
                                 moves_, (Now() - died_ns) / lease::kNanosPerMs, kOutageTermMs));
  }
  if (held->ValidAt(dead_.clock().MonotonicNanos())) {
    invariants_.Fail("a write has passed a lease that is still valid");
  }
  Stop();
}

}  // namespace metaring::sim
