// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/replicated/lease_sessions.h"

#include <chrono>
#include <utility>

namespace metaring::server {
namespace {

using LeaseOutcome = lease::Answer::Outcome;

// For joins and leaves to commit. The other slots of the request wait as long for their answers.
constexpr int64_t kSessionCommitWaitNs = 500'000'000;

Status ConfirmLeadership(const LeaseTables& tables, std::span<const GroupId> groups) {
  RETURN_IF_ERROR(tables.parts().reads.Read<bool>(
      groups, ReadMode::kLease, [](const store::View& /*view*/) { return true; }));
  return {};
}

// A later leader starts its wait after this read, so it outlasts any renewal that is counted from
// before it.
Result<SharedLeaseSlot> ProvenTable(LeaseTables& tables, const ReplicatedKv& keyspace,
                                    SlotId slot) {
  const GroupId group = keyspace.GroupOf(slot);
  const GroupReads& reads = tables.parts().reads;
  ASSIGN_OR_RETURN(SharedLeaseSlot table, tables.Await(group, keyspace.info().id));
  RETURN_IF_ERROR(ConfirmLeadership(tables, std::span(&group, 1)));
  if (!tables.IsCurrent(*table)) return Fail(reads.Elsewhere(keyspace.GroupOf(slot)));
  return table;
}

// The same for the slots of `reports`. Sleeping groups need a round trip, which they then share.
std::vector<Result<SharedLeaseSlot>> ProvenTables(LeaseTables& tables, const ReplicatedKv& keyspace,
                                                  std::span<const lease::Report> reports) {
  std::vector<Result<SharedLeaseSlot>> found;
  std::vector<GroupId> groups;
  for (const lease::Report& report : reports) {
    const GroupId group = keyspace.GroupOf(report.slot);
    if (found.emplace_back(tables.Await(group, keyspace.info().id))) groups.push_back(group);
  }
  const Status leads_all = ConfirmLeadership(tables, groups);
  for (size_t i = 0; i < found.size(); ++i) {
    if (!found[i] || (leads_all && tables.IsCurrent(**found[i]))) continue;
    found[i] = ProvenTable(tables, keyspace, reports[i].slot);
  }
  return found;
}

// False: the time is over.
bool AwaitSessionCommit(const Clock& clock, LeaseSlot& slot, uint64_t session, int64_t end_ns) {
  const MutexLock lock(slot.mutex);
  while (slot.table.IsChanging(session)) {
    const std::chrono::nanoseconds left(end_ns - clock.MonotonicNanos());
    if (left.count() <= 0 || fiber::Cancelled()) return false;
    slot.changed.WaitFor(slot.mutex, left);
  }
  return true;
}

}  // namespace

std::vector<lease::Answer> RenewLeases(LeaseTables& tables, const ReplicatedKv& keyspace,
                                       const lease::Applicant& applicant,
                                       std::span<const lease::Report> reports) {
  const Clock& clock = tables.parts().clock;
  std::vector<lease::Answer> answers(reports.size());
  const auto renew = [&](const SharedLeaseSlot& slot, size_t i) {
    tables.Update(slot, [&](lease::Table& table) {
      answers[i] = table.Renew(applicant, reports[i], clock.MonotonicNanos());
    });
  };
  std::vector<std::pair<SharedLeaseSlot, size_t>> changing;
  const std::vector<Result<SharedLeaseSlot>> proven = ProvenTables(tables, keyspace, reports);
  for (size_t i = 0; i < reports.size(); ++i) {
    const Result<SharedLeaseSlot>& slot = proven[i];
    if (!slot) {
      answers[i].outcome = LeaseOutcome::kElsewhere;
      if (slot.error().code == ErrorCode::kUnavailable) answers[i].ask = slot.error().ask;
      continue;
    }
    renew(*slot, i);
    if (answers[i].outcome == LeaseOutcome::kRetry) changing.emplace_back(*slot, i);
  }
  const int64_t end_ns = clock.MonotonicNanos() + kSessionCommitWaitNs;
  for (const auto& [slot, i] : changing) {
    const bool ended = AwaitSessionCommit(clock, *slot, applicant.caller.session, end_ns);
    // A join that failed with the leadership may be committed, so it must not look refused.
    if (ended && tables.IsCurrent(*slot)) renew(slot, i);
  }
  if (applicant.buffers && applicant.may_write) {
    const store::Usage space = tables.parts().store.usage();
    const int64_t share =
        tables.space_grants().Grant(applicant, space.bytes_reserve, clock.MonotonicNanos());
    for (lease::Answer& answer : answers) answer.granted_bytes = space.Full() ? 0 : share;
  }
  return answers;
}

Result<bool> EvictLeases(LeaseTables& tables, const ReplicatedKv& keyspace, SlotId slot,
                         uint64_t session) {
  RETURN_IF_ERROR(tables.parts().reads.AwaitLeads(keyspace.GroupOf(slot)));
  ASSIGN_OR_RETURN(const SharedLeaseSlot led, ProvenTable(tables, keyspace, slot));
  bool existed = false;
  tables.Update(led, [&](lease::Table& table) { existed = table.Evict(session); });
  const Clock& clock = tables.parts().clock;
  AwaitSessionCommit(clock, *led, session, clock.MonotonicNanos() + kSessionCommitWaitNs);
  const MutexLock lock(led->mutex);
  if (!led->table.IsEnding(session)) return existed;
  return Fail(ErrorCode::kBusy, "the eviction is not committed yet; retry later");
}

}  // namespace metaring::server
