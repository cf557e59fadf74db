// SPDX-License-Identifier: Apache-2.0
//
// kvctl snapshot diff and restore.
#ifndef METARING_KVNODE_CTL_BACKUP_SNAPSHOT_FILES_H_
#define METARING_KVNODE_CTL_BACKUP_SNAPSHOT_FILES_H_

#include "kvnode/ctl/command.h"

namespace metaring::ctl {

Command AddSnapshotDiff(CLI::App& group);
Command AddSnapshotRestore(CLI::App& group);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_BACKUP_SNAPSHOT_FILES_H_
