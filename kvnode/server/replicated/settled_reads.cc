// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/replicated/settled_reads.h"

#include <algorithm>

#include "kvnode/server/replicated/slot_steps.h"
#include "kvnode/state/machine.h"

namespace metaring::server {
namespace {

using cluster::SlotStep;
using state::LockHolder;
using state::TxnState;
using MaybeRecord = SettledReads::MaybeRecord;

void AddMet(std::vector<MetWriter>& writers, GroupId group,
            const std::vector<LockHolder>& holders) {
  for (const LockHolder& holder : holders) {
    const MetWriter met{group, holder};
    if (std::find(writers.begin(), writers.end(), met) == writers.end()) writers.push_back(met);
  }
}

// The keys that a page speaks for: up to where the next one begins.
Result<std::vector<LockHolder>> WritersOfPage(const store::View& view, state::Scope scope,
                                              const state::ScanRequest& request,
                                              const state::ScanPage& page) {
  const ByteView begin = request.cursor.empty() ? request.begin : request.cursor;
  Bytes end = page.cursor;
  if (end.empty()) end = request.end.empty() ? PrefixEnd(request.begin) : request.end;
  // An empty end would be a prefix, and there is none but that of all keys.
  return state::WritersIn(view, scope, end.empty() ? ByteView() : begin, end);
}

}  // namespace

// It is the same in every replica that has it, whoever leads; one that has none must ask whether
// there is one.
template <typename T, typename Body>
Result<SeenValue<T>> SettledReads::ReadCheckpoint(std::span<const GroupId> groups,
                                                  const Body& body) const {
  auto here = reads_.Read<SeenValue<T>>(groups, ReadMode::kStale, body);
  if (here) return here;
  const ErrorCode code = here.error().code;
  if (code != ErrorCode::kNotFound && code != ErrorCode::kTrimmed) return here;
  return reads_.Read<SeenValue<T>>(groups, ReadMode::kReadIndex, body);
}

template <typename T, typename Body>
Result<T> SettledReads::Read(KeyspaceId keyspace, std::span<const GroupId> groups,
                             const ReadWay& way, const Body& body) const {
  const auto owned = [&](const store::View& view) -> Result<SeenValue<T>> {
    Result<SeenValue<T>> seen = body(view);
    RETURN_IF_ERROR(reads_.CheckOwners(groups, keyspace));
    return seen;
  };
  if (way.at) {
    ASSIGN_OR_RETURN(SeenValue<T> seen, ReadCheckpoint<T>(groups, owned));
    return std::move(seen.value);
  }
  const ReadMode mode = way.mode;
  for (int round = 0; round < kRoundsMax; ++round) {
    ASSIGN_OR_RETURN(SeenValue<T> seen, reads_.Read<SeenValue<T>>(groups, mode, owned));
    if (seen.writers.empty()) return std::move(seen.value);
    ASSIGN_OR_RETURN(const bool settled, SettleDecided(keyspace, seen.writers));
    if (settled) continue;
    // Who is unknown at home may be forgotten there, if it is settled everywhere.
    ASSIGN_OR_RETURN(const SeenValue<T> later, reads_.Read<SeenValue<T>>(groups, mode, owned));
    const bool undecided =
        std::all_of(seen.writers.begin(), seen.writers.end(), [&](const MetWriter& writer) {
          return std::find(later.writers.begin(), later.writers.end(), writer) !=
                 later.writers.end();
        });
    if (undecided) return std::move(seen.value);
  }
  return Fail(ErrorCode::kBusy,
              "the read kept meeting locks of cross-slot transactions; try again");
}

Result<bool> SettledReads::SettleDecided(KeyspaceId keyspace,
                                         const std::vector<MetWriter>& writers) const {
  std::vector<SlotStep> questions;
  for (const MetWriter& writer : writers) {
    SlotStep& step = questions.emplace_back();
    step.group = steps_.GroupBeside(writer.group, keyspace, writer.holder.home);
    step.keyspace = keyspace;
    step.inquired = writer.holder.id;
  }
  const std::vector<Result<state::Applied>> answers = steps_.DoAll(std::move(questions));
  std::vector<SlotStep> settles;
  for (size_t i = 0; i < writers.size(); ++i) {
    if (!answers[i]) return Fail(answers[i].error());
    if (answers[i]->state == TxnState::kUndecided) continue;
    SlotStep& step = settles.emplace_back();
    step.group = writers[i].group;
    step.keyspace = keyspace;
    step.command = state::EncodeCommand(
        {strong::SlotOf(step.group), keyspace}, steps_.WallNanos(),
        state::Settle{writers[i].holder.id, answers[i]->state == TxnState::kCommitted});
  }
  if (settles.empty()) return false;
  for (const Result<state::Applied>& settled : steps_.DoAll(std::move(settles))) {
    if (!settled) return Fail(settled.error());
  }
  return true;
}

std::optional<Result<MaybeRecord>> SettledReads::TryGet(
    strong::ClassId replica_class, state::Scope scope, ByteView key, const ReadWay& way,
    const std::optional<strong::ReadTicket>& ticket) const {
  const ReadMode mode = way.mode;
  const GroupId group = reads_.Owner(strong::GroupOf(replica_class, scope.slot), scope.keyspace);
  const auto is_owned = [&](const Result<MaybeRecord>& record) {
    // A drop only removes records, so a hit need not look at the cluster map.
    if (record && *record) return reads_.Owner(group, scope.keyspace) == group;
    return reads_.CheckOwners(std::span(&group, 1), scope.keyspace).has_value();
  };
  if (way.at) {
    auto record = reads_.Try<MaybeRecord>(group, ReadMode::kStale, [&](const store::View& view) {
      return state::Read(view, scope, key, way.at);
    });
    if (record && (!*record || !is_owned(*record))) record.reset();
    return record;
  }
  if (ticket && ticket->group != group) return std::nullopt;  // split since the ticket was issued
  const strong::Standing standing = reads_.StandingOf(group);
  const bool quiet =
      mode == ReadMode::kStale || steps_.quiet().Has(group, scope.keyspace, standing.applied);
  bool locked = false;
  auto record = reads_.Try<MaybeRecord>(
      group, mode, ticket, standing, [&](const store::View& view) -> Result<MaybeRecord> {
        if (!quiet) {
          ASSIGN_OR_RETURN(locked, state::HasLocks(view, scope));
          if (!locked) steps_.quiet().Note(group, scope.keyspace, standing.applied);
        }
        if (locked) {
          ASSIGN_OR_RETURN(const auto writers, state::WritersOf(view, scope, key));
          locked = !writers.empty();
        }
        return state::Read(view, scope, key);
      });
  if (locked || !record || !is_owned(*record)) return std::nullopt;
  return record;
}

Result<std::vector<MaybeRecord>> SettledReads::MultiGet(strong::ClassId replica_class,
                                                        KeyspaceId keyspace,
                                                        std::span<const SlotId> slots,
                                                        std::span<const Bytes> keys,
                                                        const ReadWay& way) const {
  using Records = std::vector<MaybeRecord>;
  std::vector<GroupId> groups;
  for (const SlotId slot : slots) {
    groups.push_back(reads_.Owner(strong::GroupOf(replica_class, slot), keyspace));
  }
  std::vector<GroupId> each = groups;
  std::sort(each.begin(), each.end());
  each.erase(std::unique(each.begin(), each.end()), each.end());
  return Read<
      Records>(keyspace, each, way, [&](const store::View& view) -> Result<SeenValue<Records>> {
    SeenValue<Records> seen;
    ASSIGN_OR_RETURN(seen.value, state::ReadAll(view, keyspace, slots, keys, way.at));
    if (!way.SeesDecided()) return seen;
    for (size_t i = 0; i < keys.size(); ++i) {
      ASSIGN_OR_RETURN(const auto holders, state::WritersOf(view, {slots[i], keyspace}, keys[i]));
      AddMet(seen.writers, groups[i], holders);
    }
    return seen;
  });
}

Result<state::ScanPage> SettledReads::Scan(strong::ClassId replica_class, KeyspaceId keyspace,
                                           std::span<const SlotId> slots,
                                           const state::ScanRequest& request,
                                           const ReadWay& way) const {
  std::vector<GroupId> groups;
  groups.reserve(slots.size());
  for (const SlotId slot : slots) {
    groups.push_back(reads_.Owner(strong::GroupOf(replica_class, slot), keyspace));
  }
  state::ScanRequest part = request;
  const auto read = [&](const store::View& view) -> Result<SeenValue<state::ScanPage>> {
    SeenValue<state::ScanPage> seen;
    ASSIGN_OR_RETURN(seen.value, state::ScanKeys(view, keyspace, slots, part, way.at));
    if (!way.SeesDecided()) return seen;
    for (size_t i = 0; i < slots.size(); ++i) {
      ASSIGN_OR_RETURN(const auto holders,
                       WritersOfPage(view, {slots[i], keyspace}, part, seen.value));
      AddMet(seen.writers, groups[i], holders);
    }
    return seen;
  };
  for (;;) {
    ASSIGN_OR_RETURN(state::ScanPage page, Read<state::ScanPage>(keyspace, groups, way, read));
    // Where a checkpoint sees nothing for long it goes on with another View.
    if (!page.items.empty() || page.cursor.empty()) return page;
    part.cursor = std::move(page.cursor);
  }
}

}  // namespace metaring::server
