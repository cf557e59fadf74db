// SPDX-License-Identifier: Apache-2.0
//
// Making a cluster of nodes that wait: one founds it, the others are taken in. `kvctl cluster init`
// and `kvctl dev up` do it by this. Each step may be done again, so that what was interrupted is
// completed by doing it all again.
#ifndef METARING_KVNODE_CTL_CLUSTER_CLUSTER_SETUP_H_
#define METARING_KVNODE_CTL_CLUSTER_CLUSTER_SETUP_H_

#include <functional>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "kvnode/client/cluster_info.h"
#include "kvnode/client/remote/remote_admin.h"
#include "kvnode/client/remote/remote_cluster.h"

namespace metaring::ctl {

struct ClusterSetup {
  // HOST:PORT of the nodes' listeners, of all nodes. Empty: the founder alone.
  std::vector<std::string> peer_addresses;
  std::optional<uint32_t> ring_size;  // nothing: as the node is set
  // Whether a cluster that is there already with another one is refused.
  bool ring_size_must_match = true;
  std::optional<uint32_t> cluster_version{};  // nothing: the highest that the founder supports
  // Whether a member that waits for its old directory is only reported, instead of being an error.
  bool members_may_wait = false;
};

// Told what is done, a line each.
using Say = std::function<void(const std::string& line)>;

// The first endpoint of `options` is the founder; one that is in a cluster already is kExists,
// unless that cluster has no other nodes than `wanted` names: then it is completed. So is a founder
// that waits while another endpoint is in a cluster: two would come of it. The map in the end.
Result<client::ClusterMap> SetUpCluster(const client::RemoteOptions& options,
                                        const ClusterSetup& wanted, const Say& say);

// Adds the nodes to the cluster of `map`, many in one change of the map, and calls `added` for
// each. After an error, the nodes before the one at fault have been added.
Status TakeIn(const client::RemoteOptions& options, const client::ClusterMap& map,
              std::span<const std::string> peer_addresses, client::GiveUpOldDirectory give_up,
              const std::function<Status(const client::ClusterNode&)>& added);

// kUnavailable when the node that has answered is in no cluster yet.
Status RefuseWaiting(client::RemoteCluster& cluster);
// kUnavailable if `health` says that its node serves no data because another cluster claims it.
Status RefuseClaimed(client::RemoteCluster& cluster, const client::HealthReport& health);

// The ring size for a cluster that may grow to `expected_nodes`: a power of two, at least 256.
// kInvalidArgument if the cluster starts with more nodes than that.
Result<uint32_t> RingSizeFor(uint32_t expected_nodes, size_t initial_nodes);

// Empty, or that the ring is small for so many nodes.
std::string NoteOnRing(uint32_t ring_size, size_t nodes);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_CLUSTER_CLUSTER_SETUP_H_
