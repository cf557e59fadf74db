// SPDX-License-Identifier: Apache-2.0
#include "kvnode/findings/keyspace_findings.h"

#include <fmt/format.h>

namespace metaring::findings {

std::vector<Finding> KeyspaceFindings(const std::vector<client::KeyspaceInfo>& keyspaces) {
  std::vector<Finding> findings;
  for (const client::KeyspaceInfo& keyspace : keyspaces) {
    if (keyspace.options.filled_from == 0) continue;
    findings.push_back(
        {Severity::kWarning, "unfinished",
         fmt::format(
             "keyspace \"{}\" is incomplete: a restore or copy is still running or was interrupted",
             keyspace.name),
         "if it was interrupted, repeat the `kvctl restore` with --resume, or drop the keyspace",
         "kvctl keyspace drop " + keyspace.name});
  }
  return findings;
}

}  // namespace metaring::findings
