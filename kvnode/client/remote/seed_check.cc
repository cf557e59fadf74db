// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/remote/seed_check.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <optional>
#include <utility>
#include <vector>

#include "kvnode/base/bytes.h"
#include "kvnode/client/remote/await.h"
#include "kvnode/client/remote/typed_call.h"
#include "kvnode/client/wire/wire_admin.h"

namespace metaring::client {
namespace {

// These bound the delay for a real cluster of one node whose other seeds are silent.
constexpr size_t kSeedsCheckedMax = 5;
constexpr std::chrono::seconds kSeedAnswerMax{2};

Result<ClusterMap> AskForMapOnce(NodeSet& nodes, std::optional<size_t> node,
                                 RemoteCluster::TimePoint deadline) {
  const auto end = std::min(deadline, std::chrono::steady_clock::now() + kSeedAnswerMax);
  return Await<ClusterMap>(nodes, [&](auto done) {
    return BeginCall(
        nodes, kClusterMap, wire::ClusterMapRequest(), Repeatable::kAlways, end,
        [](wire::ClusterMapReply&& reply) { return client::FromWire(std::move(reply)); },
        std::move(done), Route{.place = std::nullopt, .once = true, .node = node});
  });
}

Result<ClusterMap> MapOfSeed(NodeSetOptions options, const Endpoint& seed,
                             RemoteCluster::TimePoint deadline) {
  options.endpoints = {seed};
  options.get_node_list = nullptr;
  ASSIGN_OR_RETURN(const auto nodes, NodeSet::Open(std::move(options)));
  return AskForMapOnce(*nodes, std::nullopt, deadline);
}

}  // namespace

Status CheckSeedsAgree(RemoteCluster& cluster, const NodeHello& hello,
                       RemoteCluster::TimePoint deadline) {
  const NodeSetOptions& options = cluster.options().nodes;
  if (!options.cluster_id.empty() || hello.cluster_id.empty()) return {};
  std::vector<Endpoint> seeds = cluster.nodes().seeds();
  if (seeds.size() < 2) return {};
  const auto answering = cluster.nodes().Find(NodeId(static_cast<uint64_t>(hello.node_id)));
  const Result<ClusterMap> own = AskForMapOnce(cluster.nodes(), answering, deadline);
  if (!own || own->nodes.size() != 1) return {};
  seeds.resize(std::min(seeds.size(), kSeedsCheckedMax));
  for (const Endpoint& seed : seeds) {
    const Result<ClusterMap> other = MapOfSeed(options, seed, deadline);
    if (!other || other->cluster_id == own->cluster_id || other->nodes.size() < 2) continue;
    return Fail(ErrorCode::kFormatMismatch,
                fmt::format("the endpoints belong to different clusters: {} is alone in cluster "
                            "{}, but {} is in cluster {}; if that node lost its disk, stop it, set "
                            "node.start_alone to false, and start it on an empty data directory",
                            Escaped(own->nodes[0].name), Escaped(own->cluster_id), seed.ToString(),
                            Escaped(other->cluster_id)));
  }
  return {};
}

}  // namespace metaring::client
