// SPDX-License-Identifier: Apache-2.0
#include "kvnode/cluster/split_driver.h"

#include <algorithm>

#include "kvnode/cluster/groups.h"
#include "kvnode/placement/dedicated_class.h"

namespace metaring::cluster {
namespace {

constexpr size_t kDroppedAtOnceMax = 64;

// A forced recovery can lose the map that added a class, although a survivor has split its groups.
bool HoldsLiveKeyspace(strong::Engine& engine, const placement::ClusterMap& map, GroupId group) {
  return std::any_of(map.keyspaces.begin(), map.keyspaces.end(), [&](const auto& keyspace) {
    const GroupId mapped = strong::GroupOf(ClassIdOf(map, keyspace), strong::SlotOf(group));
    return engine.reads().splits().Owner(mapped, keyspace.id) == group;
  });
}

bool DestroyDroppedClasses(strong::Engine& engine, const placement::ClusterMap& map) {
  if (map.class_id_next == placement::kDedicatedClassIdMin) return true;
  size_t destroyed = 0;
  for (const GroupId group : engine.Groups()) {
    const uint32_t id = strong::ClassOf(group).value();
    // A higher id belongs to a map that has not arrived here yet.
    if (group == kMapGroup || id >= map.class_id_next) continue;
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

}  // namespace metaring::cluster
