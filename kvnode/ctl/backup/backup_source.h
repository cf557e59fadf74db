// SPDX-License-Identifier: Apache-2.0
//
// The records of a backup for several threads: each takes the next block, and that all were there
// is known at the end.
#ifndef METARING_KVNODE_CTL_BACKUP_BACKUP_SOURCE_H_
#define METARING_KVNODE_CTL_BACKUP_BACKUP_SOURCE_H_

#include <atomic>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "kvnode/base/mutex.h"
#include "kvnode/ctl/backup/backup_file.h"

namespace metaring::ctl {

// Of one block: items, or in format 3 versions.
struct BackupContent {
  std::vector<client::ScanItem> items = {};
  std::vector<client::KeyVersion> versions = {};
};

// Thread-safe.
class BackupSource {
 public:
  explicit BackupSource(BackupReader reader)
      : head_(reader.head()), reader_(std::move(reader)), ended_(head_.parts) {}

  // Nothing: it was the last, and nothing is missing. kCorrupt.
  Result<std::optional<BackupContent>> Next();
  const BackupHead& head() const { return head_; }
  // Of what was taken.
  uint64_t records() const { return records_; }
  uint64_t bytes() const { return bytes_; }

 private:
  Status Note(const BackupRecords& records) REQUIRES(mutex_);
  Status CheckEnd(ByteView payload) REQUIRES(mutex_);

  const BackupHead head_;
  Mutex mutex_;
  BackupReader reader_ GUARDED_BY(mutex_);
  std::vector<bool> ended_ GUARDED_BY(mutex_);  // by part
  bool is_over_ GUARDED_BY(mutex_) = false;
  std::atomic<uint64_t> records_{0};
  std::atomic<uint64_t> bytes_{0};
};

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_BACKUP_BACKUP_SOURCE_H_
