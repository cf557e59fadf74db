// SPDX-License-Identifier: Apache-2.0
#include "fusefs/path/tree_removal.h"

#include <algorithm>
#include <atomic>
#include <deque>
#include <future>
#include <utility>
#include <vector>

namespace metaring::fusefs {
namespace {

constexpr size_t kRemovalThreads = 16;
constexpr size_t kRemovalsQueuedMax = 256;

// One caller.
class TreeRemoval {
 public:
  TreeRemoval(Files& files, const RemovalOptions& options) : files_(files), options_(options) {}

  Status Run(Ino parent, std::span<const DirectoryEntry> tops) {
    for (const DirectoryEntry& top : tops) {
      if (top.node) RETURN_IF_ERROR(Visit({parent, top.name, top.name, top.node->inode}));
      while (!levels_.empty()) RETURN_IF_ERROR(Step());
    }
    RETURN_IF_ERROR(RemoveQueued());
    if (removed_ > 0) files_.CleanUp();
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

  Status Report(const Object& object, Status removed) {
    if (removed) {
      if (++removed_ % kRemovalsQueuedMax == 0) files_.CleanUp();
      return options_.on_removed ? options_.on_removed(object.path, object.inode) : Status();
    }
    const ErrorCode code = removed.error().code;
    if (code == ErrorCode::kNotFound) return {};
    if (options_.on_conflict && (code == ErrorCode::kNotEmpty || code == ErrorCode::kConflict)) {
      options_.on_conflict(object.path, removed.error());
      KeepAbove();
      return {};
    }
    removed.error().message.insert(0, Escaped(object.path, kPathBytesMax) + ": ");
    return removed;
  }

  Status Remove(const Object& object) {
    if (options_.dry_run) return Report(object, {});
    return Report(object,
                  files_.RemoveEntry(object.parent, object.name, object.inode, options_.check));
  }

  // The results of a prefix of the queue. A failure ends it, so an outage is waited for only once.
  std::vector<Status> RemoveInParallel() {
    std::vector<Status> results(queue_.size());
    std::atomic<size_t> next = 0;
    std::atomic<bool> has_failed = false;
    const auto work = [&] {
      while (!has_failed) {
        const size_t i = next++;
        if (i >= queue_.size()) return;
        results[i] =
            files_.RemoveEntry(queue_[i].parent, queue_[i].name, queue_[i].inode, options_.check);
        if (!results[i]) has_failed = true;
      }
    };
    std::vector<std::future<void>> threads(std::min(kRemovalThreads, queue_.size()) - 1);
    for (std::future<void>& thread : threads) thread = std::async(std::launch::async, work);
    work();
    for (std::future<void>& thread : threads) thread.get();
    results.resize(std::min(next.load(), results.size()));
    return results;
  }

  // Every removal is reported, also after an error.
  Status RemoveQueued() {
    Status first;
    while (first && !queue_.empty()) {
      for (Status& removed : RemoveInParallel()) {
        Status reported = Report(queue_.front(), std::move(removed));
        if (first) first = std::move(reported);
        queue_.pop_front();
      }
    }
    return first;
  }

  // The directory may have been moved out of the tree since it was listed.
  Status Enter(Object directory) {
    RETURN_IF_ERROR(RemoveQueued());
    const Result<Node> now = files_.StatEntry(directory.parent, directory.name);
    if (!now) return Report(directory, Fail(now.error()));
    if (now->inode.ino != directory.inode.ino) {
      return Report(directory,
                    Fail(ErrorCode::kConflict, "another client has replaced the directory"));
    }
    levels_.push_back({std::move(directory)});
    return {};
  }

  Status Visit(Object object) {
    if (options_.keeps) {
      ASSIGN_OR_RETURN(const bool stays, options_.keeps(object.path, object.inode));
      if (stays) {
        KeepAbove();
        return {};
      }
    }
    if (object.inode.IsDirectory()) return Enter(std::move(object));
    // Removals of one file's names would conflict with each other.
    if (options_.dry_run || object.inode.nlink > 1) return Remove(object);
    queue_.push_back(std::move(object));
    return queue_.size() < kRemovalsQueuedMax ? Status() : RemoveQueued();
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
    RETURN_IF_ERROR(RemoveQueued());
    const Level emptied = std::move(level);
    levels_.pop_back();
    if (!emptied.stays) return Remove(emptied.directory);
    KeepAbove();
    return {};
  }

  Files& files_;
  const RemovalOptions& options_;
  std::vector<Level> levels_;
  std::deque<Object> queue_;  // files of the deepest level
  size_t removed_ = 0;
};

}  // namespace

Status RemoveTrees(Files& files, Ino parent, std::span<const DirectoryEntry> tops,
                   const RemovalOptions& options) {
  return TreeRemoval(files, options).Run(parent, tops);
}

}  // namespace metaring::fusefs
