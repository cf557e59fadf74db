// SPDX-License-Identifier: Apache-2.0
#include "kvnode/cluster/cluster_state.h"

#include <utility>

#include "kvnode/client/wire/wire_admin.h"

namespace metaring::cluster {

wire::FetchMapReply ToWire(const ClusterState& state) {
  wire::FetchMapReply to;
  to.__set_cluster_map(client::ToWire(state.map));
  for (const client::Grant& grant : state.grants) to.grants.push_back(client::ToWire(grant));
  to.__isset.grants = !to.grants.empty();
  for (const KeyspaceId id : state.snapshot_keyspaces)
    to.snapshot_keyspaces.push_back(static_cast<int32_t>(id.value()));
  to.__isset.snapshot_keyspaces = !to.snapshot_keyspaces.empty();
  return to;
}

Result<ClusterState> FromWire(wire::FetchMapReply&& from) {
  ClusterState to;
  ASSIGN_OR_RETURN(to.map, client::FromWire(std::move(from.cluster_map)));
  RETURN_IF_ERROR(CheckNodeVersion(to.map, placement::kClusterVersionMax, "this node"));
  to.grants.reserve(from.grants.size());
  for (wire::Grant& grant : from.grants) {
    ASSIGN_OR_RETURN(client::Grant each, client::FromWire(std::move(grant)));
    to.grants.push_back(std::move(each));
  }
  for (const int32_t id : from.snapshot_keyspaces)
    to.snapshot_keyspaces.emplace(static_cast<uint32_t>(id));
  return to;
}

}  // namespace metaring::cluster
