// SPDX-License-Identifier: Apache-2.0
//
// `kvctl cluster upgrade`: raises the cluster version once every node supports it.
#ifndef METARING_KVNODE_CTL_CLUSTER_UPGRADE_H_
#define METARING_KVNODE_CTL_CLUSTER_UPGRADE_H_

#include "kvnode/ctl/command.h"

namespace metaring::ctl {

// `group` is `kvctl cluster`.
Command DeclareUpgrade(CLI::App& group);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_CLUSTER_UPGRADE_H_
