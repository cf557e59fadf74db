// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/observe/ask_snapshots.h"

#include <algorithm>
#include <atomic>
#include <chrono>
#include <thread>

#include "kvnode/client/remote/remote_snapshots.h"
#include "kvnode/ctl/cluster/ask_nodes.h"
#include "kvnode/placement/cluster_version.h"

namespace metaring::ctl {
namespace {

void AskKeyspaceSnapshots(client::RemoteCluster& cluster, bool with_usage,
                          findings::SnapshotFacts& facts) {
  const auto listing = client::RemoteSnapshots(cluster, facts.keyspace).List(with_usage);
  if (!listing) {
    const ErrorCode code = listing.error().code;
    facts.checked = code == ErrorCode::kNotFound || code == ErrorCode::kStale;  // just dropped
    return;
  }
  facts.count = listing->snapshots.size();
  facts.schedule_failure = listing->schedule ? listing->schedule->failure : "";
  facts.checked = with_usage || facts.count == 0;
  if (!with_usage) return;
  uint64_t held = 0;
  for (const client::SnapshotInfo& snapshot : listing->snapshots) {
    held += static_cast<uint64_t>(snapshot.bytes_held);
    if (snapshot.slots_lost > 0) facts.incomplete.push_back(snapshot.name);
  }
  facts.bytes_held = held;
}

void AskAllSnapshots(client::RemoteCluster& cluster, bool with_usage,
                     std::vector<findings::SnapshotFacts>& all) {
  constexpr size_t kSurveysAtOnceMax = 4;
  const auto end = std::chrono::steady_clock::now() + kAskNodeMax;
  cluster.EndBy(end);
  std::atomic<size_t> next{0};
  const auto work = [&] {
    for (size_t i = next++; i < all.size() && std::chrono::steady_clock::now() < end; i = next++) {
      if (!with_usage || all[i].count > 0) AskKeyspaceSnapshots(cluster, with_usage, all[i]);
    }
  };
  std::vector<std::thread> threads(
      std::min(all.size(), with_usage ? kSurveysAtOnceMax : kAskedAtOnceMax));
  for (std::thread& thread : threads) thread = std::thread(work);
  for (std::thread& thread : threads) thread.join();
}

}  // namespace

std::vector<findings::SnapshotFacts> AskSnapshots(const client::RemoteOptions& options,
                                                  const client::ClusterMap& map,
                                                  const std::vector<findings::NodeFacts>& nodes) {
  if (!placement::RequireClusterVersion(map, placement::kClusterVersion3, "a snapshot")) return {};
  client::ClusterMap reachable;
  reachable.cluster_id = map.cluster_id;
  for (const findings::NodeFacts& facts : nodes) {
    if (!facts.error && facts.status) reachable.nodes.push_back(facts.node);
  }
  std::vector<findings::SnapshotFacts> all;
  for (const client::KeyspaceInfo& keyspace : map.keyspaces) {
    if (keyspace.options.IsEventual() || keyspace.options.filled_from != 0) continue;
    all.emplace_back().keyspace = keyspace;
  }
  if (reachable.nodes.empty() || all.empty()) return {};
  const auto to_reachable = OptionsOfMap(options, reachable);
  if (!to_reachable) return all;
  const auto cluster = client::RemoteCluster::Open(*to_reachable);
  if (!cluster) return all;
  AskAllSnapshots(**cluster, /*with_usage=*/false, all);
  AskAllSnapshots(**cluster, /*with_usage=*/true, all);
  return all;
}

}  // namespace metaring::ctl
