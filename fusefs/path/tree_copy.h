// SPDX-License-Identifier: Apache-2.0
//
// TreeCopy copies objects from a snapshot into directories of its volume that nobody else uses. The
// copies get new inode numbers, and keep owners, modes, times, xattrs, holes and hard links.
#ifndef METARING_FUSEFS_PATH_TREE_COPY_H_
#define METARING_FUSEFS_PATH_TREE_COPY_H_

#include <cstdint>
#include <functional>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "fusefs/ops/import.h"

namespace metaring::fusefs {

// One caller. The contexts outlive it.
class TreeCopy {
 public:
  // `check` is called between steps, and its error ends the copy.
  TreeCopy(const Context& from, const Context& to, std::function<Status()> check)
      : from_(from), to_(to), check_(std::move(check)) {}

  // Further names of `source` become links to `existing` instead of copies.
  void LinkTo(Ino source, const InodeRef& existing) { linked_[source] = existing; }
  // Copies `source` and everything below it. The copy is complete after Finish. False: it is a
  // damaged file, and `path` is now in damaged().
  Result<bool> Add(const Node& source, const Place& place, const std::string& path);
  Status Finish();
  // Gives an existing directory the attributes of `source`, and only its xattrs.
  Status CopyAttributes(const Node& source, Ino directory);

  uint64_t objects() const { return objects_; }
  uint64_t bytes() const { return bytes_; }
  const std::vector<std::string>& damaged() const { return damaged_; }

 private:
  struct Directory {
    Node source;
    Ino copy;
    std::string path;
  };

  Status AddOne(const Node& source, const Place& place, const std::string& path);
  Status CopyBlocks(const Node& source, const InodeRef& staged);
  Result<ImportEntry> EntryOf(const Node& source, const std::string& name) const;
  Result<InodeRef> ImportOne(Ino directory, const ImportEntry& entry) const;
  Result<InodeRef> CopyLarge(const Node& source, Ino directory, ImportEntry entry);
  Status Flush();

  const Context& from_;
  const Context& to_;
  const std::function<Status()> check_;
  std::unordered_map<Ino, InodeRef> linked_;  // by the inode in the snapshot
  std::vector<Directory> directories_;        // created, but still empty
  Ino batch_directory_;
  std::vector<ImportEntry> batch_;
  size_t batch_bytes_ = 0;
  std::vector<std::string> damaged_;
  uint64_t objects_ = 0;
  uint64_t bytes_ = 0;
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_PATH_TREE_COPY_H_
