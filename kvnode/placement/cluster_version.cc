// SPDX-License-Identifier: Apache-2.0
#include "kvnode/placement/cluster_version.h"

#include <fmt/format.h>

#include "kvnode/placement/cluster_map.h"

namespace metaring::placement {

Status RequireClusterVersion(const ClusterMap& map, uint32_t needed, std::string_view feature) {
  if (map.version >= needed) return {};
  return Fail(ErrorCode::kUnsupported,
              fmt::format("{} needs cluster version {}, but the cluster is at version {}; upgrade "
                          "kvnode on every node, then run `kvctl cluster upgrade`",
                          feature, needed, map.version));
}

Status CheckNodeVersion(const ClusterMap& map, uint32_t version_max, std::string_view node) {
  if (version_max >= map.version) return {};
  return Fail(ErrorCode::kFormatMismatch,
              fmt::format("{} supports cluster versions up to {}, but the cluster is at version "
                          "{}; upgrade kvnode on that node",
                          node, version_max, map.version));
}

}  // namespace metaring::placement
