// SPDX-License-Identifier: Apache-2.0
//
// Findings about keyspaces: an unfinished restore or copy, and history that takes needed space.
#ifndef METARING_KVNODE_FINDINGS_KEYSPACE_FINDINGS_H_
#define METARING_KVNODE_FINDINGS_KEYSPACE_FINDINGS_H_

#include <vector>

#include "kvnode/client/keyspace_info.h"
#include "kvnode/findings/finding.h"

namespace metaring::findings {

std::vector<Finding> KeyspaceFindings(const std::vector<client::KeyspaceInfo>& keyspaces);
// If one of `others` is about space, names the keyspaces in which deleting keys frees none.
std::vector<Finding> HistoryFindings(const std::vector<client::KeyspaceInfo>& keyspaces,
                                     const std::vector<Finding>& others);

}  // namespace metaring::findings

#endif  // METARING_KVNODE_FINDINGS_KEYSPACE_FINDINGS_H_
