// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/cluster/ask_nodes.h"

#include <fmt/format.h>

#include <algorithm>
#include <atomic>
#include <thread>
#include <utility>

#include "kvnode/base/bytes.h"
#include "kvnode/base/clock.h"
#include "kvnode/findings/leader_findings.h"

namespace metaring::ctl {
namespace {

Result<client::Endpoint> EndpointOf(const client::ClusterNode& node) {
  auto endpoint = client::ParseEndpoint(node.address);
  if (endpoint) return endpoint;
  return Fail(
      ErrorCode::kInvalidArgument,
      fmt::format("invalid address of {}: {}", Escaped(node.name), endpoint.error().message));
}

// Clients may ask how a node is, but not for its figures.
bool IsNotForCaller(const Error& error) {
  return error.code == ErrorCode::kPermissionDenied || error.code == ErrorCode::kUnsupported;
}

// The first answer also opens the connection; the clock is read by the second, which is quick.
Status AskFacts(client::RemoteCluster& node, findings::NodeFacts& to) {
  client::RemoteAdmin admin(node);
  const auto deadline = node.DefaultDeadline();
  ASSIGN_OR_RETURN(to.health, admin.HealthCheck(deadline));
  if (const auto hello = node.nodes().hello()) to.software = hello->software;
  const SystemClock clock;
  const int64_t before = clock.WallNanos();
  auto status = admin.GetNodeStatus(deadline, client::WithSettings::kYes);
  const int64_t after = clock.WallNanos();
  if (!status) {
    return IsNotForCaller(status.error()) ? Status() : Status(Fail(status.error()));
  }
  to.clock_difference = ClockDifference(status->clock, before, after);
  to.status = *std::move(status);
  ASSIGN_OR_RETURN(to.counters, admin.Stats(deadline));
  return {};
}

Status AskOne(const client::RemoteOptions& options, size_t index, const AskNode& ask) {
  ASSIGN_OR_RETURN(const auto cluster, client::RemoteCluster::Open(options));
  return ask(index, *cluster);
}

std::vector<findings::NodeFacts> GatherFacts(const client::RemoteOptions& options,
                                             const client::ClusterMap& map) {
  const auto nodes = NodesOf(map);
  std::vector<findings::NodeFacts> facts(nodes.size());
  const auto outcomes = AskNodes(options, map, nodes, [&](size_t i, client::RemoteCluster& node) {
    return AskFacts(node, facts[i]);
  });
  for (size_t i = 0; i < nodes.size(); ++i) {
    facts[i].node = nodes[i];
    if (!outcomes[i]) facts[i].error = outcomes[i].error();
  }
  return facts;
}

}  // namespace

std::chrono::milliseconds ClockDifference(std::chrono::milliseconds there, int64_t before_ns,
                                          int64_t after_ns) {
  const std::chrono::milliseconds before(before_ns / 1'000'000);
  const std::chrono::milliseconds after(after_ns / 1'000'000);
  return there - std::max(before, std::min(there, after));
}

client::RemoteOptions OptionsOfEndpoint(client::RemoteOptions of_cluster,
                                        client::Endpoint endpoint) {
  of_cluster.nodes.endpoints = {std::move(endpoint)};
  of_cluster.nodes.get_node_list = nullptr;
  of_cluster.nodes.channels_per_node = 1;
  of_cluster.deadline = std::min(of_cluster.deadline, kAskNodeMax);
  of_cluster.nodes.connect_deadline = kAskNodeMax;
  return of_cluster;
}

Result<client::RemoteOptions> OptionsOfNode(client::RemoteOptions of_cluster,
                                            const client::ClusterMap& map,
                                            const client::ClusterNode& node) {
  ASSIGN_OR_RETURN(client::Endpoint endpoint, EndpointOf(node));
  of_cluster.nodes.cluster_id = map.cluster_id;
  return OptionsOfEndpoint(std::move(of_cluster), std::move(endpoint));
}

Result<client::RemoteOptions> OptionsOfMap(client::RemoteOptions of_cluster,
                                           const client::ClusterMap& map) {
  of_cluster.nodes.endpoints.clear();
  of_cluster.nodes.get_node_list = nullptr;
  for (const client::ClusterNode& node : NodesOf(map)) {
    if (of_cluster.nodes.endpoints.size() == client::kEndpointsMax) break;
    ASSIGN_OR_RETURN(client::Endpoint endpoint, EndpointOf(node));
    of_cluster.nodes.endpoints.push_back(std::move(endpoint));
  }
  of_cluster.nodes.cluster_id = map.cluster_id;
  return of_cluster;
}

std::vector<client::ClusterNode> NodesOf(const client::ClusterMap& map) {
  std::vector<client::ClusterNode> nodes;
  for (const client::ClusterNode& node : map.nodes) {
    if (node.state != placement::NodeState::kRemoved) nodes.push_back(node);
  }
  std::sort(nodes.begin(), nodes.end(), [](const auto& a, const auto& b) { return a.id < b.id; });
  return nodes;
}

std::vector<Status> AskEach(const std::vector<Result<client::RemoteOptions>>& to,
                            const AskNode& ask) {
  std::vector<Status> outcomes(to.size());
  std::atomic<size_t> next{0};
  const auto end = std::chrono::steady_clock::now() + kAskAllMax;
  const auto work = [&] {
    for (size_t i = next++; i < to.size(); i = next++) {
      if (std::chrono::steady_clock::now() >= end) {
        outcomes[i] = Fail(ErrorCode::kDeadlineExceeded,
                           "not queried: unreachable nodes used up the time limit");
      } else {
        outcomes[i] = to[i] ? AskOne(*to[i], i, ask) : Status(Fail(to[i].error()));
      }
    }
  };
  std::vector<std::thread> threads;
  const size_t count = std::min(to.size(), kAskedAtOnceMax);
  for (size_t i = 0; i < count; ++i) threads.emplace_back(work);
  for (std::thread& thread : threads) thread.join();
  return outcomes;
}

std::vector<Status> AskNodes(const client::RemoteOptions& of_cluster, const client::ClusterMap& map,
                             const std::vector<client::ClusterNode>& nodes, const AskNode& ask) {
  client::RemoteOptions shared = of_cluster;
  // After an error, each node's client loads the files and reports it.
  if (shared.nodes.tls) {
    shared.nodes.loaded_tls = rpc::TlsContext::ForClient(*shared.nodes.tls).value_or(nullptr);
  }
  std::vector<Result<client::RemoteOptions>> to;
  to.reserve(nodes.size());
  for (const client::ClusterNode& node : nodes) {
    to.push_back(OptionsOfNode(shared, map, node));
  }
  return AskEach(to, ask);
}

std::vector<findings::NodeFacts> FactsOf(const client::RemoteOptions& options,
                                         const client::ClusterMap& map) {
  constexpr std::chrono::seconds kElectionWaitMax{5};
  constexpr std::chrono::milliseconds kAskAgainAfter{250};
  const auto end = std::chrono::steady_clock::now() + kElectionWaitMax;
  for (;; std::this_thread::sleep_for(kAskAgainAfter)) {
    std::vector<findings::NodeFacts> facts = GatherFacts(options, map);
    if (!LeaderFinding(map, facts) || std::chrono::steady_clock::now() >= end) return facts;
  }
}

}  // namespace metaring::ctl
