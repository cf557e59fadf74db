// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/eventual/map_leader.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "kvnode/base/check.h"
#include "kvnode/cluster/controller.h"
#include "kvnode/cluster/groups.h"
#include "kvnode/server/eventual/eventual_summary.h"
#include "tests/sim/eventual/world.h"

namespace metaring::sim::eventual_world {
namespace {

constexpr int64_t kMilli = 1'000'000;
constexpr cluster::ControllerLimits kLimits{
    .failure = {.suspect_after_ns = 300 * kMilli, .dead_after_ns = 1'500 * kMilli},
    .beat_every_ns = 100 * kMilli};

// The only Raft group is that of the map, and it is always where it should be.
cluster::NodeReport ReportOf(Node& node, bool leads) {
  cluster::NodeReport report{.map_epoch = node.map_epoch()};
  report.eventual = server::EventualSummary::Of(node.driver().status(), node.map()).report;
  if (!leads) return report;
  report.placed = report.drained = 1;
  report.drained_digest = cluster::GroupDigest(cluster::kMapGroup);
  return report;
}

}  // namespace

MapLeader::MapLeader() = default;
MapLeader::~MapLeader() = default;

std::optional<placement::ClusterMap> MapLeader::Step(World& world) {
  std::vector<NodeId> up = world.Members();
  std::erase_if(up, [&world](NodeId id) { return !world.node(id).is_up(); });
  if (std::ranges::find(up, node_) == up.end()) {
    node_ = up.empty() ? NodeId() : up.front();
    if (up.empty()) return std::nullopt;
    controller_ = std::make_unique<cluster::Controller>(node_, kLimits);
  }
  if (view_ == nullptr || view_->epoch() != world.map().epoch) {
    view_ = std::make_shared<cluster::MapView>(cluster::ClusterState{world.map(), {}});
  }
  cluster::Observations seen;
  seen.view = view_;
  seen.now_ns = world.now_ms() * kMilli;
  seen.leads_map = true;
  seen.converged.emplace().report = ReportOf(world.node(node_), true);
  for (const NodeId id : up) {
    if (id == node_) continue;
    seen.signs.push_back({id, seen.now_ns, world.node(id).map_epoch()});
    seen.reports[id] = ReportOf(world.node(id), false);
  }
  const std::optional<cluster::MapChange> change = controller_->Step(seen).map_change;
  if (!change || (change->eventual == cluster::EventualStep::kFinishMove && !world.ends_moves)) {
    return std::nullopt;
  }
  cluster::ClusterState state = view_->state();
  CHECK(cluster::ApplyMapChange(state, *change).value_or(false));
  CHECK(placement::ValidateMap(state.map));
  return std::move(state.map);
}

}  // namespace metaring::sim::eventual_world
