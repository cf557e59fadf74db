// SPDX-License-Identifier: Apache-2.0
#include "fusefs/path/tree_import.h"

#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <deque>
#include <optional>
#include <set>
#include <thread>
#include <utility>
#include <vector>

#include "fusefs/path/hard_links.h"
#include "fusefs/path/import_overlap.h"
#include "fusefs/path/import_pruner.h"
#include "fusefs/path/import_sender.h"
#include "fusefs/path/local_tree.h"
#include "kvnode/base/mutex.h"

namespace metaring::fusefs {
namespace {

constexpr size_t kImportWorkers = 8;
// The content of one batch. Small batches spread large files over the workers.
constexpr int64_t kImportBatchContentBytes = 4 << 20;
constexpr std::chrono::milliseconds kImportProgressEvery{100};

void Report(ImportSender& sender, const TreeImportOptions& options) {
  for (const auto& [local_path, error] : sender.TakeErrors()) {
    if (options.on_error) options.on_error(local_path, error);
  }
  for (const auto& [change, path] : sender.TakeChanges()) options.on_change(change, path);
}

// Sends batches on its own threads. One caller.
class ImportWorkers {
 public:
  explicit ImportWorkers(ImportSender& sender) : sender_(sender) {
    threads_.reserve(kImportWorkers);
    for (size_t i = 0; i < kImportWorkers; ++i) threads_.emplace_back([this] { Work(); });
  }
  ~ImportWorkers() {
    sender_.Stop();
    {
      const MutexLock lock(mutex_);
      closed_ = true;
      queued_.NotifyAll();
    }
    for (std::thread& thread : threads_) thread.join();
  }
  ImportWorkers(const ImportWorkers&) = delete;
  ImportWorkers& operator=(const ImportWorkers&) = delete;

  void Add(ImportBatch batch) {
    const MutexLock lock(mutex_);
    queue_.push_back({++added_, std::move(batch)});
    unfinished_.insert(added_);
    queued_.NotifyOne();
  }

  // Waits a short while until at most `count` batches are unfinished, and says whether they are.
  // Fails with the first error of a batch.
  Result<bool> AwaitAtMost(size_t count) {
    const MutexLock lock(mutex_);
    if (status_ && unfinished_.size() > count) finished_.WaitFor(mutex_, kImportProgressEvery);
    if (!status_) return Fail(status_.error());
    return unfinished_.size() <= count;
  }

 private:
  struct Job {
    uint64_t number = 0;
    ImportBatch batch;
  };

  std::optional<Job> Take() {
    const MutexLock lock(mutex_);
    while (queue_.empty() && !closed_) queued_.Wait(mutex_);
    if (closed_) return std::nullopt;
    Job job = std::move(queue_.front());
    queue_.pop_front();
    return job;
  }

  // Jobs are taken in order, so the earlier ones are running and will finish.
  Status AwaitEarlier(uint64_t number) {
    const MutexLock lock(mutex_);
    while (*unfinished_.begin() != number) finished_.Wait(mutex_);
    return status_;
  }

  void Work() {
    while (std::optional<Job> job = Take()) {
      const uint64_t number = job->number;
      Status sent = sender_.Send(std::move(job->batch), [&] { return AwaitEarlier(number); });
      const MutexLock lock(mutex_);
      if (status_) status_ = std::move(sent);
      unfinished_.erase(number);
      finished_.NotifyAll();
    }
  }

  ImportSender& sender_;
  std::vector<std::thread> threads_;
  Mutex mutex_;
  CondVar queued_;
  CondVar finished_;
  std::deque<Job> queue_ GUARDED_BY(mutex_);
  uint64_t added_ GUARDED_BY(mutex_) = 0;
  std::set<uint64_t> unfinished_ GUARDED_BY(mutex_);  // queued or being sent
  Status status_ GUARDED_BY(mutex_);
  bool closed_ GUARDED_BY(mutex_) = false;
};

// Concurrent transactions could each pass a quota check and exceed the quota together.
bool HasQuota(const VolumeOptions& limits) {
  return limits.bytes_max != 0 || limits.inodes_max != 0;
}

// Sorts the entries of a tree into batches and sends them in a valid order. One caller.
class ImportScheduler {
 public:
  ImportScheduler(Files& files, LocalTree& tree, const ExcludeRules& excludes, ImportSender& sender,
                  const TreeImportOptions& options)
      : tree_(tree),
        sender_(sender),
        options_(options),
        in_flight_max_(HasQuota(files.volume().options) ? 0 : kImportWorkers),
        workers_(sender),
        pruner_({files, tree, excludes, options, sender, [this] { return Poll(); },
                 [this] { return Await(0); }}) {}

  Status Run() {
    while (std::optional<LocalEntry> local = tree_.Next()) {
      Add(*std::move(local));
      if (links_.IsFull()) {
        RETURN_IF_ERROR(SendLinks());
      } else if (files_.IsFull() || content_bytes_ >= kImportBatchContentBytes) {
        RETURN_IF_ERROR(SendFiles());
      } else if (directories_.IsFull()) {
        RETURN_IF_ERROR(SendDirectories());
      }
    }
    return SendLinks();
  }

 private:
  void Add(LocalEntry local) {
    ImportEntry& entry = local.entry;
    if (options_.metadata_only) entry.content = ImportContent::kOmit;
    if (S_ISDIR(entry.mode)) return directories_.Add(std::move(local));
    hard_links_.Note(local);
    if (!entry.link_to.empty()) return links_.Add(std::move(local));
    if (!options_.metadata_only && S_ISREG(entry.mode)) {
      content_bytes_ += std::min(entry.size, kImportBatchContentBytes);
    }
    files_.Add(std::move(local));
  }

  // Pruning comes first, because it frees quota and changes the directories' times.
  Status SendDirectories() {
    ImportBatch directories = std::exchange(directories_, {});
    if (options_.deletes) RETURN_IF_ERROR(pruner_.Prune(directories));
    RETURN_IF_ERROR(sender_.Send(std::move(directories), [this] { return Await(0); }));
    return Await(in_flight_max_);
  }

  Status SendFiles() {
    RETURN_IF_ERROR(SendDirectories());
    content_bytes_ = 0;
    RETURN_IF_ERROR(hard_links_.Separate(sender_, files_));
    workers_.Add(std::exchange(files_, {}));
    return Await(in_flight_max_);
  }

  Status SendLinks() {
    RETURN_IF_ERROR(SendFiles());
    RETURN_IF_ERROR(Await(0));
    RETURN_IF_ERROR(hard_links_.Separate(sender_, links_));
    workers_.Add(std::exchange(links_, {}));
    return Await(0);
  }

  Status Await(size_t unfinished_max) {
    for (bool reached = false; !reached;) {
      ASSIGN_OR_RETURN(reached, workers_.AwaitAtMost(unfinished_max));
      RETURN_IF_ERROR(Poll());
    }
    return tree_.CheckRoot();
  }

  Status Poll() {
    Report(sender_, options_);
    if (!options_.on_progress || options_.on_progress(sender_.counts())) return {};
    return Fail(ErrorCode::kCancelled, "the import was stopped");
  }

  LocalTree& tree_;
  ImportSender& sender_;
  const TreeImportOptions& options_;
  const size_t in_flight_max_;
  ImportWorkers workers_;
  ImportPruner pruner_;
  HardLinks hard_links_;
  ImportBatch directories_;
  ImportBatch files_;
  ImportBatch links_;
  int64_t content_bytes_ = 0;  // of files_
};

// Nothing if it is missing in a dry run.
Result<std::optional<Ino>> PrepareDestination(Files& files, const std::string& path, bool dry_run) {
  Caller caller;
  caller.uid = ::getuid();
  caller.gid = ::getgid();
  Result<Node> node =
      dry_run ? files.Stat(path, Follow::kAll) : files.MakeDirectories(path, 0755, caller);
  if (node) return node->inode.ino;
  if (dry_run && !path.empty() && node.error().code == ErrorCode::kNotFound) return std::nullopt;
  node.error().message.insert(0, Escaped(path, kPathBytesMax) + ": ");
  return Fail(node.error());
}

}  // namespace

Result<ImportCounts> ImportTree(Files& files, const std::string& local_directory,
                                const std::string& path, const TreeImportOptions& options) {
  if (options.metadata_only) RETURN_IF_ERROR(CheckIsCatalog(files.volume()));
  ASSIGN_OR_RETURN(const ExcludeRules excludes, ExcludeRules::Parse(options.excludes));
  ASSIGN_OR_RETURN(LocalTree tree, LocalTree::Open(local_directory));
  ASSIGN_OR_RETURN(const std::optional<Ino> top, PrepareDestination(files, path, options.dry_run));
  if (top) RETURN_IF_ERROR(CheckOverlap(files, local_directory, *top, excludes, options.deletes));
  ImportSender sender(files, local_directory, path, options, !top);
  const auto note_error = [&](const std::string& relative, const Error& error) {
    sender.NoteError(relative, error);
    Report(sender, options);
  };
  tree.Start(note_error, [&](const std::string& relative, const struct stat& status) {
    if (excludes.Excludes(relative, S_ISDIR(status.st_mode))) return true;
    if (!S_ISDIR(status.st_mode) || top != Ino{status.st_ino}) return false;
    const auto shows = ShowsDirectory(files, LocalPath(local_directory, relative), *top);
    if (shows && !*shows) return false;
    const Error own_output{ErrorCode::kInvalidArgument,
                           "skipped: this is the destination, seen through a mount; exclude it"};
    note_error(relative, shows ? own_output : shows.error());
    return true;
  });
  const Status imported = ImportScheduler(files, tree, excludes, sender, options).Run();
  Report(sender, options);
  if (options.on_progress) options.on_progress(sender.counts());
  if (!imported) return Fail(imported.error());
  return sender.counts();
}

}  // namespace metaring::fusefs
