// SPDX-License-Identifier: Apache-2.0
//
// `kvctl keyspace alter`: changes the replication factor of a keyspace, and can wait for the
// replicas.
#ifndef METARING_KVNODE_CTL_DATA_KEYSPACE_ALTER_H_
#define METARING_KVNODE_CTL_DATA_KEYSPACE_ALTER_H_

#include "kvnode/ctl/command.h"

namespace metaring::ctl {

Command DeclareKeyspaceAlter(CLI::App& group);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_DATA_KEYSPACE_ALTER_H_
