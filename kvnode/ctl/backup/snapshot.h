// SPDX-License-Identifier: Apache-2.0
//
// kvctl snapshot create, delete, list and schedule. The others are in snapshot_files.h.
#ifndef METARING_KVNODE_CTL_BACKUP_SNAPSHOT_H_
#define METARING_KVNODE_CTL_BACKUP_SNAPSHOT_H_

#include <string>
#include <vector>

#include "kvnode/client/remote/remote_snapshots.h"
#include "kvnode/ctl/command.h"
#include "kvnode/ctl/store_access.h"

namespace metaring::ctl {

std::vector<Command> AddSnapshotCommands(CLI::App& root);

// kUnsupported for an embedded store.
Result<client::RemoteSnapshots> SnapshotsIn(Store& store, const std::string& keyspace);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_BACKUP_SNAPSHOT_H_
