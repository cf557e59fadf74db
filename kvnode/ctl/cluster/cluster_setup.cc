// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/cluster/cluster_setup.h"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <set>

#include "kvnode/base/bytes.h"
#include "kvnode/client/remote/remote_admin.h"
#include "kvnode/ctl/cluster/ask_nodes.h"
#include "kvnode/ctl/note.h"
#include "kvnode/findings/clock_findings.h"
#include "kvnode/findings/founder_findings.h"
#include "kvnode/placement/slot.h"

namespace metaring::ctl {
namespace {

constexpr std::chrono::milliseconds kFindMax{5'000};

client::RemoteOptions OnlyEndpoint(client::RemoteOptions options, size_t index) {
  options.nodes.endpoints = {options.nodes.endpoints[index]};
  options.nodes.get_node_list = nullptr;
  return options;
}

// Fails if another endpoint is in a cluster: the first one may be a member that lost its disk.
// An unreachable endpoint only causes a warning, because its node may be started and added later.
Status RefuseSecond(const client::RemoteOptions& options) {
  std::vector<std::string> unreachable;
  for (size_t i = 1; i < options.nodes.endpoints.size(); ++i) {
    ASSIGN_OR_RETURN(const auto other, client::RemoteCluster::Open(OnlyEndpoint(options, i)));
    const auto hello = other->Connect(kAskNodeMax);
    if (!hello) unreachable.push_back(options.nodes.endpoints[i].ToString());
    if (!hello || hello->cluster_id.empty()) continue;
    return Fail(
        ErrorCode::kExists,
        fmt::format("{} is a new node, but {} already belongs to cluster {}; to add nodes to that "
                    "cluster, run `kvctl cluster add -e {}`",
                    options.nodes.endpoints[0].ToString(), options.nodes.endpoints[i].ToString(),
                    Escaped(hello->cluster_id), options.nodes.endpoints[i].ToString()));
  }
  for (const std::string& endpoint : unreachable) {
    PrintNote(
        fmt::format("{} is unreachable; if it already belongs to a cluster, this creates a "
                    "second one, so run `kvctl doctor` once it is up, before you store data",
                    endpoint));
  }
  return {};
}

// Of a founder that is in a cluster: whether to go on with it.
Status AcceptExisting(const client::ClusterMap& map, const client::NodeHello& founder,
                      const ClusterSetup& wanted) {
  for (const client::ClusterNode& node : NodesOf(map)) {
    const bool named = std::find(wanted.peer_addresses.begin(), wanted.peer_addresses.end(),
                                 node.peer_address) != wanted.peer_addresses.end();
    if (named || static_cast<int64_t>(node.id.value()) == founder.node_id) continue;
    return Fail(ErrorCode::kExists,
                fmt::format("{} already belongs to cluster {}, whose node {} ({}) is not in "
                            "--nodes; add further nodes with `kvctl cluster add`",
                            Escaped(founder.node_name), Escaped(map.cluster_id), Escaped(node.name),
                            Escaped(node.peer_address)));
  }
  if (wanted.ring_size_must_match && wanted.ring_size && *wanted.ring_size != map.ring_size) {
    return Fail(
        ErrorCode::kExists,
        fmt::format("cluster {} already exists with {} slots; the ring size cannot change to {}",
                    Escaped(map.cluster_id), map.ring_size, *wanted.ring_size));
  }
  return {};
}

// The map of the founder's cluster, which is founded if need be.
Result<client::ClusterMap> Found(const client::RemoteOptions& options, const ClusterSetup& wanted,
                                 const Say& say) {
  ASSIGN_OR_RETURN(const auto cluster, client::RemoteCluster::Open(OnlyEndpoint(options, 0)));
  ASSIGN_OR_RETURN(const client::NodeHello hello, cluster->Connect(kFindMax));
  client::RemoteAdmin admin(*cluster);
  if (hello.cluster_id.empty()) {
    // An older node would ignore the field, and found a cluster at its own version.
    if (wanted.cluster_version > hello.cluster_version_max) {
      return Fail(ErrorCode::kUnsupported,
                  fmt::format("{} supports cluster versions up to {}; upgrade kvnode on that node",
                              Escaped(hello.node_name), hello.cluster_version_max));
    }
    RETURN_IF_ERROR(RefuseSecond(options));
    ASSIGN_OR_RETURN(
        const std::string id,
        admin.InitCluster(wanted.ring_size, cluster->DefaultDeadline(), wanted.cluster_version));
    say(fmt::format("cluster {} created on {}", Escaped(id), Escaped(hello.node_name)));
    return admin.GetClusterMap(cluster->DefaultDeadline());
  }
  // This fails if the founder has created its cluster because it lost its disk.
  ASSIGN_OR_RETURN(const auto with_all_endpoints, client::RemoteCluster::Open(options));
  RETURN_IF_ERROR(with_all_endpoints->Connect(kFindMax));
  ASSIGN_OR_RETURN(client::ClusterMap map, admin.GetClusterMap(cluster->DefaultDeadline()));
  RETURN_IF_ERROR(AcceptExisting(map, hello, wanted));
  say(fmt::format("cluster {} already exists", Escaped(map.cluster_id)));
  return map;
}

bool HasPeer(const client::ClusterMap& map, const std::string& peer_address) {
  return std::any_of(map.nodes.begin(), map.nodes.end(), [&](const client::ClusterNode& node) {
    return node.state != placement::NodeState::kRemoved && node.peer_address == peer_address;
  });
}

}  // namespace

Result<client::ClusterMap> SetUpCluster(const client::RemoteOptions& options,
                                        const ClusterSetup& wanted, const Say& say) {
  ASSIGN_OR_RETURN(client::ClusterMap map, Found(options, wanted, say));
  const auto first = NodesOf(map);
  // A node that is alone in its cluster is the founder, which needs nothing. Other members may not
  // have been told that they are in.
  std::vector<std::string> addresses = wanted.peer_addresses;
  if (first.size() == 1) std::erase(addresses, first[0].peer_address);
  const auto report = [&](const client::ClusterNode& node) -> Status {
    if (HasPeer(map, node.peer_address)) return {};
    say(fmt::format("added node {} {} ({})", node.id.value(), Escaped(node.name),
                    Escaped(node.peer_address)));
    return {};
  };
  const auto take_in = [&](std::span<const std::string> some) {
    return TakeIn(options, map, some, client::GiveUpOldDirectory::kNo, report);
  };
  if (const Status all_taken = take_in(addresses); !all_taken) {
    if (!wanted.members_may_wait || all_taken.error().code != ErrorCode::kConflict) {
      return Fail(all_taken.error());
    }
    for (const std::string& address : addresses) {
      const Status taken = take_in({&address, 1});
      if (taken) continue;
      const bool waits = taken.error().code == ErrorCode::kConflict && HasPeer(map, address);
      if (!waits) return Fail(taken.error());
      say(taken.error().message);
    }
  }
  if (wanted.peer_addresses.empty()) return map;
  ASSIGN_OR_RETURN(const client::RemoteOptions all, OptionsOfMap(options, map));
  ASSIGN_OR_RETURN(const auto cluster, client::RemoteCluster::Open(all));
  return client::RemoteAdmin(*cluster).GetClusterMap(cluster->DefaultDeadline());
}

Status TakeIn(const client::RemoteOptions& options, const client::ClusterMap& map,
              std::span<const std::string> peer_addresses, client::GiveUpOldDirectory give_up,
              const std::function<Status(const client::ClusterNode&)>& added) {
  ASSIGN_OR_RETURN(const client::RemoteOptions all, OptionsOfMap(options, map));
  size_t at_once = client::kNodesAddedAtOnceMax;
  while (!peer_addresses.empty()) {
    const auto some = peer_addresses.first(std::min(at_once, peer_addresses.size()));
    ASSIGN_OR_RETURN(const auto cluster, client::RemoteCluster::Open(all));
    const auto nodes =
        client::RemoteAdmin(*cluster).AddNodes(some, cluster->DefaultDeadline(), give_up);
    if (!nodes && some.size() == 1) {
      return Fail(nodes.error().code,
                  fmt::format("node at {}: {}", Escaped(some.front()), nodes.error().message));
    }
    if (!nodes) {
      at_once = 1;  // that adds the nodes before the one at fault, and names it
      continue;
    }
    for (const client::ClusterNode& node : *nodes) RETURN_IF_ERROR(added(node));
    peer_addresses = peer_addresses.subspan(std::min(nodes->size(), some.size()));
  }
  return {};
}

Status RefuseWaiting(client::RemoteCluster& cluster) {
  client::NodeSet& nodes = cluster.nodes();
  const auto hello = nodes.hello();
  if (!hello || !hello->cluster_id.empty()) return {};
  // The endpoints may list a new node before the members of its future cluster.
  std::set<std::string> waiting{hello->node_name};
  for (size_t asked = 1; asked < nodes.size(); ++asked) {
    nodes.Avoid(nodes.PickChannel().node);
    const auto other = cluster.Connect(kFindMax);
    if (!other) break;
    if (!other->cluster_id.empty()) return {};
    waiting.insert(other->node_name);
  }
  // Advice to create a cluster would be harmful during an outage.
  if (waiting.size() < nodes.size()) {
    return Fail(ErrorCode::kUnavailable,
                fmt::format("{} is not in a cluster yet, and no member of a cluster answers at the "
                            "other endpoints",
                            Escaped(hello->node_name)));
  }
  return Fail(ErrorCode::kUnavailable,
              fmt::format("{} is not in a cluster yet; create one with `kvctl cluster init`, or "
                          "name a member of your cluster with -e",
                          Escaped(hello->node_name)));
}

Status RefuseClaimed(client::RemoteCluster& cluster, const client::HealthReport& health) {
  if (!findings::WarnsOf(health, findings::kClaimedWarning)) return {};
  const auto hello = cluster.nodes().hello();
  return Fail(ErrorCode::kUnavailable, findings::ClaimedText(hello ? hello->cluster_id : ""));
}

Result<uint32_t> RingSizeFor(uint32_t expected_nodes, size_t initial_nodes) {
  // Idle slots cost little, and a small estimate is the likeliest to be exceeded.
  constexpr uint32_t kSlotsMin = 256;
  if (initial_nodes > expected_nodes) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("--expected-nodes is {}, but --nodes already lists {}; give the most "
                            "nodes that the cluster will ever have",
                            expected_nodes, initial_nodes));
  }
  return std::clamp(std::bit_ceil(expected_nodes * placement::kSlotsPerNodeMin), kSlotsMin,
                    placement::kRingSizeMax);
}

std::string NoteOnRing(uint32_t ring_size, size_t nodes) {
  const size_t nodes_max = std::max<size_t>(ring_size / placement::kSlotsPerNodeMin, 1);
  if (nodes <= nodes_max) return "";
  if (nodes > ring_size) {
    return fmt::format(
        "with ring size {0}, only {0} of the {1} nodes hold data, and no key has more replicas "
        "than that",
        ring_size, nodes);
  }
  return fmt::format(
      "{} slots can be balanced over at most {} nodes ({} slots per node), but the cluster has {}",
      ring_size, nodes_max, placement::kSlotsPerNodeMin, nodes);
}

}  // namespace metaring::ctl
