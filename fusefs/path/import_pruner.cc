// SPDX-License-Identifier: Apache-2.0
#include "fusefs/path/import_pruner.h"

#include <fcntl.h>

#include <algorithm>
#include <cerrno>
#include <future>

#include "fusefs/path/tree_removal.h"

namespace metaring::fusefs {
namespace {

// Most directories fit in one page, and listing them one by one would wait for a round trip each.
constexpr size_t kListingThreads = 8;
constexpr size_t kPagesHeldMax = 64;

Status CheckHasNoContent(const Inode& inode, ErrorCode code) {
  if (!inode.IsRegular() || inode.content_absent || inode.size == 0) return {};
  return Fail(code,
              "not deleted: the volume may have the only copy of its content; remove it yourself, "
              "or import with content");
}

}  // namespace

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

Result<bool> ImportPruner::Keeps(const std::string& path, const Inode& inode) {
  if (parts_.excludes.Excludes(path, inode.IsDirectory())) return true;
  const Status is_empty = CheckHasNoContent(inode, ErrorCode::kExists);
  if (parts_.options.metadata_only && !is_empty) {
    parts_.sender.NoteError(path, is_empty.error());
    return true;
  }
  if (IsHardLinked(inode)) RETURN_IF_ERROR(parts_.await_earlier());
  return false;
}

Status ImportPruner::Delete(const std::string& prefix, Ino directory,
                            std::vector<DirectoryEntry> entries) {
  for (DirectoryEntry& entry : entries) {
    Result<Node> node = parts_.files.StatEntry(directory, entry.name);
    if (!node && node.error().code != ErrorCode::kNotFound) return Fail(node.error());
    if (node) entry.node = *std::move(node);
  }
  RemovalOptions removal{.dry_run = parts_.options.dry_run};
  removal.keeps = [&](const std::string& path, const Inode& inode) {
    return Keeps(prefix + path, inode);
  };
  removal.on_removed = [&](const std::string& path, const Inode& inode) {
    parts_.sender.NoteDeleted(prefix + path, inode);
    if (inode.IsDirectory() && path.find('/') == std::string::npos) {
      parts_.sender.NoteVacated(prefix + path);
    }
    return parts_.poll();
  };
  removal.on_conflict = [&](const std::string& path, const Error& error) {
    parts_.sender.NoteError(prefix + path, error);
  };
  if (parts_.options.metadata_only) {
    removal.check = [](Ino /*parent*/, const Node& file, bool /*changes_parent*/) {
      return CheckHasNoContent(file.inode, ErrorCode::kConflict);
    };
  }
  return RemoveTrees(parts_.files, directory, entries, removal);
}

Status ImportPruner::PruneOne(const Directory& directory, ReadDirReply page) {
  const std::string& path = directory.path;
  const Result<Descriptor> source = parts_.tree.Reopen(path, directory.id);
  if (!source) {
    if (source.error().code != ErrorCode::kNotFound) parts_.sender.NoteError(path, source.error());
    return {};
  }
  const std::string prefix = path.empty() ? "" : path + "/";
  for (;;) {
    std::vector<DirectoryEntry> extraneous;
    for (const DirectoryEntry& entry : page.entries) {
      const Result<bool> is_extraneous = IsExtraneous(source->get(), prefix + entry.name, entry);
      if (!is_extraneous) {
        parts_.sender.NoteError(path, is_extraneous.error());
        return {};
      }
      if (*is_extraneous) extraneous.push_back(entry);
    }
    RETURN_IF_ERROR(Delete(prefix, directory.ino, std::move(extraneous)));
    RETURN_IF_ERROR(parts_.poll());
    if (page.end || page.entries.empty()) return {};
    ASSIGN_OR_RETURN(page, parts_.sender.List(directory.ino, page.entries.back().cookie));
  }
}

Result<std::vector<ReadDirReply>> ImportPruner::FirstPages(std::span<const Directory> directories) {
  std::vector<ReadDirReply> pages(directories.size());
  const auto list_from = [&](size_t first) -> Status {
    for (size_t i = first; i < pages.size(); i += kListingThreads) {
      ASSIGN_OR_RETURN(pages[i], parts_.sender.List(directories[i].ino, 0));
    }
    return {};
  };
  std::vector<std::future<Status>> threads;
  for (size_t first = 0; first < std::min(kListingThreads, pages.size()); ++first) {
    threads.push_back(std::async(std::launch::async, list_from, first));
  }
  for (std::future<Status>& thread : threads) RETURN_IF_ERROR(thread.get());
  return pages;
}

Status ImportPruner::Prune(const ImportBatch& directories) {
  ASSIGN_OR_RETURN(const auto found, parts_.sender.Preview(directories.entries));
  std::vector<Directory> existing;
  for (size_t i = 0; i < found.size(); ++i) {
    const Ino ino = found[i].object.ino;
    if (ino == Ino{} || !directories.is_readable[i]) continue;
    existing.push_back({directories.entries[i].path, directories.ids[i], ino});
  }
  for (std::span<const Directory> rest = existing; !rest.empty();) {
    const auto some = rest.first(std::min(rest.size(), kPagesHeldMax));
    rest = rest.subspan(some.size());
    ASSIGN_OR_RETURN(std::vector<ReadDirReply> pages, FirstPages(some));
    for (size_t i = 0; i < some.size(); ++i) {
      RETURN_IF_ERROR(PruneOne(some[i], std::move(pages[i])));
    }
  }
  return {};
}

}  // namespace metaring::fusefs
