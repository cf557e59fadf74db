// SPDX-License-Identifier: Apache-2.0
//
// Finds out whether the source of an import shows its destination through a mount.
//
// Mounts show the volume's inode numbers. A local directory is taken for the volume's directory of
// its number if both have the same ctime, to the nanosecond. A mount can cache an older ctime. So
// where the source could be destroyed, it is enough that the directory is on FUSE, and has the same
// name or is the mount's root.
#ifndef METARING_FUSEFS_PATH_IMPORT_OVERLAP_H_
#define METARING_FUSEFS_PATH_IMPORT_OVERLAP_H_

#include <string>

#include "fusefs/path/exclude_rules.h"
#include "fusefs/path/files.h"

namespace metaring::fusefs {

Result<bool> ShowsDirectory(Files& files, const std::string& local_path, Ino directory);

// kInvalidArgument if the source is the destination, or would be overwritten. If the import
// deletes, also if the source, or a mount in it, shows a directory below the destination: it would
// be deleted before it is copied.
Status CheckOverlap(Files& files, const std::string& local_directory, Ino destination,
                    const ExcludeRules& excludes, bool deletes);

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_PATH_IMPORT_OVERLAP_H_
