// SPDX-License-Identifier: Apache-2.0
//
// ImportSender imports batches of local entries with their content, and counts the outcomes.
//
// What happens to a name of a hard-linked file depends on how many names the file still has. So an
// entry that takes a name from such a file waits for all earlier batches. The outcomes are then the
// same in every run, and a dry run can predict them.
#ifndef METARING_FUSEFS_PATH_IMPORT_SENDER_H_
#define METARING_FUSEFS_PATH_IMPORT_SENDER_H_

#include <atomic>
#include <functional>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "fusefs/path/files.h"
#include "fusefs/path/link_forecast.h"
#include "fusefs/path/local_tree.h"
#include "fusefs/path/tree_import.h"
#include "kvnode/base/mutex.h"

namespace metaring::fusefs {

// A batch is closed at this size. One more entry cannot take it past kImportBytesMax.
inline constexpr size_t kImportBatchBytes = kImportBytesMax / 2;

struct ImportBatch {
  std::vector<ImportEntry> entries;
  std::vector<LocalId> ids;       // one for each entry
  std::vector<bool> is_readable;  // likewise
  size_t bytes = 0;               // by ImportEntry::Size

  void Add(LocalEntry local);
  bool IsFull() const { return entries.size() == kImportEntriesMax || bytes >= kImportBatchBytes; }
};

// Thread-safe. `files` and `options` outlive it.
class ImportSender {
 public:
  using Errors = std::vector<std::pair<std::string, Error>>;  // by local path

  using Changes = std::vector<std::pair<ImportChange, std::string>>;

  // `is_missing`: this is a dry run, and `path` does not exist.
  ImportSender(Files& files, std::string local_root, std::string path,
               const TreeImportOptions& options, bool is_missing)
      : files_(files),
        local_root_(std::move(local_root)),
        path_(std::move(path)),
        options_(options),
        is_missing_(is_missing) {}

  // An error ends the whole import. Errors of single entries are noted instead.
  Status Send(ImportBatch batch, const std::function<Status()>& await_earlier);
  // What Send would do. It counts nothing.
  Result<std::vector<ImportResult>> Preview(std::span<const ImportEntry> entries);
  // What the volume has under the names of these entries, once their directories are imported.
  Result<std::vector<Result<Node>>> Stat(std::span<const ImportEntry> entries);
  // Without attributes. A directory that has been removed is empty.
  Result<ReadDirReply> List(Ino directory, Cookie after);
  // Makes calls of Send return soon, with kCancelled.
  void Stop() { stopped_ = true; }

  void NoteError(const std::string& path, const Error& error);
  void NoteDeleted(const std::string& path, const Inode& inode);
  // Pruning removes this whole directory, so a dry run predicts that a file of that name is new.
  void NoteVacated(const std::string& path);
  Errors TakeErrors();
  Changes TakeChanges();
  ImportCounts counts() const;

 private:
  Result<std::vector<ImportResult>> Call(std::span<const ImportEntry> entries);
  Result<std::vector<ImportResult>> CallAndCount(std::span<const ImportEntry> entries);
  Result<std::vector<ImportResult>> Forecast(std::span<const ImportEntry> entries);
  // Returns the entries that were deferred.
  Result<ImportBatch> SendOnce(const ImportBatch& batch);
  void NoteChange(ImportChange change, const std::string& path) REQUIRES(mutex_);
  Status SendContent(LocalEntry local, ImportBatch& small_files);
  Status SendStaged(ImportEntry entry, const LocalFile& file);
  Result<std::optional<Error>> FillStaged(const InodeRef& staged, int64_t size,
                                          const LocalFile& file);

  Files& files_;
  const std::string local_root_;
  const std::string path_;
  const TreeImportOptions& options_;
  const bool is_missing_;
  std::atomic<bool> stopped_{false};

  mutable Mutex mutex_;
  ImportCounts counts_ GUARDED_BY(mutex_);
  Errors errors_ GUARDED_BY(mutex_);
  Changes changes_ GUARDED_BY(mutex_);
  std::set<std::string> vacated_ GUARDED_BY(mutex_);  // only in a dry run
  LinkForecast forecast_ GUARDED_BY(mutex_);          // likewise
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_PATH_IMPORT_SENDER_H_
