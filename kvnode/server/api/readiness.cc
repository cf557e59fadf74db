// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/api/readiness.h"

#include <algorithm>
#include <vector>

#include "kvnode/cluster/groups.h"
#include "kvnode/server/member/membership.h"

namespace metaring::server {
namespace {

// A node with a full disk may be unable to take the newer map.
constexpr std::chrono::seconds kFetchWaitMax{30};

bool WorksWithoutCluster(Rpc rpc) {
  return rpc == Rpc::kHello || rpc == Rpc::kHealthCheck || rpc == Rpc::kStats ||
         rpc == Rpc::kClusterInit || rpc == Rpc::kIdentify || rpc == Rpc::kAdopt;
}

// A second node would end the doubt about the cluster (ClusterClaim).
bool NeedsUnclaimed(Rpc rpc) {
  return RowOf(rpc).grant || rpc == Rpc::kKeyspaceList || rpc == Rpc::kCheckpointList ||
         rpc == Rpc::kGrantList || rpc == Rpc::kGrantSet || rpc == Rpc::kNodeAdd;
}

}  // namespace

void Readiness::Opened() {
  // A node that joins later is given the current map.
  map_is_current_ = membership_.Get() == nullptr;
  opened_at_ns_ = clock_.MonotonicNanos();
  opened_ = true;
}

Status Readiness::CheckServes(Rpc rpc) const {
  if (!opened_) {
    return Fail(ErrorCode::kUnavailable, "the node is starting; retry, or use another node");
  }
  if (needs_cluster_ && !WorksWithoutCluster(rpc)) RETURN_IF_ERROR(membership_.Need());
  return NeedsUnclaimed(rpc) ? membership_.CheckUnclaimed() : Status();
}

Status Readiness::CheckMapIsCurrent() const {
  if (map_is_current_) return {};
  if (CompareWithPeers() != Peers::kConfirm) {
    return Fail(ErrorCode::kUnavailable,
                "the node has restarted and is fetching the cluster map; retry, or use another "
                "node");
  }
  map_is_current_ = true;
  return {};
}

Status Readiness::CheckMayList() const {
  const std::chrono::nanoseconds waited(clock_.MonotonicNanos() - opened_at_ns_);
  Status current = CheckMapIsCurrent();
  if (current || waited < kMapWaitMax) return current;
  if (waited < kFetchWaitMax && CompareWithPeers() == Peers::kHaveNewer) return current;
  return {};
}

// Ids are never given out again, so a keyspace that this map has dropped stays dropped.
bool Readiness::MayExist(std::optional<KeyspaceId> id) const {
  const Member* const member = membership_.Get();
  if (member == nullptr) return false;
  const auto view = member->map().Get();
  return !id || *id >= view->map().keyspace_id_next ||
         std::ranges::count(view->map().keyspaces, *id, &placement::KeyspaceInfo::id) > 0;
}

bool Readiness::HasMap() const {
  return membership_.Get() != nullptr;
}

bool Readiness::HasStartedAlone() const {
  return !map_is_current_ && CompareWithPeers() == Peers::kAreTooFew;
}

Status Readiness::CatchUp(std::chrono::steady_clock::time_point deadline) const {
  ASSIGN_OR_RETURN(Member* const member, membership_.Need());
  RETURN_IF_ERROR(member->keeper().CatchUp(deadline));
  map_is_current_ = true;
  return {};
}

Readiness::Peers Readiness::CompareWithPeers() const {
  Member* const member = membership_.Get();
  if (member == nullptr) return Peers::kAreTooFew;
  const int64_t epoch = member->keeper().published_epoch();
  const MemberReport report = member->LastReport();
  const std::vector<NodeId> control = cluster::ControlNodes(member->map().Get()->map());
  auto heard = std::count(control.begin(), control.end(), NodeId(member->identity().node_id));
  for (const MemberReport::Peer& peer : report.peers) {
    if (peer.map_epoch > epoch) {
      return peer.health.liveness == cluster::Liveness::kAlive ? Peers::kHaveNewer
                                                               : Peers::kHadNewer;
    }
    if (peer.map_epoch > 0) heard += std::count(control.begin(), control.end(), peer.node);
  }
  return 2 * static_cast<size_t>(heard) > control.size() ? Peers::kConfirm : Peers::kAreTooFew;
}

}  // namespace metaring::server
