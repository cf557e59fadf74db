// SPDX-License-Identifier: Apache-2.0
#include "fusefs/path/import_pruner.h"

#include <fcntl.h>

#include <cerrno>

#include "fusefs/path/tree_removal.h"

namespace metaring::fusefs {

// A directory also has to go if the source has another type in its place.
Result<bool> ImportPruner::IsExtraneous(int source, const std::string& path,
                                        const DirectoryEntry& entry) const {
  struct stat status {};
  if (::fstatat(source, entry.name.c_str(), &status, AT_SYMLINK_NOFOLLOW) != 0) {
    if (errno == ENOENT) return true;
    return Fail(ErrnoError(errno, "nothing more is deleted here: cannot look up a name"));
  }
  const bool is_directory = S_ISDIR(status.st_mode);
  if (is_directory == S_ISDIR(entry.type)) return false;
  return !is_directory || parts_.excludes.Excludes(path, true);
}

Status ImportPruner::Delete(const std::string& prefix, Ino directory, const std::string& name) {
  RemovalOptions removal{.dry_run = parts_.options.dry_run};
  removal.keeps = [&](const std::string& path, const Inode& inode) {
    if (parts_.excludes.Excludes(prefix + path, inode.IsDirectory())) return true;
    const bool has_content = inode.IsRegular() && !inode.content_absent && inode.size > 0;
    if (!parts_.options.metadata_only || !has_content) return false;
    parts_.sender.NoteError(prefix + path,
                            {ErrorCode::kExists,
                             "not deleted: the volume may have the only copy of its content; "
                             "remove it yourself, or import with content"});
    return true;
  };
  removal.on_removed = [&](const std::string& path) {
    parts_.sender.NoteDeleted(prefix + path);
    return parts_.poll();
  };
  const Result<Node> node = parts_.files.StatEntry(directory, name);
  Status removed =
      node ? RemoveTree(parts_.files, directory, name, node->inode, removal) : Fail(node.error());
  if (removed || removed.error().code == ErrorCode::kNotFound) return {};
  const ErrorCode code = removed.error().code;
  if (code != ErrorCode::kNotEmpty && code != ErrorCode::kConflict) return removed;
  parts_.sender.NoteError(prefix + name, removed.error());  // another client writes there
  return {};
}

Status ImportPruner::Prune(const std::string& path, LocalId id, Ino directory) {
  const Result<Descriptor> source = parts_.tree.Reopen(path, id);
  if (!source) {
    if (source.error().code != ErrorCode::kNotFound) parts_.sender.NoteError(path, source.error());
    return {};
  }
  const std::string prefix = path.empty() ? "" : path + "/";
  for (Cookie after = 0;;) {
    ASSIGN_OR_RETURN(const ReadDirReply page, parts_.sender.List(directory, after));
    for (const DirectoryEntry& entry : page.entries) {
      const Result<bool> is_extraneous = IsExtraneous(source->get(), prefix + entry.name, entry);
      if (!is_extraneous) {
        parts_.sender.NoteError(path, is_extraneous.error());
        return {};
      }
      if (*is_extraneous) RETURN_IF_ERROR(Delete(prefix, directory, entry.name));
    }
    RETURN_IF_ERROR(parts_.poll());
    if (page.end || page.entries.empty()) return {};
    after = page.entries.back().cookie;
  }
}

}  // namespace metaring::fusefs
