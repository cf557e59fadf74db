// SPDX-License-Identifier: Apache-2.0
//
// What `kvctl status` makes of what the nodes of a cluster have said: values in, text and JSON out.
#ifndef METARING_KVNODE_CTL_CLUSTER_STATUS_REPORT_H_
#define METARING_KVNODE_CTL_CLUSTER_STATUS_REPORT_H_

#include <nlohmann/json_fwd.hpp>
#include <string>
#include <utility>
#include <vector>

#include "kvnode/client/cluster_info.h"
#include "kvnode/findings/cluster_findings.h"
#include "kvnode/findings/eventual_health_findings.h"
#include "kvnode/findings/leader_findings.h"
#include "kvnode/findings/node_facts.h"

namespace metaring::ctl {

using findings::Finding;
using findings::NodeFacts;
using findings::Severity;

// One caller.
class StatusReport {
 public:
  // `nodes` are those of the map, by id.
  StatusReport(client::ClusterMap map, std::vector<NodeFacts> nodes)
      : map_(std::move(map)),
        nodes_(std::move(nodes)),
        seen_(SeenOf(nodes_)),
        findings_(ClusterFindings(nodes_)) {
    if (auto leader = LeaderFinding(map_, nodes_)) findings_.push_back(*std::move(leader));
    AddEventualHealth(map_, nodes_, findings_);
  }

  // What is not well, a sentence each: a node that does not answer, or that others do not hear,
  // slots without all of their replicas, damage, a node that does not take writes, a map that
  // nobody leads.
  std::vector<std::string> Problems() const { return TextsWith(Severity::kProblem); }
  // What is well and should be looked at: certificates that expire, clocks that differ.
  std::vector<std::string> Warnings() const { return TextsWith(Severity::kWarning); }

  // Without `shows_all`, a large cluster gets its problems first, a row for each rack, and rows
  // only for the nodes that need attention.
  std::string Table(bool shows_all = true) const;
  nlohmann::json ToJson() const;  // an object

 private:
  std::string Row(const NodeFacts& facts) const;
  std::string Overview() const;
  uint64_t Moving() const;
  std::string MovementLines() const;
  nlohmann::json NodeJson(const NodeFacts& facts) const;
  std::vector<std::string> TextsWith(Severity severity) const;
  findings::SeenBy SeenAs(const NodeFacts& facts) const;

  const client::ClusterMap map_;
  const std::vector<NodeFacts> nodes_;
  const std::map<NodeId, findings::SeenBy> seen_;
  std::vector<Finding> findings_;
};

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_CLUSTER_STATUS_REPORT_H_
