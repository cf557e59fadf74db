// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/replicated/expirer.h"

#include <algorithm>

#include "kvnode/cluster/groups.h"
#include "kvnode/placement/cluster_version.h"
#include "kvnode/state/history_read.h"

namespace metaring::server {
namespace {

cluster::SlotStep ExpireStep(const placement::KeyspaceInfo& keyspace,
                             const TransactionGround& ground, SlotId slot,
                             const state::Expire& expire) {
  cluster::SlotStep step = CommandOf(ground, slot, 0, expire);
  if (CanHaveLeases(keyspace.options)) step.leases = cluster::WritesOf(expire.keys);
  return step;
}

}  // namespace

void Expirer::Tend() {
  const auto map = parts_.map.Get();
  if (map == nullptr || map->map().version < placement::kClusterVersion2) return;
  const int64_t now_ms = parts_.clock.WallNanos() / 1'000'000;
  const auto view = parts_.store.NewView();
  if (!view) return;
  strong::DueTable& dues = parts_.loop.reads().dues();
  std::vector<state::Scope> scopes;
  ContinuePass(*map, scopes);
  for (const state::Scope scope : scopes) {
    const auto retention = state::ReadRetention(**view, scope);
    if (retention && (retention->uses_ttl || retention->HasHistory())) dues.Note(scope, now_ms);
  }
  scopes = dues.Take(now_ms);
  if (scopes.empty()) return;
  // The engine notes a timer after its commit, so only a View from after Take is sure to have it.
  const auto later = parts_.store.NewView();
  for (const state::Scope scope : scopes) {
    if (later) {
      Look(**later, *map, scope, now_ms);
    } else {
      dues.Note(scope, now_ms);
    }
  }
}

void Expirer::ContinuePass(const cluster::MapView& map, std::vector<state::Scope>& scopes) {
  const std::vector<placement::KeyspaceInfo>& keyspaces = map.map().keyspaces;
  const uint32_t ring_size = map.ring().ring_size();
  if (map.epoch() != map_epoch_) {
    std::map<KeyspaceId, uint32_t> epochs;
    for (const placement::KeyspaceInfo& each : keyspaces) {
      if (each.options.IsEventual()) continue;
      epochs[each.id] = each.options.history.epoch;
      const auto known = epochs_.find(each.id);
      if (known == epochs_.end() || known->second != epochs[each.id]) urgent_.push_back(each.id);
    }
    epochs_ = std::move(epochs);
    map_epoch_ = map.epoch();
  }
  while (!urgent_.empty() && scopes.size() < kUrgentScopes) {
    scopes.push_back({SlotId(static_cast<uint16_t>(urgent_slot_)), urgent_.front()});
    if (++urgent_slot_ < ring_size) continue;
    urgent_slot_ = 0;
    urgent_.pop_front();
  }
  for (size_t i = 0; i < kRoutineScopes && !keyspaces.empty(); ++i, ++routine_) {
    scopes.push_back({SlotId(static_cast<uint16_t>(routine_ % ring_size)),
                      keyspaces[routine_ / ring_size % keyspaces.size()].id});
  }
}

bool Expirer::Leads(const TransactionGround& ground, SlotId slot) const {
  return parts_.reads.Leads(parts_.reads.Owner(ground.GroupOf(slot), ground.keyspace));
}

void Expirer::Look(const store::View& view, const cluster::MapView& map, state::Scope scope,
                   int64_t now_ms) {
  const std::vector<placement::KeyspaceInfo>& keyspaces = map.map().keyspaces;
  const auto keyspace = std::ranges::find(keyspaces, scope.keyspace, &placement::KeyspaceInfo::id);
  if (keyspace == keyspaces.end()) return;
  strong::DueTable& dues = parts_.loop.reads().dues();
  const state::WriteTerms terms{now_ms, keyspace->options.history};
  const auto work = state::FindDueWork(view, scope, terms);
  if (work && !work->expire && !work->trim) {
    if (work->next_ms != 0) dues.Note(scope, work->next_ms);
    return;
  }
  const TransactionGround ground{cluster::ClassIdOf(map.map(), *keyspace), scope.keyspace};
  // During a restore, trimming a deletion would let an older value of the key come back.
  bool starts = work && keyspace->options.filled_from == 0 && Leads(ground, scope.slot);
  if (starts) {
    const MutexLock lock(mutex_);
    starts = running_.size() < kRunningMax && running_.emplace(scope.keyspace, scope.slot).second;
  }
  if (!starts) return dues.Note(scope, now_ms + kRetryMillis);
  parts_.fibers.Spawn([this, info = *keyspace, ground, scope, terms] {
    const bool is_done = Work(info, ground, scope.slot, terms).has_value();
    parts_.loop.reads().dues().Note(scope, terms.now_ms + (is_done ? 0 : kRetryMillis));
    const MutexLock lock(mutex_);
    running_.erase({scope.keyspace, scope.slot});
  });
}

Status Expirer::Work(const placement::KeyspaceInfo& keyspace, const TransactionGround& ground,
                     SlotId slot, const state::WriteTerms& terms) const {
  while (Leads(ground, slot)) {
    state::DueWork work;
    {
      ASSIGN_OR_RETURN(const auto view, parts_.store.NewView());
      ASSIGN_OR_RETURN(work, state::FindDueWork(*view, ground.In(slot), terms));
    }
    if (!work.expire && !work.trim) break;
    if (work.trim) RETURN_IF_ERROR(parts_.steps.DoOne(CommandOf(ground, slot, 0, *work.trim)));
    if (!work.expire) continue;
    const WriteGate::Pass pass = parts_.steps.gate().Enter(keyspace.id);
    ASSIGN_OR_RETURN(const state::Applied applied,
                     parts_.steps.DoOne(ExpireStep(keyspace, ground, slot, *work.expire)));
    if (!applied.succeeded) return Fail(ErrorCode::kBusy, "a transaction has locked a key");
  }
  return {};
}

Status Expirer::ExpireNow(const placement::KeyspaceInfo& keyspace, const TransactionGround& ground,
                          const state::WriteTerms& terms, const KeysBySlot& keys) const {
  std::vector<cluster::SlotStep> steps;
  for (const auto& [slot, of_slot] : keys) {
    for (size_t next = 0; next < of_slot.size();) {
      state::Expire expire{terms, {}};
      for (size_t bytes = 0; next < of_slot.size() && expire.keys.size() < state::kDueKeysMax &&
                             bytes < state::kDueBytesMax;
           ++next) {
        bytes += expire.keys.emplace_back(of_slot[next]).size();
      }
      steps.push_back(ExpireStep(keyspace, ground, slot, expire));
    }
  }
  const WriteGate::Pass pass = parts_.steps.gate().Enter(keyspace.id);
  std::vector<Result<state::Applied>> answers = parts_.steps.DoAll(steps);
  for (size_t i = 0; i < steps.size(); ++i) {
    Result<state::Applied> answer = std::move(answers[i]);
    if (answer && !answer->held_by.empty()) {
      answer = parts_.transactions.Clear(ground, strong::SlotOf(steps[i].group), std::move(answer),
                                         [&] { return parts_.steps.DoOne(steps[i]); });
    }
    if (answer) continue;
    // See SlotSteps::PassLeases.
    if (answer.error().message == kLeaseNotReturned) answer.error().code = ErrorCode::kBusy;
    return Fail(std::move(answer).error());
  }
  return {};
}

}  // namespace metaring::server
