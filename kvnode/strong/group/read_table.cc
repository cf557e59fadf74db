// SPDX-License-Identifier: Apache-2.0
#include "kvnode/strong/group/read_table.h"

#include <algorithm>
#include <utility>

#include "kvnode/base/plant.h"

namespace metaring::strong {

using raft::LogIndex;
using raft::ReadVerdict;

ReadTable::ReadTable(const Clock& clock, const raft::LeaseLimits& limits) : clock_(clock) {
  PublishSupport(raft::SupportReceived(limits));
}

Standing ReadTable::Of(GroupId group) const {
  const Shard& shard = ShardOf(group);
  const MutexLock lock(shard.mutex);
  const auto at = shard.groups.find(group);
  if (at == shard.groups.end()) return {};
  const Published& published = at->second;
  Standing standing{
      .applied = published.applied, .leader = published.leader, .generation = shard.generation};
  if (const raft::ReadGate* const gate = published.gate.get()) {
    standing.leads_alone = gate->needs_nobody();
    standing.led_term = gate->term();
    standing.caught_up = published.applied >= gate->read_index();
  }
  return standing;
}

std::optional<ReadTicket> ReadTable::TicketAtOnce(GroupId group, ReadMode mode,
                                                  const Standing& standing) {
  if (mode == ReadMode::kReadIndex && standing.leads_alone) mode = ReadMode::kLease;
  if (mode == ReadMode::kReadIndex) return std::nullopt;
  return ReadTicket{group, mode, {}};
}

ReadVerdict ReadTable::Judge(const ReadTicket& ticket, LogIndex applied) const {
  // The time first: a gate that is found later and still stands, stood then.
  int64_t now_ns = clock_.MonotonicNanos();
  const Shard& shard = ShardOf(ticket.group);
  const MutexLock lock(shard.mutex);
  if (IsPlanted(Plant::kLeaseCheckedTooEarly)) now_ns = shard.support->now_ns();
  const auto at = shard.groups.find(ticket.group);
  if (at == shard.groups.end()) return ReadVerdict::kNotLeader;
  const Published& published = at->second;
  if (ticket.mode == ReadMode::kStale) {
    return published.applied < applied || applied == LogIndex() ? ReadVerdict::kBehind
                                                                : ReadVerdict::kServe;
  }
  if (!published.gate) return ReadVerdict::kNotLeader;
  if (ticket.mode == ReadMode::kReadIndex) {
    return published.gate->ByConfirmation(applied, ticket.confirmed);
  }
  const ReadVerdict verdict = published.gate->ByLease(applied, now_ns, *shard.support);
  if (verdict == ReadVerdict::kServe && counts_lease_reads_) ++shard.lease_reads[ticket.group];
  return verdict;
}

uint32_t ReadTable::TakeLeaseReads(GroupId group) {
  counts_lease_reads_ = true;
  Shard& shard = ShardOf(group);
  const MutexLock lock(shard.mutex);
  const auto counted = shard.lease_reads.extract(group);
  return counted ? counted.mapped() : 0;
}

void ReadTable::PublishGate(GroupId group, raft::ReadGate gate, NodeId leader) {
  auto shared = gate.open() ? std::make_shared<const raft::ReadGate>(std::move(gate)) : nullptr;
  Shard& shard = ShardOf(group);
  MutexLock lock(shard.mutex);
  Published& published = shard.groups[group];
  std::swap(published.gate, shared);
  published.leader = leader;
}

void ReadTable::PublishApplied(GroupId group, LogIndex applied) {
  Shard& shard = ShardOf(group);
  MutexLock lock(shard.mutex);
  if (shard.stopped.contains(group)) return;
  Published& published = shard.groups[group];
  if (published.applied == LogIndex()) ++shard.generation;
  published.applied = applied;
}

void ReadTable::Close(GroupId group) {
  Shard& shard = ShardOf(group);
  MutexLock lock(shard.mutex);
  Published& published = shard.groups[group];
  published.gate = nullptr;
  published.applied = LogIndex();
}

void ReadTable::Stop(GroupId group, std::string reason) {
  Shard& shard = ShardOf(group);
  const MutexLock lock(shard.mutex);
  shard.groups[group] = {};
  shard.stopped.emplace(group, std::move(reason));
}

std::map<GroupId, std::string> ReadTable::Stopped() const {
  std::map<GroupId, std::string> all;
  for (const Shard& shard : shards_) {
    const MutexLock lock(shard.mutex);
    all.insert(shard.stopped.begin(), shard.stopped.end());
  }
  return all;
}

void ReadTable::Forget(GroupId group) {
  Shard& shard = ShardOf(group);
  MutexLock lock(shard.mutex);
  shard.groups.erase(group);
  shard.stopped.erase(group);
  shard.lease_reads.erase(group);
}

void ReadTable::PublishSupport(const raft::SupportReceived& received) {
  const auto shared = std::make_shared<const raft::SupportReceived>(received);
  for (Shard& shard : shards_) {
    auto support = shared;
    const MutexLock lock(shard.mutex);
    std::swap(shard.support, support);
  }
}

}  // namespace metaring::strong
