// SPDX-License-Identifier: Apache-2.0
//
// Incremental backups. An increment is found by comparing the keys and versions of two snapshots,
// slot by slot. Only the values that differ are sent.
#ifndef METARING_KVNODE_CTL_BACKUP_INCREMENT_H_
#define METARING_KVNODE_CTL_BACKUP_INCREMENT_H_

#include <memory>
#include <string>
#include <vector>

#include "kvnode/ctl/backup/backup_file.h"
#include "kvnode/ctl/instant.h"

namespace metaring::ctl {

// Its Export gives the puts and deletes that turn `since` into `until`, two snapshots of one
// keyspace. kUnsupported if the keyspace has history.
Result<std::unique_ptr<Instant>> IncrementBetween(std::unique_ptr<Instant> since,
                                                  std::unique_ptr<Instant> until);

struct BackupLink {
  std::string file;
  BackupHead head;
};
// kInvalidArgument unless the first is a full backup and each other one follows the one before.
Status CheckChain(const std::vector<BackupLink>& chain);
// As MarkOf, which it equals for a chain of one.
uint64_t MarkOfChain(const std::vector<BackupLink>& chain);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_BACKUP_INCREMENT_H_
