// SPDX-License-Identifier: Apache-2.0
//
// ImportSender imports batches of local entries with their content, and counts the outcomes.
#ifndef METARING_FUSEFS_PATH_IMPORT_SENDER_H_
#define METARING_FUSEFS_PATH_IMPORT_SENDER_H_

#include <atomic>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "fusefs/path/files.h"
#include "fusefs/path/local_tree.h"
#include "fusefs/path/tree_import.h"
#include "kvnode/base/mutex.h"

namespace metaring::fusefs {

// A batch is closed at this size. One more entry cannot take it past kImportBytesMax.
inline constexpr size_t kImportBatchBytes = kImportBytesMax / 2;

struct ImportBatch {
  std::vector<ImportEntry> entries;
  std::vector<LocalId> ids;  // one for each entry
  size_t bytes = 0;          // by ImportEntry::Size

  void Add(LocalEntry local);
  bool IsFull() const { return entries.size() == kImportEntriesMax || bytes >= kImportBatchBytes; }
};

// Thread-safe. `files` outlives it.
class ImportSender {
 public:
  using Errors = std::vector<std::pair<std::string, Error>>;  // by local path

  ImportSender(Files& files, std::string local_root, std::string path)
      : files_(files), local_root_(std::move(local_root)), path_(std::move(path)) {}

  // An error ends the whole import. Errors of single entries are noted instead.
  Status Send(const ImportBatch& batch);
  // Makes calls of Send return soon, with kCancelled.
  void Stop() { stopped_ = true; }

  void NoteError(const std::string& path, const Error& error);
  Errors TakeErrors();
  ImportCounts counts() const;

 private:
  Result<std::vector<ImportResult>> Call(std::span<const ImportEntry> entries);
  Result<std::vector<ImportResult>> CallAndCount(std::span<const ImportEntry> entries);
  Status SendContent(LocalEntry local, ImportBatch& small_files);
  Status SendStaged(ImportEntry entry, const LocalFile& file);
  Result<std::optional<Error>> FillStaged(const InodeRef& staged, int64_t size,
                                          const LocalFile& file);

  Files& files_;
  const std::string local_root_;
  const std::string path_;
  std::atomic<bool> stopped_{false};

  mutable Mutex mutex_;
  ImportCounts counts_ GUARDED_BY(mutex_);
  Errors errors_ GUARDED_BY(mutex_);
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_PATH_IMPORT_SENDER_H_
