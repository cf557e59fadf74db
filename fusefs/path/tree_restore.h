// SPDX-License-Identifier: Apache-2.0
//
// RestoreTree brings back a file or tree from a snapshot while the volume is in use.
//
// It first finds what is missing or differs. It copies all that into a private directory, and then
// renames each part into place. So programs never see half a file or half a restored directory, and
// a failed copy replaces nothing. It goes by inode numbers and follows no symbolic link below the
// target.
#ifndef METARING_FUSEFS_PATH_TREE_RESTORE_H_
#define METARING_FUSEFS_PATH_TREE_RESTORE_H_

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "fusefs/path/files.h"

namespace metaring::fusefs {

struct RestoreRequest {
  std::string path;    // in the snapshot
  std::string target;  // in the volume; its parent must exist
  // Replace files that differ, and reset the attributes of existing directories. A directory is
  // never replaced, and what the snapshot lacks is never removed.
  bool overwrites = false;
  // Restore the rest even if something that differs must be kept. An old journal beside a newer
  // database can destroy it, so by default nothing is restored then.
  bool keeps_existing = false;
  // Called between steps. Its error ends the restore.
  std::function<Status()> check = [] { return Status(); };
};

struct Restored {
  uint64_t objects = 0;
  uint64_t bytes = 0;
  uint64_t unchanged = 0;
  uint64_t replaced = 0;
  std::vector<std::string> kept = {};     // paths at which the volume has something else
  std::vector<std::string> damaged = {};  // files that could not be read, and were skipped
};

Result<Restored> RestoreTree(Files& snapshot, Files& volume, const RestoreRequest& request);

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_PATH_TREE_RESTORE_H_
