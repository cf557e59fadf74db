// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/replicated/lease_tables.h"

#include <algorithm>
#include <optional>
#include <span>

#include "kvnode/cluster/groups.h"
#include "kvnode/placement/cluster_version.h"
#include "kvnode/state/machine.h"

namespace metaring::server {
namespace {

constexpr int kTableLoadAttemptsMax = 4;
constexpr int64_t kSessionSearchEveryNs = 1'000'000'000;
constexpr uint64_t kSlotsSearchedAtATime = 2048;
constexpr int64_t kEmptyTablesKeptNs = 60'000'000'000;

}  // namespace

SharedLeaseSlot LeaseTables::Known(GroupId group, KeyspaceId keyspace) {
  Shard& shard = ShardOf(group);
  const MutexLock lock(shard.mutex);
  const auto at = shard.slots.find(KeyOf(group, keyspace));
  return at == shard.slots.end() ? nullptr : at->second;
}

SharedLeaseSlot LeaseTables::Find(GroupId group, KeyspaceId keyspace) {
  const strong::Standing standing = parts_.reads.StandingOf(group);
  if (standing.led_term == raft::Term()) return nullptr;
  SharedLeaseSlot slot = Known(group, keyspace);
  if (slot != nullptr && slot->term == standing.led_term) return slot;
  if (!standing.caught_up) return nullptr;
  return Load(group, keyspace, standing.led_term).value_or(nullptr);
}

Result<SharedLeaseSlot> LeaseTables::Await(GroupId group, KeyspaceId keyspace) {
  for (int attempt = 0; attempt < kTableLoadAttemptsMax; ++attempt) {
    if (SharedLeaseSlot slot = Find(group, keyspace)) return slot;
    const raft::Term term = parts_.reads.StandingOf(group).led_term;
    RETURN_IF_ERROR(parts_.reads.Read<bool>(std::span(&group, 1), ReadMode::kLease,
                                            [](const store::View& /*view*/) { return true; }));
    if (term != raft::Term() && parts_.reads.StandingOf(group).led_term == term) {
      return Load(group, keyspace, term);
    }
  }
  return Fail(parts_.reads.Elsewhere(group));
}

Result<SharedLeaseSlot> LeaseTables::Load(GroupId group, KeyspaceId keyspace, raft::Term term) {
  RETURN_IF_ERROR(parts_.reads.CheckOwners(std::span(&group, 1), keyspace));
  const state::Scope scope{strong::SlotOf(group), keyspace};
  std::vector<state::LeaseSession> logged;
  {
    ASSIGN_OR_RETURN(const auto view, parts_.store.NewView());
    ASSIGN_OR_RETURN(logged, state::ReadLeaseSessions(*view, scope));
  }
  auto slot = std::make_shared<LeaseSlot>(group, scope, term, logged, parts_.clock.MonotonicNanos(),
                                          usage_);
  SharedLeaseSlot replaced;
  {
    Shard& shard = ShardOf(group);
    const MutexLock lock(shard.mutex);
    SharedLeaseSlot& known = shard.slots[KeyOf(group, keyspace)];
    if (known != nullptr && known->term == term) return known;
    if (known != nullptr && known->term > term) return Fail(parts_.reads.Elsewhere(group));
    replaced = std::exchange(known, slot);
  }
  const auto nothing = [](lease::Table& /*table*/) {};
  if (replaced != nullptr) Update(replaced, nothing);
  if (!logged.empty()) Update(slot, nothing);
  return slot;
}

bool LeaseTables::IsCurrent(const LeaseSlot& slot) const {
  return parts_.reads.StandingOf(slot.group).led_term == slot.term &&
         parts_.reads.Owner(slot.group, slot.scope.keyspace) == slot.group;
}

void LeaseTables::Publish(const SharedLeaseSlot& slot, lease::Table::Output&& output) {
  if (output.has_commands) {
    const auto propose = [this, slot](strong::Engine& engine) { ProposeCommands(slot, engine); };
    if (!parts_.loop.Post(propose)) RefuseCommands(slot);
  }
  for (auto& [to, notice] : output.notices) {
    mailboxes_.Post(slot->scope.keyspace, to, std::move(notice));
  }
}

void LeaseTables::RefuseCommands(const SharedLeaseSlot& slot) {
  Update(slot, [](lease::Table& table) {
    for (const auto& command : table.TakeCommands()) table.Logged(command, std::nullopt);
  });
}

void LeaseTables::ProposeCommands(const SharedLeaseSlot& slot, strong::Engine& engine) {
  if (!slot->IsLedBy(engine)) return RefuseCommands(slot);
  std::vector<lease::Table::Command> commands;
  {
    const MutexLock lock(slot->mutex);
    commands = slot->table.TakeCommands();
  }
  for (lease::Table::Command& each : commands) {
    // A full disk admits no new session. It must not end a live one, or keep a dead one.
    const bool joins = each.record.term_ms != 0 && !each.record.is_update;
    Bytes raw = state::EncodeCommand(slot->scope, 0, each.record);
    engine.Propose(
        slot->group, std::move(raw), joins ? log::SpaceUse::kNormal : log::SpaceUse::kReserve,
        [this, slot, command = std::move(each)](const Result<state::Applied>& applied) {
          Update(slot, [&](lease::Table& table) {
            table.Logged(command, applied ? std::optional(applied->version) : std::nullopt);
          });
        });
  }
}

void LeaseTables::Tend() {
  const int64_t now_ns = parts_.clock.MonotonicNanos();
  const bool shrinks = now_ns >= shrink_at_ns_;
  if (shrinks) shrink_at_ns_ = now_ns + kEmptyTablesKeptNs;
  std::vector<SharedLeaseSlot> in_use;
  if (shrinks || usage_.sessions > 0) {
    for (Shard& shard : shards_) {
      const MutexLock lock(shard.mutex);
      std::erase_if(shard.slots, [&](const auto& each) {
        return shrinks && each.second.use_count() == 1 && !each.second->has_sessions;
      });
      for (const auto& [key, slot] : shard.slots) {
        if (slot->has_sessions) in_use.push_back(slot);
      }
    }
  }
  std::ranges::sort(in_use, {}, [](const auto& slot) {
    return KeyOf(slot->group, slot->scope.keyspace);  // the same order in every simulation
  });
  for (const SharedLeaseSlot& slot : in_use) TendSlot(slot, now_ns);
  mailboxes_.Tend();
  if (now_ns < search_at_ns_) return;
  search_at_ns_ = now_ns + kSessionSearchEveryNs;
  LoadSlotsWithSessions();
}

void LeaseTables::TendSlot(const SharedLeaseSlot& slot, int64_t now_ns) {
  if (IsCurrent(*slot)) return Update(slot, [&](lease::Table& table) { table.Tick(now_ns); });
  const GroupId group = slot->group;
  // A leader that stops serving reads for a moment may resume in the same term, with this table.
  if (parts_.reads.Leads(group) && parts_.reads.Owner(group, slot->scope.keyspace) == group) {
    Find(group, slot->scope.keyspace);  // replaces it if the term is a new one
    return;
  }
  Update(slot, [](lease::Table& table) { table.Resign(); });
  Shard& shard = ShardOf(group);
  const MutexLock lock(shard.mutex);
  const auto at = shard.slots.find(KeyOf(group, slot->scope.keyspace));
  if (at != shard.slots.end() && at->second == slot) shard.slots.erase(at);
}

// A session that died under an earlier leader must expire before somebody has to wait for it.
void LeaseTables::LoadSlotsWithSessions() {
  const auto map = parts_.map.Get();
  if (map == nullptr || map->map().version < placement::kClusterVersion2) return;
  std::vector<const placement::KeyspaceInfo*> keyspaces;
  for (const placement::KeyspaceInfo& each : map->map().keyspaces) {
    if (CanHaveLeases(each.options)) keyspaces.push_back(&each);
  }
  const uint64_t ring_size = map->ring().ring_size();
  const uint64_t count = std::min(keyspaces.size() * ring_size, kSlotsSearchedAtATime);
  for (uint64_t i = 0; i < count; ++i, ++next_searched_) {
    const placement::KeyspaceInfo& keyspace =
        *keyspaces[next_searched_ / ring_size % keyspaces.size()];
    const SlotId slot(static_cast<uint16_t>(next_searched_ % ring_size));
    const GroupId group = parts_.reads.Owner(
        strong::GroupOf(cluster::ClassIdOf(map->map(), keyspace), slot), keyspace.id);
    const raft::Term term = parts_.reads.StandingOf(group).led_term;
    if (term == raft::Term()) continue;
    const SharedLeaseSlot known = Known(group, keyspace.id);
    if (known != nullptr && known->term == term) continue;
    const auto view = parts_.store.NewView();
    if (!view) return;
    const auto logged = state::ReadLeaseSessions(**view, {slot, keyspace.id});
    if (logged && !logged->empty()) Find(group, keyspace.id);
  }
}

}  // namespace metaring::server
