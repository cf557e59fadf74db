// SPDX-License-Identifier: Apache-2.0
//
// Asking each node of a cluster by itself, several at a time: what a node has and sees nobody else
// can say for it. What that costs is bounded for them and for who asks, however many there are:
// three requests each, of which the longest answer has a line for each node of the map, and that
// from five of them at most.
#ifndef METARING_KVNODE_CTL_CLUSTER_ASK_NODES_H_
#define METARING_KVNODE_CTL_CLUSTER_ASK_NODES_H_

#include <chrono>
#include <functional>
#include <vector>

#include "kvnode/client/cluster_info.h"
#include "kvnode/client/remote/remote_admin.h"
#include "kvnode/client/remote/remote_cluster.h"
#include "kvnode/findings/node_facts.h"

namespace metaring::ctl {

// A node that has not answered by then is told as one that does not.
inline constexpr std::chrono::milliseconds kAskNodeMax{3'000};
inline constexpr size_t kAskedAtOnceMax = 64;
// All of them together; who was not asked by then is told as one that does not answer.
inline constexpr std::chrono::milliseconds kAskAllMax{15'000};

// How far a node's clock is at least from this machine's. The node read `there` at some time
// between the local times `before_ns` and `after_ns`, so a slow reply is no skew.
std::chrono::milliseconds ClockDifference(std::chrono::milliseconds there, int64_t before_ns,
                                          int64_t after_ns);

// To reach a node there and no other, with calls of kAskNodeMax at most.
client::RemoteOptions OptionsOfEndpoint(client::RemoteOptions of_cluster,
                                        client::Endpoint endpoint);
// The same for a node of the map. kInvalidArgument: the map has no address of it.
Result<client::RemoteOptions> OptionsOfNode(client::RemoteOptions of_cluster,
                                            const client::ClusterMap& map,
                                            const client::ClusterNode& node);
// To reach whichever node of the map can answer.
Result<client::RemoteOptions> OptionsOfMap(client::RemoteOptions of_cluster,
                                           const client::ClusterMap& map);

// Those that are not removed, by id.
std::vector<client::ClusterNode> NodesOf(const client::ClusterMap& map);

// Calls `ask` once for each of `to`, on threads of its own: what it writes is its own, by `index`.
// What each has come to, in their order.
using AskNode = std::function<Status(size_t index, client::RemoteCluster& node)>;
std::vector<Status> AskEach(const std::vector<Result<client::RemoteOptions>>& to,
                            const AskNode& ask);
// The same for nodes of the map.
std::vector<Status> AskNodes(const client::RemoteOptions& of_cluster, const client::ClusterMap& map,
                             const std::vector<client::ClusterNode>& nodes, const AskNode& ask);

// What each node of the map says, by id, with its settings. It waits briefly for elections.
std::vector<findings::NodeFacts> FactsOf(const client::RemoteOptions& options,
                                         const client::ClusterMap& map);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_CLUSTER_ASK_NODES_H_
