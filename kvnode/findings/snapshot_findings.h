// SPDX-License-Identifier: Apache-2.0
//
// Findings about snapshots: the space that they hold, failing schedules and lost slots.
#ifndef METARING_KVNODE_FINDINGS_SNAPSHOT_FINDINGS_H_
#define METARING_KVNODE_FINDINGS_SNAPSHOT_FINDINGS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "kvnode/client/keyspace_info.h"
#include "kvnode/findings/finding.h"
#include "kvnode/findings/node_facts.h"

namespace metaring::findings {

// Snapshots that hold this much of an average node's capacity get a warning.
inline constexpr int kSnapshotWarningPercent = 25;

// Of one keyspace. The texts are safe to print.
struct SnapshotFacts {
  client::KeyspaceInfo keyspace;
  bool checked = false;  // false: a request failed or was not sent, so facts are missing
  size_t count = 0;
  std::string schedule_failure;
  std::optional<uint64_t> bytes_held;   // in one replica
  std::vector<std::string> incomplete;  // the snapshots that have lost slots
};

// `others` tell whether space is short, and whether an outage explains unchecked keyspaces.
// Each check names at most five keyspaces.
std::vector<Finding> SnapshotFindings(std::vector<SnapshotFacts> keyspaces,
                                      const std::vector<NodeFacts>& nodes,
                                      const std::vector<Finding>& others);

}  // namespace metaring::findings

#endif  // METARING_KVNODE_FINDINGS_SNAPSHOT_FINDINGS_H_
