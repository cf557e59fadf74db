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
  return to;
}

}  // namespace metaring::cluster
