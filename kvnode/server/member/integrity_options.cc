// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/member/integrity_options.h"

#include <algorithm>
#include <vector>

#include "kvnode/cluster/groups.h"
#include "kvnode/placement/cluster_version.h"

namespace metaring::server {
namespace {

constexpr int64_t kDiskProbeNanos = 5'000'000'000;

std::vector<KeyspaceId> KeyspacesOfGroup(const placement::ClusterMap& map, GroupId group) {
  if (group == cluster::kMapGroup) return {KeyspaceId(0)};
  std::vector<KeyspaceId> ids;
  for (const placement::KeyspaceInfo& keyspace : map.keyspaces) {
    // During a split its keys stay in place while another group takes over writing them.
    const placement::ReplicaClass* const own = placement::FindDedicatedClass(map, keyspace.id);
    if (own != nullptr && own->splitting) continue;
    if (cluster::ClassIdOf(map, keyspace) == strong::ClassOf(group)) ids.push_back(keyspace.id);
  }
  std::sort(ids.begin(), ids.end());
  return ids;
}

}  // namespace

strong::IntegrityOptions IntegrityOptionsOf(const Config& config, const cluster::CurrentMap& map) {
  strong::IntegrityOptions options;
  const auto is_at_least = [&map](uint32_t version) {
    return [&map, version] {
      const auto view = map.Get();
      return view != nullptr && view->map().version >= version;
    };
  };
  options.peers_take_part = is_at_least(placement::kClusterVersion2);
  options.peers_accept_term_ids = is_at_least(placement::kClusterVersion3);
  options.keyspaces_of = [&map](GroupId group) {
    const auto view = map.Get();
    return view == nullptr ? std::vector<KeyspaceId>() : KeyspacesOfGroup(view->map(), group);
  };
  options.scrub_interval_ns = config.scrub_interval_seconds * 1'000'000'000;
  options.scrub_bytes_per_second = static_cast<uint64_t>(config.scrub_bytes_per_second);
  options.disk_probe_ns = kDiskProbeNanos;
  return options;
}

}  // namespace metaring::server
