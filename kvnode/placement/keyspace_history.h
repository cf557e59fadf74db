// SPDX-License-Identifier: Apache-2.0
//
// How the history settings of a keyspace start and change, in a cluster and in an embedded store.
#ifndef METARING_KVNODE_PLACEMENT_KEYSPACE_HISTORY_H_
#define METARING_KVNODE_PLACEMENT_KEYSPACE_HISTORY_H_

#include <cstdint>
#include <optional>
#include <string>

#include "kvnode/base/result.h"
#include "kvnode/placement/keyspace.h"

namespace metaring::placement {

struct ClusterMap;

// Absent fields keep their value. Turning history off also removes the age limit.
struct HistoryChange {
  std::optional<uint32_t> keep_versions = std::nullopt;
  std::optional<int64_t> keep_for_ms = std::nullopt;

  bool empty() const { return !keep_versions && !keep_for_ms; }
};

// The options of a new keyspace, with its first HistoryPolicy::epoch.
KeyspaceOptions WithFirstHistoryEpoch(KeyspaceOptions options);

// Returns whether anything changed. On kInvalidArgument nothing has.
Result<bool> ChangeHistory(KeyspaceOptions& options, const HistoryChange& change);
// The same for a keyspace of the map. Further errors: kNotFound, kUnsupported.
Result<bool> AlterHistory(ClusterMap& map, const std::string& name, const HistoryChange& change);

}  // namespace metaring::placement

#endif  // METARING_KVNODE_PLACEMENT_KEYSPACE_HISTORY_H_
