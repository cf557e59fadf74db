// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/member/saved_replica.h"

#include <fmt/format.h>

#include "kvnode/base/disk.h"
#include "kvnode/base/logging.h"
#include "kvnode/server/member/damaged_store.h"
#include "kvnode/strong/integrity/stored_copies.h"

namespace metaring::server {

Result<std::string> SaveReplica(const store::Store& store, const std::string& directory,
                                GroupId group) {
  const std::string aside = SetAsidePath(directory);
  ASSIGN_OR_RETURN(const auto disk, OpenPosixDisk(aside));
  const std::string name =
      NewSetAsideName(aside, fmt::format("group-{:#x}-", group.value()), ".tsv");
  const std::string unfinished = name + ".new";
  ASSIGN_OR_RETURN(const auto view, store.NewView());
  ASSIGN_OR_RETURN(const auto file, disk->Create(unfinished));
  const Result<uint64_t> records = strong::ExportReplica(*view, group, *file);
  if (!records || *records == 0) {
    (void)disk->Remove(unfinished);
    RETURN_IF_ERROR(records);
    return std::string();
  }
  RETURN_IF_ERROR(disk->Rename(unfinished, name));
  RETURN_IF_ERROR(disk->SyncDirectory());
  ASSIGN_OR_RETURN(const auto parent, OpenPosixDisk(directory));
  RETURN_IF_ERROR(parent->SyncDirectory());
  LogInfo("repair", "saved {} records of group {:#x} in {}/{}", *records, group.value(), aside,
          name);
  return fmt::format("{}/{}", aside, name);
}

}  // namespace metaring::server
