// SPDX-License-Identifier: Apache-2.0
#include "kvnode/placement/keyspace_history.h"

#include <fmt/format.h>

#include <algorithm>

#include "kvnode/base/bytes.h"
#include "kvnode/placement/cluster_map.h"
#include "kvnode/placement/cluster_version.h"

namespace metaring::placement {

KeyspaceOptions WithFirstHistoryEpoch(KeyspaceOptions options) {
  options.history.epoch = 0;
  if (options.history.IsOn()) options.history.epoch = options.filled_from == 0 ? 1 : 2;
  return options;
}

Result<bool> ChangeHistory(KeyspaceOptions& options, const HistoryChange& change) {
  KeyspaceOptions altered = options;
  HistoryPolicy& history = altered.history;
  history.keep_versions = change.keep_versions.value_or(history.keep_versions);
  history.keep_for_ms = change.keep_for_ms.value_or(history.IsOn() ? history.keep_for_ms : 0);
  RETURN_IF_ERROR(ValidateKeyspaceProperties(altered));
  if (history == options.history) return false;
  history.epoch = std::max<uint32_t>(history.epoch, 1) + 1;
  options = altered;
  return true;
}

Result<bool> AlterHistory(ClusterMap& map, const std::string& name, const HistoryChange& change) {
  RETURN_IF_ERROR(RequireClusterVersion(map, kClusterVersion2, "keeping history"));
  for (KeyspaceInfo& keyspace : map.keyspaces) {
    if (keyspace.name == name) return ChangeHistory(keyspace.options, change);
  }
  return Fail(ErrorCode::kNotFound, fmt::format("keyspace \"{}\" does not exist", Escaped(name)));
}

}  // namespace metaring::placement
