// SPDX-License-Identifier: Apache-2.0
//
// What one node finds wrong with its cluster, by what it knows anyway: the words of `kvctl doctor`,
// which asks every node; and the sentence on top of the status page. Values in, values out.
#ifndef METARING_KVNODE_SERVER_STATUS_STATUS_FINDINGS_H_
#define METARING_KVNODE_SERVER_STATUS_STATUS_FINDINGS_H_

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "kvnode/client/cluster_info.h"
#include "kvnode/findings/finding.h"
#include "kvnode/server/member/cluster_sight.h"

namespace metaring::server {

// Of /metrics, by name, without what has fractions (Families::Scalars).
using Numbers = std::map<std::string, int64_t>;
int64_t NumberOf(const Numbers& numbers, const std::string& name);  // 0: there is none

size_t CountWith(const std::vector<findings::Finding>& findings, findings::Severity severity);

// The problems first. `health` and `numbers` are the node's own.
std::vector<findings::Finding> FindingsOf(const ClusterSight& sight, const MemberReport& report,
                                          const client::HealthReport& health,
                                          const Numbers& numbers);
std::string SentenceOf(const ClusterSight& sight, const MemberReport& report,
                       const std::vector<findings::Finding>& findings);

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_STATUS_STATUS_FINDINGS_H_
