// SPDX-License-Identifier: Apache-2.0
//
// ImportTree copies a local directory tree into a volume, or brings an earlier copy up to date.
//
// The calling thread lists the tree, and imports and prunes its directories. Worker threads import
// the other entries in batches, each after the batch that holds its directories. A worker first
// asks which files differ in size or mtime and reads only those. Hard links come after their first
// names. Memory is constant, except for one path per hard-linked file whose names are not all seen
// yet.
#ifndef METARING_FUSEFS_PATH_TREE_IMPORT_H_
#define METARING_FUSEFS_PATH_TREE_IMPORT_H_

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "fusefs/path/files.h"

namespace metaring::fusefs {

struct ImportCounts {
  uint64_t created = 0;
  uint64_t updated = 0;
  uint64_t unchanged = 0;
  uint64_t errors = 0;  // calls of on_error
  uint64_t bytes = 0;   // of content that was sent
  uint64_t deleted = 0;
};

enum class ImportChange : uint8_t { kCreate, kUpdate, kDelete };

// The functions are optional and are called on the calling thread.
struct TreeImportOptions {
  bool metadata_only = false;
  // An entry, or an xattr of it, was not imported. The import goes on.
  std::function<void(const std::string& local_path, const Error& error)> on_error = {};
  // Called after each batch and while waiting. False stops the import with kCancelled.
  std::function<bool(const ImportCounts& counts)> on_progress = {};
  // These three are rsync's --delete, --exclude and --dry-run.
  bool deletes = false;
  std::vector<std::string> excludes = {};
  bool dry_run = false;
  // With the path in the volume.
  std::function<void(ImportChange change, const std::string& path)> on_change = {};
};

// Makes `path`, which is created if it is missing, a copy of `local_directory`. It fails if the
// volume is full or cannot be reached. What was imported by then is complete and stays.
Result<ImportCounts> ImportTree(Files& files, const std::string& local_directory,
                                const std::string& path, const TreeImportOptions& options);

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_PATH_TREE_IMPORT_H_
