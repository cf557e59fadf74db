// SPDX-License-Identifier: Apache-2.0
//
// `kvctl cluster recover`: the command line, the report of what may be lost, and the confirmation.
#ifndef METARING_KVNODE_CTL_CLUSTER_RECOVER_H_
#define METARING_KVNODE_CTL_CLUSTER_RECOVER_H_

#include "kvnode/ctl/command.h"

namespace metaring::ctl {

Command DeclareRecover(CLI::App& group);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_CLUSTER_RECOVER_H_
