// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/subdirectory.h"

#include <fmt/format.h>

namespace metaring::fusefs::mount {

Status ChooseSubdirectory(const Source& source, MountOptions& options) {
  if (source.subdirectory.empty()) return {};
  if (!options.subdirectory.empty()) {
    return Fail(ErrorCode::kInvalidArgument,
                "both SOURCE and option subdir name a directory; use only one of them");
  }
  options.subdirectory = source.subdirectory;
  return {};
}

Status MountSubdirectory(Filesystem& filesystem, const std::string& path) {
  if (path.empty()) return {};
  Result<Node> root = Walk(filesystem.context, path, Follow::kAll);
  if (root && !root->inode.IsDirectory()) root = Fail(ErrorCode::kNotDirectory, "not a directory");
  if (!root) {
    const bool is_missing = root.error().code == ErrorCode::kNotFound;
    return Fail(
        root.error().code,
        fmt::format("cannot mount directory '{}' of the volume: {}{}", Escaped(path, kPathBytesMax),
                    root.error().message, is_missing ? "; create it with `kvctl fs mkdir`" : ""));
  }
  // A reference that the kernel never gives back.
  filesystem.inodes.Remember(root->ref());
  filesystem.kernel_io.root = RootMapping(root->inode.ino);
  return {};
}

}  // namespace metaring::fusefs::mount
