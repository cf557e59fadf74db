// SPDX-License-Identifier: Apache-2.0
//
// The requests of a search over the network: a client asks any node for a page, and that node sends
// steps to the leaders. Both are reads, so the routing client repeats them after a failure.
#ifndef METARING_FUSEFS_SEARCH_REMOTE_SEARCH_H_
#define METARING_FUSEFS_SEARCH_REMOTE_SEARCH_H_

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "fusefs/search/search.h"
#include "kvnode/client/keyspace_info.h"
#include "kvnode/client/remote/remote_cluster.h"
#include "kvnode/state/checkpoint.h"

namespace metaring::fusefs::search {

// Waits for the cluster map. False also if it could not be fetched.
bool NodesCanSearch(client::RemoteCluster& cluster, const Criteria& criteria);
// The cluster version from which they can.
uint32_t VersionNeeded(const Criteria& criteria);

// SearchPage, on a node.
Result<Page> RequestPage(client::RemoteCluster& cluster, const std::string& volume,
                         const Request& request, std::optional<state::CheckpointId> snapshot);

// One caller. Waits as a fiber or a thread does. `cluster` outlives it.
class RemoteSteps final : public StepRunner {
 public:
  RemoteSteps(client::RemoteCluster& cluster, client::KeyspaceInfo keyspace,
              std::optional<client::ReadMode> read_mode,
              std::optional<state::CheckpointId> snapshot)
      : cluster_(cluster),
        keyspace_(std::move(keyspace)),
        read_mode_(read_mode),
        snapshot_(snapshot) {}

  size_t NodeOf(Ino directory) override;
  Result<std::vector<StepResult>> RunAll(const std::vector<Step>& steps) override;

 private:
  client::Route RouteOf(Ino directory) const;

  client::RemoteCluster& cluster_;
  const client::KeyspaceInfo keyspace_;
  const std::optional<client::ReadMode> read_mode_;
  const std::optional<state::CheckpointId> snapshot_;
};

}  // namespace metaring::fusefs::search

#endif  // METARING_FUSEFS_SEARCH_REMOTE_SEARCH_H_
