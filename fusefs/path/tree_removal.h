// SPDX-License-Identifier: Apache-2.0
//
// RemoveTrees removes files, and directories with everything below them. It goes by inode numbers,
// so it follows no symbolic link and has no limit on depth. Each entry costs a commit, so the files
// of a directory are removed on several threads.
#ifndef METARING_FUSEFS_PATH_TREE_REMOVAL_H_
#define METARING_FUSEFS_PATH_TREE_REMOVAL_H_

#include <functional>
#include <span>
#include <string>

#include "fusefs/path/files.h"

namespace metaring::fusefs {

// Paths begin with the name of a top. The functions are optional and run on the calling thread.
struct RemovalOptions {
  bool dry_run = false;
  // The object stays, with everything below it and the directories above it.
  std::function<Result<bool>(const std::string& path, const Inode& inode)> keeps = {};
  // An error stops the removal.
  std::function<Status(const std::string& path, const Inode& inode)> on_removed = {};
  // Another client has replaced the file or filled the directory. Without it, the removal fails.
  std::function<void(const std::string& path, const Error& error)> on_conflict = {};
  // Sees each file as it is at its removal, and can refuse that with kConflict. Runs on any thread.
  EntryCheck check = {};
};

// `tops` are entries of `parent`, with attributes. Entries that vanish meanwhile are no error.
Status RemoveTrees(Files& files, Ino parent, std::span<const DirectoryEntry> tops,
                   const RemovalOptions& options);

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_PATH_TREE_REMOVAL_H_
