// SPDX-License-Identifier: Apache-2.0
#include "kvnode/findings/keyspace_findings.h"

#include <fmt/format.h>

#include <algorithm>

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

std::vector<Finding> HistoryFindings(const std::vector<client::KeyspaceInfo>& keyspaces,
                                     const std::vector<Finding>& others) {
  std::vector<Finding> findings;
  if (std::ranges::find(others, "space", &Finding::check) == others.end()) return findings;
  for (const client::KeyspaceInfo& keyspace : keyspaces) {
    const HistoryPolicy& history = keyspace.options.history;
    if (!history.IsOn()) continue;
    findings.push_back(
        {Severity::kWarning, "history",
         fmt::format("keyspace \"{}\" keeps history, so its deleted and expired keys take space {}",
                     keyspace.name,
                     history.keep_for_ms == 0 ? "for ever" : "until their age limit"),
         "to free it, lower the age limit; this drops all older versions for good",
         fmt::format("kvctl keyspace alter {} --keep-for 1s", keyspace.name)});
  }
  return findings;
}

}  // namespace metaring::findings
