// SPDX-License-Identifier: Apache-2.0
//
// RemoveTree removes a file, or a directory with everything below it. It goes by inode numbers, so
// it follows no symbolic link and has no limit on depth.
#ifndef METARING_FUSEFS_PATH_TREE_REMOVAL_H_
#define METARING_FUSEFS_PATH_TREE_REMOVAL_H_

#include <functional>
#include <string>

#include "fusefs/path/files.h"

namespace metaring::fusefs {

// Paths begin with the top's name. Both functions are optional.
struct RemovalOptions {
  bool dry_run = false;
  // The object stays, with everything below it and the directories above it.
  std::function<bool(const std::string& path, const Inode& inode)> keeps = {};
  // An error stops the removal.
  std::function<Status(const std::string& path)> on_removed = {};
};

// `inode` is what `name` means in `parent`. Entries that vanish meanwhile are no error.
Status RemoveTree(Files& files, Ino parent, const std::string& name, const Inode& inode,
                  const RemovalOptions& options);

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_PATH_TREE_REMOVAL_H_
