// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/remote/seed_check.h"

#include <fmt/format.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "kvnode/base/bytes.h"
#include "kvnode/client/remote/await.h"
#include "kvnode/client/remote/typed_call.h"
#include "kvnode/client/wire/wire_admin.h"

namespace metaring::client {
namespace {

constexpr size_t kSeedsCheckedMax = 16;
constexpr std::chrono::seconds kSeedAnswerMax{2};

// Asks each node set once, all in parallel, starting at `node`. A failure gives an empty map.
std::vector<ClusterMap> AskForMaps(const std::vector<NodeSet*>& sets, std::optional<size_t> node,
                                   RemoteCluster::TimePoint deadline) {
  const auto end = std::min(deadline, std::chrono::steady_clock::now() + kSeedAnswerMax);
  std::vector<ClusterMap> maps(sets.size());
  std::atomic<size_t> pending(sets.size());
  const Result<bool> asked = Await<bool>(*sets.front(), [&](auto done) {
    for (size_t i = 0; i < sets.size(); ++i) {
      BeginCall(
          *sets[i], kClusterMap, wire::ClusterMapRequest(), Repeatable::kAlways, end,
          [](wire::ClusterMapReply&& reply) { return client::FromWire(std::move(reply)); },
          [&maps, &pending, i, done](Result<ClusterMap> map) {
            if (map) maps[i] = *std::move(map);
            if (--pending == 0) done(true);
          },
          Route{.place = std::nullopt, .once = true, .node = node});
    }
  });
  return asked ? maps : std::vector<ClusterMap>(sets.size());
}

Result<std::vector<ClusterMap>> MapsOfSeeds(NodeSetOptions options,
                                            const std::vector<Endpoint>& seeds,
                                            RemoteCluster::TimePoint deadline) {
  options.get_node_list = nullptr;
  options.io_threads = 1;
  std::vector<std::unique_ptr<NodeSet>> owned;
  std::vector<NodeSet*> sets;
  for (const Endpoint& seed : seeds) {
    options.endpoints = {seed};
    ASSIGN_OR_RETURN(auto nodes, NodeSet::Open(options));
    sets.push_back(nodes.get());
    owned.push_back(std::move(nodes));
  }
  return AskForMaps(sets, std::nullopt, deadline);
}

}  // namespace

Status CheckSeedsAgree(RemoteCluster& cluster, const NodeHello& hello,
                       RemoteCluster::TimePoint deadline) {
  const NodeSetOptions& options = cluster.options().nodes;
  std::vector<Endpoint> seeds = cluster.nodes().seeds();
  if (!options.cluster_id.empty() || seeds.size() < 2) return {};
  std::string adopted = hello.cluster_id;
  std::string name = hello.node_name;
  bool is_alone = true;
  if (!adopted.empty()) {
    const auto answering = cluster.nodes().Find(NodeId(static_cast<uint64_t>(hello.node_id)));
    const auto now = std::chrono::steady_clock::now();
    const auto own = AskForMaps({&cluster.nodes()}, answering, now + (deadline - now) / 2);
    if (own.front().nodes.size() > 1) return {};
    is_alone = own.front().nodes.size() == 1;
  }
  seeds.resize(std::min(seeds.size(), kSeedsCheckedMax));
  ASSIGN_OR_RETURN(const std::vector<ClusterMap> maps, MapsOfSeeds(options, seeds, deadline));
  // If the first node is in no cluster, the client may adopt the cluster of any seed.
  if (adopted.empty()) {
    const auto alone =
        std::ranges::find_if(maps, [](const ClusterMap& map) { return map.nodes.size() == 1; });
    if (alone == maps.end()) return {};
    adopted = alone->cluster_id;
    name = alone->nodes[0].name;
  }
  for (size_t i = 0; i < seeds.size(); ++i) {
    if (maps[i].cluster_id == adopted || maps[i].nodes.size() < 2) continue;
    return Fail(ErrorCode::kFormatMismatch,
                fmt::format("the endpoints belong to different clusters: {} is {}in cluster {}, "
                            "but {} is in cluster {}; if that node lost its disk, stop it, set "
                            "node.start_alone to false, and start it on an empty data directory",
                            Escaped(name), is_alone ? "alone " : "", Escaped(adopted),
                            seeds[i].ToString(), Escaped(maps[i].cluster_id)));
  }
  return {};
}

}  // namespace metaring::client
