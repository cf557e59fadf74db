// SPDX-License-Identifier: Apache-2.0
//
// Mounting a directory of a volume instead of its root. The path is resolved once; the mount then
// follows the directory through renames, as a bind mount does.
#ifndef METARING_FUSEFS_MOUNT_SUBDIRECTORY_H_
#define METARING_FUSEFS_MOUNT_SUBDIRECTORY_H_

#include <string>

#include "fusefs/mount/filesystem/filesystem.h"
#include "fusefs/mount/options.h"
#include "fusefs/mount/source.h"

namespace metaring::fusefs::mount {

// Puts the directory that SOURCE names into the options. kInvalidArgument if both name one.
Status ChooseSubdirectory(const Source& source, MountOptions& options);

// Makes the directory at `path` the root of the mount; before the first request. An empty path is
// the volume's root.
Status MountSubdirectory(Filesystem& filesystem, const std::string& path);

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_SUBDIRECTORY_H_
