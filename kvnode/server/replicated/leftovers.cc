// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/replicated/leftovers.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "kvnode/base/logging.h"
#include "kvnode/cluster/groups.h"

namespace metaring::server {
namespace {

constexpr size_t kLeftoversAtATime = 64;
// A client on a slow link needs longer for its values than a coordinator for a transaction.
constexpr int64_t kStagedAgeFactor = 3;
// Of a lock that a checkpoint waits for.
constexpr int64_t kBlockingAgeNanos = 1'500'000'000;

}  // namespace

void LeftoverSweep::DropOldStaged(const store::View& view, const TransactionGround& ground,
                                  SlotId slot, int64_t age_min_nanos) {
  auto known = unused_.extract({ground, slot});
  const auto ids = state::ListStaged(view, ground.In(slot));
  if (!ids || ids->empty()) return;
  const int64_t now_ns = parts_.clock.MonotonicNanos();
  Unused unused = known.empty() ? Unused() : std::move(known.mapped());
  std::erase_if(unused.ids, [&](uint64_t id) { return !std::ranges::binary_search(*ids, id); });
  if (unused.ids.empty()) unused = {now_ns, *ids};
  if (now_ns - unused.since_ns >= age_min_nanos) {
    // After a failure, the next visit finds them again.
    parts_.steps.Propose(std::make_shared<const cluster::SlotStep>(
                             CommandOf(ground, slot, 0, state::StageValues{.dropped = unused.ids})),
                         [](const Result<state::Applied>& /*outcome*/) {});
  }
  unused_[{ground, slot}] = std::move(unused);
}

std::vector<LeftoverSweep::Visit> LeftoverSweep::NextVisits(const cluster::MapView& map) {
  const std::vector<placement::KeyspaceInfo>& keyspaces = map.map().keyspaces;
  const uint64_t ring_size = map.ring().ring_size();
  CheckpointUses::BlockedSlots blocked = parts_.checkpoints.TakeBlockedSlots();
  std::vector<Visit> visits;
  const uint64_t all = keyspaces.size() * ring_size;
  for (uint64_t i = 0; i < std::min<uint64_t>(all, kSlotsAtATime); ++i, ++next_) {
    const placement::KeyspaceInfo& keyspace = keyspaces[next_ / ring_size % keyspaces.size()];
    const SlotId slot(static_cast<uint16_t>(next_ % ring_size));
    visits.push_back({&keyspace, slot, blocked.erase({keyspace.id, slot}) > 0});
  }
  for (const auto& [id, slot] : blocked) {
    const auto found = std::ranges::find(keyspaces, id, &placement::KeyspaceInfo::id);
    if (found != keyspaces.end()) visits.push_back({&*found, slot, true});
  }
  return visits;
}

std::vector<LeftoverSweep::Found> LeftoverSweep::Find(int64_t age_min_nanos) {
  std::vector<Found> found;
  const auto map = parts_.map.Get();
  if (map == nullptr || map->map().keyspaces.empty()) return found;
  const uint64_t ring_size = map->ring().ring_size();
  const auto view = parts_.store.NewView();
  if (!view) return found;
  const int64_t now_ns = parts_.clock.MonotonicNanos();
  const bool is_full = parts_.store.usage().Full();  // then it lets others lead
  for (const Visit& visit : NextVisits(*map)) {
    const placement::KeyspaceInfo& keyspace = *visit.keyspace;
    const SlotId slot = visit.slot;
    const TransactionGround ground{cluster::ClassIdOf(map->map(), keyspace), keyspace.id};
    const GroupId group = parts_.loop.reads().splits().Owner(ground.GroupOf(slot), keyspace.id);
    const auto known = seen_.extract({ground, slot});
    const bool leads = parts_.loop.reads().Leader(group) == parts_.self;
    if (!leads) unused_.erase({ground, slot});
    if (!leads && !is_full) continue;
    for (const auto id : parts_.checkpoints.FindLeft(**view, keyspace, slot, ring_size)) {
      found.push_back({ground, slot, {}, id});
    }
    if (!leads) continue;
    DropOldStaged(**view, ground, slot, kStagedAgeFactor * age_min_nanos);
    auto leftovers = state::ReadLeftovers(**view, ground.In(slot), kLeftoversAtATime);
    if (!leftovers) {
      LogWarn("transactions", "cannot read the prepared transactions of slot {}: {}", slot.value(),
              leftovers.error().message);
      parts_.loop.Post([group, error = leftovers.error()](strong::Engine& engine) {
        engine.Distrust(group, error);
      });
      continue;
    }
    if (leftovers->empty()) continue;
    SeenAt& seen = seen_[{ground, slot}];
    for (state::Leftover& each : *leftovers) {
      const state::TxnId id = each.txn.id;
      const bool again = !known.empty() && known.mapped().contains(id);
      seen[id] = again ? known.mapped().at(id) : now_ns;
      const int64_t age_ns = now_ns - seen[id];
      const bool blocks = visit.is_blocked && each.others.empty() && age_ns >= kBlockingAgeNanos;
      if (blocks || age_ns >= age_min_nanos) found.push_back({ground, slot, std::move(each)});
    }
  }
  return found;
}

bool LeftoverSweep::Look(int64_t age_min_nanos) {
  if (settling_) return false;
  auto found = std::make_shared<const std::vector<Found>>(Find(age_min_nanos));
  if (found->empty()) return true;
  settling_ = true;
  parts_.fibers.Spawn([this, found] {
    size_t checkpoints = 0;
    size_t settled = 0;
    for (const Found& each : *found) {
      if (each.checkpoint) {
        parts_.checkpoints.End(each.ground, {each.slot}, *each.checkpoint);
        ++checkpoints;
      } else if (parts_.transactions.Finish(each.ground, each.slot, each.leftover)) {
        ++settled;
      }
    }
    if (checkpoints > 0) {
      LogInfo("checkpoints", "dropped unused checkpoints in {} slots", checkpoints);
    }
    if (const size_t transactions = found->size() - checkpoints; transactions > 0) {
      LogInfo("transactions", "resolved {} of {} abandoned transactions", settled, transactions);
    }
    settling_ = false;
  });
  return true;
}

}  // namespace metaring::server
