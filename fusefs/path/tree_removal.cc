// SPDX-License-Identifier: Apache-2.0
#include "fusefs/path/tree_removal.h"

#include <utility>
#include <vector>

namespace metaring::fusefs {
namespace {

// One caller.
class TreeRemoval {
 public:
  TreeRemoval(Files& files, const RemovalOptions& options) : files_(files), options_(options) {}

  Status Run(Ino parent, const std::string& name, const Inode& inode) {
    RETURN_IF_ERROR(Visit({parent, name, name, inode}));
    while (!levels_.empty()) RETURN_IF_ERROR(Step());
    return {};
  }

 private:
  struct Object {
    Ino parent;
    std::string name;
    std::string path;
    Inode inode;
  };
  // A directory that is being emptied.
  struct Level {
    Object directory;
    ReadDirReply page = {};
    size_t next = 0;  // in `page`
    bool stays = false;
  };

  void KeepAbove() {
    if (!levels_.empty()) levels_.back().stays = true;
  }

  Status Remove(const Object& object) {
    Status removed;
    if (!options_.dry_run) removed = files_.RemoveEntry(object.parent, object.name, object.inode);
    if (removed) return options_.on_removed ? options_.on_removed(object.path) : Status();
    if (removed.error().code == ErrorCode::kNotFound) return {};
    removed.error().message.insert(0, Escaped(object.path, kPathBytesMax) + ": ");
    return removed;
  }

  Status Visit(Object object) {
    if (options_.keeps && options_.keeps(object.path, object.inode)) {
      KeepAbove();
      return {};
    }
    if (!object.inode.IsDirectory()) return Remove(object);
    levels_.push_back({std::move(object)});
    return {};
  }

  Status ReadPage(Level& level) {
    const Cookie after = level.page.entries.empty() ? 0 : level.page.entries.back().cookie;
    Result<ReadDirReply> page = files_.ListEntries(level.directory.inode.ino, after, true);
    if (!page && page.error().code != ErrorCode::kNotFound) return Fail(page.error());
    level.page = page ? *std::move(page) : ReadDirReply();
    level.page.end = level.page.end || level.page.entries.empty();
    level.next = 0;
    return {};
  }

  Status Step() {
    Level& level = levels_.back();
    if (level.next < level.page.entries.size()) {
      const DirectoryEntry& entry = level.page.entries[level.next++];
      if (!entry.node) return {};
      return Visit({level.directory.inode.ino, entry.name, level.directory.path + "/" + entry.name,
                    entry.node->inode});
    }
    if (!level.page.end) return ReadPage(level);
    const Level emptied = std::move(level);
    levels_.pop_back();
    if (!emptied.stays) return Remove(emptied.directory);
    KeepAbove();
    return {};
  }

  Files& files_;
  const RemovalOptions& options_;
  std::vector<Level> levels_;
};

}  // namespace

Status RemoveTree(Files& files, Ino parent, const std::string& name, const Inode& inode,
                  const RemovalOptions& options) {
  return TreeRemoval(files, options).Run(parent, name, inode);
}

}  // namespace metaring::fusefs
