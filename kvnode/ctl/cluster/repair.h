// SPDX-License-Identifier: Apache-2.0
//
// The commands `kvctl cluster verify`, `resolve` and `compact`. Each asks the nodes one by one.
#ifndef METARING_KVNODE_CTL_CLUSTER_REPAIR_H_
#define METARING_KVNODE_CTL_CLUSTER_REPAIR_H_

#include <CLI/App.hpp>

#include "kvnode/ctl/command.h"

namespace metaring::ctl {

// `group` is the command "cluster".
Command DeclareVerify(CLI::App& group);
Command DeclareResolve(CLI::App& group);
Command DeclareCompact(CLI::App& group);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_CLUSTER_REPAIR_H_
