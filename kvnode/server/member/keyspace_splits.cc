// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/member/keyspace_splits.h"

#include <algorithm>
#include <atomic>
#include <utility>
#include <vector>

#include "kvnode/base/logging.h"
#include "kvnode/cluster/groups.h"
#include "kvnode/placement/dedicated_class.h"

namespace metaring::server {
namespace {

constexpr size_t kSplitQuestionsMax = 256;  // in flight, per class
constexpr size_t kDroppedAtOnceMax = 64;

// A forced recovery can lose the map that added a class, although a survivor has split its groups.
bool HoldsLiveKeyspace(strong::Engine& engine, const placement::ClusterMap& map, GroupId group) {
  return std::any_of(map.keyspaces.begin(), map.keyspaces.end(), [&](const auto& keyspace) {
    const GroupId mapped =
        strong::GroupOf(cluster::ClassIdOf(map, keyspace), strong::SlotOf(group));
    return engine.reads().splits().Owner(mapped, keyspace.id) == group;
  });
}

bool DestroyDroppedClasses(strong::Engine& engine, const placement::ClusterMap& map) {
  if (map.class_id_next == placement::kDedicatedClassIdMin) return true;
  size_t destroyed = 0;
  for (const GroupId group : engine.Groups()) {
    const uint32_t id = strong::ClassOf(group).value();
    // A higher id belongs to a map that has not arrived here yet.
    if (group == cluster::kMapGroup || id >= map.class_id_next) continue;
    if (placement::FindClassById(map, id) != nullptr) continue;
    if (HoldsLiveKeyspace(engine, map, group)) continue;
    engine.DestroyGroup(group, [](const Status&) {});
    if (++destroyed == kDroppedAtOnceMax) break;
  }
  return destroyed == 0;
}

}  // namespace

strong::SplitOrder SplitOrderOf(const placement::ReplicaClass& dedicated, SlotId slot) {
  return {strong::GroupOf(strong::ClassId(dedicated.parent), slot), dedicated.keyspace,
          strong::GroupOf(strong::ClassId(dedicated.id), slot)};
}

bool AdvanceSplits(strong::Engine& engine, const placement::ClusterMap& map) {
  bool done = DestroyDroppedClasses(engine, map);
  for (const placement::ReplicaClass& each : map.classes) {
    if (!each.splitting) continue;
    done = false;
    for (uint32_t slot = 0; slot < map.ring_size; ++slot) {
      const strong::SplitOrder order = SplitOrderOf(each, SlotId(static_cast<uint16_t>(slot)));
      if (engine.reads().splits().HasLeft(order.parent, order.keyspace)) continue;
      // Only the leader succeeds. The next call repeats what was refused.
      (void)engine.Split(order);
    }
  }
  return done;
}

bool MayCreateReplica(strong::Engine& engine, const placement::ClusterMap& map, GroupId group) {
  const auto* const of = placement::FindClassById(map, strong::ClassOf(group).value());
  if (of == nullptr || !of->IsDedicated()) return true;
  const strong::SplitOrder order = SplitOrderOf(*of, strong::SlotOf(group));
  const bool committed =
      !of->splitting || engine.reads().splits().HasLeft(order.parent, order.keyspace);
  return committed && engine.ClaimKeyspace(order);
}

// Which groups of a class have answered a linearizable read. Answers arrive on any thread.
struct SplitWatch::Survey {
  explicit Survey(uint32_t slots) : served(slots) {}

  std::vector<std::atomic<bool>> served;
  std::atomic<size_t> in_flight{0};
};

void SplitWatch::Tend(ReplicatedParts& replicated, MapKeeper& keeper) {
  const auto view = replicated.map.Get();
  const placement::ClusterMap& map = view->map();
  std::erase_if(surveys_, [&](const auto& each) {
    const placement::ReplicaClass* const of = placement::FindClassById(map, each.first);
    return of == nullptr || !of->splitting;
  });
  if (!replicated.reads.Leads(cluster::kMapGroup)) return;
  for (const placement::ReplicaClass& each : map.classes) {
    if (!each.splitting) continue;
    std::shared_ptr<Survey>& survey = surveys_[each.id];
    if (survey == nullptr) survey = std::make_shared<Survey>(map.ring_size);
    if (survey->in_flight > 0) continue;
    size_t asked = 0;
    for (uint32_t slot = 0; slot < map.ring_size && asked < kSplitQuestionsMax; ++slot) {
      if (survey->served[slot]) continue;
      // Any read will do. This one asks about a transaction that never existed.
      cluster::SlotStep step;
      step.group = SplitOrderOf(each, SlotId(static_cast<uint16_t>(slot))).child;
      step.keyspace = each.keyspace;
      step.inquired = state::TxnId{1, 1};
      ++asked;
      ++survey->in_flight;
      replicated.steps.Do(std::move(step), [survey, slot](const Result<state::Applied>& answer) {
        survey->served[slot] = answer.has_value();
        --survey->in_flight;
      });
    }
    if (asked > 0) continue;
    const Status written = keeper.Write([&](cluster::ClusterState& state) -> Result<bool> {
      return placement::FinishSplit(state.map, each.id);
    });
    if (!written) {
      LogWarn("cluster", "cannot record the end of a keyspace split, will retry: {}",
              written.error().message);
    }
  }
}

}  // namespace metaring::server
