// SPDX-License-Identifier: Apache-2.0
//
// WritebackParts: the buffer of `-o writeback`, put together with the store below it.
#ifndef METARING_FUSEFS_MOUNT_WRITEBACK_PARTS_H_
#define METARING_FUSEFS_MOUNT_WRITEBACK_PARTS_H_

#include <memory>

#include "fusefs/mount/options.h"
#include "fusefs/writeback/buffered_kv.h"
#include "fusefs/writeback/leased_store.h"

namespace metaring::fusefs::mount {

// Constant, of thread-safe parts.
class WritebackParts {
 public:
  // All outlive the parts.
  struct Below {
    client::Kv& kv;
    bool shared = false;
    LeasedKv* leases = nullptr;
    Writer* writer = nullptr;
  };
  // Null if the options do not ask for write-back, or if the mount cannot use it; it logs why.
  static std::unique_ptr<WritebackParts> Open(const Below& below, const MountOptions& options,
                                              const Clock& clock);

  WritebackParts(const Below& below, const writeback::BufferOptions& options, const Clock& clock);
  ~WritebackParts();
  WritebackParts(const WritebackParts&) = delete;
  WritebackParts& operator=(const WritebackParts&) = delete;

  writeback::Buffer& buffer() { return buffer_; }
  client::Kv& kv() { return kv_; }
  // Null for an embedded volume.
  const RecentRecords* recent() const { return leased_ ? &leased_->recent() : nullptr; }

 private:
  writeback::LocalStore local_;
  const std::unique_ptr<writeback::LeasedStore> leased_;
  writeback::Buffer buffer_;
  writeback::BufferedKv kv_;
};

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_WRITEBACK_PARTS_H_
