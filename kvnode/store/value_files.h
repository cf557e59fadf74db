// SPDX-License-Identifier: Apache-2.0
//
// ValueFiles: the directory of value files, and reads from it through a cache of descriptors.
#ifndef METARING_KVNODE_STORE_VALUE_FILES_H_
#define METARING_KVNODE_STORE_VALUE_FILES_H_

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "kvnode/base/descriptor.h"
#include "kvnode/base/lru_map.h"
#include "kvnode/base/mutex.h"
#include "kvnode/base/result.h"
#include "kvnode/store/value_format.h"

namespace metaring::store {

// Thread-safe.
class ValueFiles {
 public:
  // The directory `values` inside `store_directory` need not exist.
  explicit ValueFiles(const std::string& store_directory);

  const std::string& directory() const { return directory_; }
  std::string PathOf(uint64_t file) const { return directory_ + "/" + ValueFileName(file); }

  // Replaces `value` by the referenced one. Bytes that are missing or unreadable are zeros, so that
  // the checksum of the record above the store reports them like any other damage. kIo: the file
  // may be intact but cannot be opened, as when the process lacks descriptors.
  Status Load(const ValueReference& reference, Bytes& value) const;

  // The numbers of the files; none if the directory is missing.
  Result<std::vector<uint64_t>> List() const;
  // Succeeds if the file is missing. Durable after Sync.
  Status Remove(uint64_t file) const;
  Status Sync() const;

 private:
  struct Opened {
    uint64_t file = 0;
    std::shared_ptr<const Descriptor> descriptor;
    uint64_t key() const { return file; }
  };

  // Null if the file is missing or damaged.
  Result<std::shared_ptr<const Descriptor>> Open(uint64_t file) const EXCLUDES(mutex_);
  void ReportUnreadable(uint64_t file, const std::string& why) const;

  const std::string directory_;
  const size_t opened_max_;
  mutable std::atomic<uint64_t> reported_file_ = 0;
  mutable Mutex mutex_;
  mutable LruMap<uint64_t, Opened> opened_ GUARDED_BY(mutex_);
};

// fsync of a file or directory.
Status SyncFileAt(const std::string& path);

}  // namespace metaring::store

#endif  // METARING_KVNODE_STORE_VALUE_FILES_H_
