// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/api/keyspace_drop.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <memory>
#include <thread>
#include <vector>

#include "kvnode/cluster/map_edit.h"
#include "kvnode/server/api/snapshot_service.h"

namespace metaring::server {
namespace {

constexpr std::chrono::milliseconds kDropPollInterval{50};

cluster::DropFacts DropFactsOf(const Member& member, const cluster::MapView& view) {
  const MemberReport report = member.LastReport();
  cluster::DropFacts facts{view.map(), view.ring(),
                           report.map_epoch == view.epoch() && report.unplaced == 0U};
  facts.epochs[NodeId(member.identity().node_id)] = report.map_epoch;
  for (const MemberReport::Peer& peer : report.peers) facts.epochs[peer.node] = peer.map_epoch;
  return facts;
}

// After a change of the map, the nodes need a moment to report that their replicas are in place.
// Without that, a node that is down has to count as a replica of every slot.
void AwaitPlacementReports(const Member& member) {
  const auto end = std::chrono::steady_clock::now() + std::chrono::seconds(2);
  for (; std::chrono::steady_clock::now() < end; std::this_thread::sleep_for(kDropPollInterval)) {
    const MemberReport report = member.LastReport();
    if (!report.leads_map || report.unplaced == 0U) return;
    if (std::ranges::none_of(report.peers, &MemberReport::Peer::IsMissing)) return;
  }
}

}  // namespace

Status DropKeyspace(Member& member, const std::string& name, std::optional<KeyspaceId> unfinished,
                    MapKeeper::TimePoint deadline) {
  AwaitPlacementReports(member);
  std::unique_ptr<const cluster::MapView> before;
  bool was_placed = false;
  const MapKeeper::Edit drop = [&](cluster::ClusterState& state) -> Result<bool> {
    for (const placement::KeyspaceInfo& each : state.map.keyspaces) {
      if (!unfinished || each.name != name) continue;
      if (each.id != *unfinished || each.options.filled_from == 0)
        return Fail(ErrorCode::kStale, "the keyspace has been completed or replaced");
    }
    RETURN_IF_ERROR(CloseToSnapshots(member, state, name));
    before = std::make_unique<const cluster::MapView>(state);
    RETURN_IF_ERROR(cluster::DropKeyspace(state, name));
    if (state.map.version < placement::kClusterVersion3) return true;
    const cluster::DropFacts facts = DropFactsOf(member, *before);
    was_placed = facts.is_placed;
    state.pending_drops.push_back(BeginDrop(
        *std::ranges::find(facts.map.keyspaces, name, &placement::KeyspaceInfo::name), facts));
    return true;
  };
  RETURN_IF_ERROR(member.keeper().Change(drop, deadline));
  member.AwaitPeers();
  if (before->map().version < placement::kClusterVersion3) return {};
  const MapKeeper::Edit confirm = [&](cluster::ClusterState& state) -> Result<bool> {
    cluster::DropFacts facts = DropFactsOf(member, *before);
    facts.is_placed = was_placed;
    const std::vector<cluster::PendingDrop> pending = state.pending_drops;
    AdvanceDrops(state.pending_drops, facts);
    return state.pending_drops != pending;
  };
  // If this fails, the next creation of a keyspace repeats it.
  if (member.keeper().Change(confirm, deadline)) member.AwaitPeers();
  return {};
}

Status ClaimKeyspaceName(const Member& member, cluster::ClusterState& state,
                         const std::string& name) {
  if (state.pending_drops.empty()) return {};
  const cluster::MapView view(state);
  AdvanceDrops(state.pending_drops, DropFactsOf(member, view));
  const auto drop = std::ranges::find(state.pending_drops, name, &cluster::PendingDrop::name);
  if (drop == state.pending_drops.end()) return {};
  std::vector<uint64_t> ids;
  for (const NodeId node : drop->nodes) ids.push_back(node.value());
  return Fail(ErrorCode::kConflict,
              fmt::format("the name \"{}\" is not free yet: unreachable nodes may still serve the "
                          "dropped keyspace; choose another name, bring those nodes back, or stop "
                          "them and let `kvctl cluster remove {}` finish",
                          name, fmt::join(ids, " ")));
}

void AwaitFreeKeyspaceName(const Member& member, const std::string& name,
                           MapKeeper::TimePoint deadline) {
  const auto end = std::min(deadline, std::chrono::steady_clock::now() + std::chrono::seconds(5));
  for (; std::chrono::steady_clock::now() < end; std::this_thread::sleep_for(kDropPollInterval)) {
    cluster::ClusterState state = member.map().Get()->state();
    if (ClaimKeyspaceName(member, state, name) || !member.LastReport().leads_map) return;
  }
}

}  // namespace metaring::server
