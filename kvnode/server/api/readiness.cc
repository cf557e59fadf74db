// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/api/readiness.h"

#include <algorithm>
#include <vector>

#include "kvnode/cluster/groups.h"
#include "kvnode/server/member/membership.h"

namespace metaring::server {
namespace {

bool WorksWithoutCluster(Rpc rpc) {
  return rpc == Rpc::kHello || rpc == Rpc::kHealthCheck || rpc == Rpc::kStats ||
         rpc == Rpc::kClusterInit || rpc == Rpc::kIdentify || rpc == Rpc::kAdopt;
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
  return {};
}

Status Readiness::CheckMapIsCurrent() const {
  if (map_is_current_) return {};
  const std::chrono::nanoseconds waited(clock_.MonotonicNanos() - opened_at_ns_);
  if (waited < kMapWaitMax && !PeersConfirmMap()) {
    return Fail(ErrorCode::kUnavailable,
                "the node has restarted and is fetching the cluster map; retry, or use another "
                "node");
  }
  map_is_current_ = true;
  return {};
}

bool Readiness::PeersConfirmMap() const {
  const Member* const member = membership_.Get();
  if (member == nullptr) return false;
  const MemberReport report = member->LastReport();
  const std::vector<NodeId> control = cluster::ControlNodes(member->map().Get()->map());
  auto heard = std::count(control.begin(), control.end(), NodeId(member->identity().node_id));
  for (const MemberReport::Peer& peer : report.peers) {
    if (peer.map_epoch > report.map_epoch) return false;
    if (peer.map_epoch > 0) heard += std::count(control.begin(), control.end(), peer.node);
  }
  return 2 * static_cast<size_t>(heard) > control.size();
}

}  // namespace metaring::server
