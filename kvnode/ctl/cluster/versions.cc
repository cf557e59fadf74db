// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/cluster/versions.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <map>
#include <utility>

#include "kvnode/base/bytes.h"

namespace metaring::ctl {
namespace {

// "nodes 1-3, 7", of ascending ids.
std::string NodeRanges(const std::vector<uint64_t>& ids) {
  std::string text = ids.size() == 1 ? "node " : "nodes ";
  for (size_t first = 0; first < ids.size();) {
    size_t last = first;
    while (last + 1 < ids.size() && ids[last + 1] == ids[last] + 1) ++last;
    text += fmt::format("{}{}", first == 0 ? "" : ", ", ids[first]);
    if (last > first) text += fmt::format("-{}", ids[last]);
    first = last + 1;
  }
  return text;
}

}  // namespace

std::string VersionLines(const client::ClusterMap& map,
                         const std::vector<findings::NodeFacts>& nodes) {
  std::map<std::pair<uint32_t, std::string>, std::vector<uint64_t>> releases;
  uint32_t supported_by_all = nodes.empty() ? 0 : placement::kClusterVersionMax;
  for (const findings::NodeFacts& facts : nodes) {
    const uint32_t version_max = facts.status ? facts.status->cluster_version_max : 0;
    supported_by_all = std::min(supported_by_all, version_max);
    if (facts.status) releases[{version_max, facts.software}].push_back(facts.node.id.value());
  }
  std::string text = fmt::format("version    cluster version {}", map.version);
  if (supported_by_all > map.version) {
    text += fmt::format("; `kvctl cluster upgrade` raises it to {}", supported_by_all);
  }
  text += "\n";
  for (const auto& [release, ids] : releases) {
    text += fmt::format("version    {}, supports cluster version {}: {}\n", Escaped(release.second),
                        release.first, NodeRanges(ids));
  }
  return text;
}

}  // namespace metaring::ctl
