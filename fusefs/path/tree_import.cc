// SPDX-License-Identifier: Apache-2.0
#include "fusefs/path/tree_import.h"

#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <deque>
#include <map>
#include <optional>
#include <thread>
#include <utility>
#include <vector>

#include "fusefs/path/import_sender.h"
#include "fusefs/path/local_tree.h"
#include "kvnode/base/mutex.h"

namespace metaring::fusefs {
namespace {

constexpr size_t kImportWorkers = 8;
// The content of one batch. Small batches spread large files over the workers.
constexpr int64_t kImportBatchContentBytes = 4 << 20;
constexpr std::chrono::milliseconds kImportProgressEvery{100};

void ReportErrors(ImportSender& sender, const TreeImportOptions& options) {
  for (const auto& [local_path, error] : sender.TakeErrors()) {
    if (options.on_error) options.on_error(local_path, error);
  }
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
    queue_.push_back(std::move(batch));
    ++unfinished_;
    queued_.NotifyOne();
  }

  // Waits a short while until at most `count` batches are unfinished, and says whether they are.
  // Fails with the first error of a batch.
  Result<bool> AwaitAtMost(size_t count) {
    const MutexLock lock(mutex_);
    if (status_ && unfinished_ > count) finished_.WaitFor(mutex_, kImportProgressEvery);
    if (!status_) return Fail(status_.error());
    return unfinished_ <= count;
  }

 private:
  std::optional<ImportBatch> Take() {
    const MutexLock lock(mutex_);
    while (queue_.empty() && !closed_) queued_.Wait(mutex_);
    if (closed_) return std::nullopt;
    ImportBatch batch = std::move(queue_.front());
    queue_.pop_front();
    return batch;
  }

  void Work() {
    while (const std::optional<ImportBatch> batch = Take()) {
      Status sent = sender_.Send(*batch);
      const MutexLock lock(mutex_);
      if (status_) status_ = std::move(sent);
      --unfinished_;
      finished_.NotifyAll();
    }
  }

  ImportSender& sender_;
  std::vector<std::thread> threads_;
  Mutex mutex_;
  CondVar queued_;
  CondVar finished_;
  std::deque<ImportBatch> queue_ GUARDED_BY(mutex_);
  size_t unfinished_ GUARDED_BY(mutex_) = 0;  // queued or being sent
  Status status_ GUARDED_BY(mutex_);
  bool closed_ GUARDED_BY(mutex_) = false;
};

// Sorts the entries of a tree into batches and sends them in a valid order. One caller.
class ImportScheduler {
 public:
  // Concurrent transactions could each pass a quota check and exceed the quota together.
  ImportScheduler(ImportSender& sender, const TreeImportOptions& options, bool has_quota)
      : sender_(sender),
        options_(options),
        in_flight_max_(has_quota ? 0 : kImportWorkers),
        workers_(sender) {}

  Status Run(LocalTree& tree) {
    while (std::optional<LocalEntry> local = tree.Next()) {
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
  struct FirstName {
    std::string path;
    uint32_t names_left = 0;
  };

  void Add(LocalEntry local) {
    ImportEntry& entry = local.entry;
    if (options_.metadata_only) entry.content = ImportContent::kOmit;
    if (S_ISDIR(entry.mode)) return directories_.Add(std::move(local));
    if (entry.nlink > 1) {
      const auto [first, is_new] =
          first_names_.try_emplace(local.id, FirstName{entry.path, entry.nlink - 1});
      if (!is_new) {
        links_.Add({{.path = entry.path, .content = entry.content, .link_to = first->second.path},
                    local.id});
        if (--first->second.names_left == 0) first_names_.erase(first);
        return;
      }
    }
    if (!options_.metadata_only && S_ISREG(entry.mode)) {
      content_bytes_ += std::min(entry.size, kImportBatchContentBytes);
    }
    files_.Add(std::move(local));
  }

  Status SendDirectories() {
    RETURN_IF_ERROR(sender_.Send(std::exchange(directories_, {})));
    return Await(in_flight_max_);
  }

  Status SendFiles() {
    RETURN_IF_ERROR(SendDirectories());
    content_bytes_ = 0;
    workers_.Add(std::exchange(files_, {}));
    return Await(in_flight_max_);
  }

  Status SendLinks() {
    RETURN_IF_ERROR(SendFiles());
    RETURN_IF_ERROR(Await(0));
    workers_.Add(std::exchange(links_, {}));
    return Await(0);
  }

  Status Await(size_t unfinished_max) {
    for (bool reached = false; !reached;) {
      ASSIGN_OR_RETURN(reached, workers_.AwaitAtMost(unfinished_max));
      ReportErrors(sender_, options_);
      if (options_.on_progress && !options_.on_progress(sender_.counts())) {
        return Fail(ErrorCode::kCancelled, "the import was stopped");
      }
    }
    return {};
  }

  ImportSender& sender_;
  const TreeImportOptions& options_;
  const size_t in_flight_max_;
  ImportWorkers workers_;
  ImportBatch directories_;
  ImportBatch files_;
  ImportBatch links_;
  int64_t content_bytes_ = 0;  // of files_
  std::map<LocalId, FirstName> first_names_;
};

// As mkdir -p.
Status MakeImportRoot(Files& files, std::string_view path) {
  Caller caller;
  caller.uid = ::getuid();
  caller.gid = ::getgid();
  Result<Node> node = files.Stat(path, Follow::kAll);
  if (!node && node.error().code == ErrorCode::kNotFound) {
    for (size_t end = 0; end < path.size();) {
      end = std::min(path.find('/', end + 1), path.size());
      if (files.Stat(path.substr(0, end), Follow::kAll)) continue;
      const Result<Node> made = files.Make(path.substr(0, end), S_IFDIR | 0755, caller);
      if (!made && made.error().code != ErrorCode::kExists) return Fail(made.error());
    }
    node = files.Stat(path, Follow::kAll);
  }
  if (!node) return Fail(node.error());
  if (node->inode.IsDirectory()) return {};
  return Fail(ErrorCode::kNotDirectory, "the destination in the volume is not a directory");
}

}  // namespace

Result<ImportCounts> ImportTree(Files& files, const std::string& local_directory,
                                const std::string& path, const TreeImportOptions& options) {
  if (options.metadata_only) RETURN_IF_ERROR(CheckIsCatalog(files.volume()));
  ImportSender sender(files, local_directory, path);
  const auto note_error = [&](const std::string& relative, const Error& error) {
    sender.NoteError(relative, error);
    ReportErrors(sender, options);
  };
  ASSIGN_OR_RETURN(LocalTree tree, LocalTree::Open(local_directory, note_error));
  RETURN_IF_ERROR(MakeImportRoot(files, path));
  const VolumeOptions& limits = files.volume().options;
  const Status imported =
      ImportScheduler(sender, options, limits.bytes_max != 0 || limits.inodes_max != 0).Run(tree);
  ReportErrors(sender, options);
  if (options.on_progress) options.on_progress(sender.counts());
  if (!imported) return Fail(imported.error());
  return sender.counts();
}

}  // namespace metaring::fusefs
