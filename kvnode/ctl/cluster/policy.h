// SPDX-License-Identifier: Apache-2.0
//
// `kvctl cluster set` and `kvctl cluster maintenance`: the settings for healing and data movement.
#ifndef METARING_KVNODE_CTL_CLUSTER_POLICY_H_
#define METARING_KVNODE_CTL_CLUSTER_POLICY_H_

#include <nlohmann/json_fwd.hpp>
#include <vector>

#include "kvnode/ctl/command.h"
#include "kvnode/placement/cluster_map.h"

namespace metaring::ctl {

// `group` is the command `cluster`.
std::vector<Command> AddPolicyCommands(CLI::App& group);

nlohmann::json PolicyJson(const placement::ClusterPolicy& policy);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_CLUSTER_POLICY_H_
