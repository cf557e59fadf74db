// SPDX-License-Identifier: Apache-2.0
//
// Tracer: describes a mount's requests for `fusefs trace`. A request never waits for a reader:
// what does not fit into the queue is counted and dropped.
#ifndef METARING_FUSEFS_MOUNT_ADMIN_TRACER_H_
#define METARING_FUSEFS_MOUNT_ADMIN_TRACER_H_

#include <atomic>
#include <string>
#include <vector>

#include "fusefs/mount/kernel/kernel_io.h"
#include "fusefs/vfs/filesystem.h"

namespace metaring::fusefs::mount {

// Thread-safe. `filesystem` outlives it.
class Tracer {
 public:
  struct Batch {
    std::vector<std::string> lines;  // JSON objects
    uint64_t dropped = 0;
  };

  explicit Tracer(const vfs::Filesystem& filesystem) : filesystem_(filesystem) {}

  void set_on(bool is_on) { is_on_ = is_on; }
  // As ServeOptions::replying.
  void NoteReply(const RequestExtras& extras, ByteView request, int error) {
    if (is_on_.load(std::memory_order_relaxed)) Record(extras, request, error);
  }
  Batch Take();

 private:
  void Record(const RequestExtras& extras, ByteView request, int error);
  std::string PathOf(uint64_t node_id, std::string_view name) const;

  const vfs::Filesystem& filesystem_;
  std::atomic<bool> is_on_{false};
  Mutex mutex_;
  Batch batch_ GUARDED_BY(mutex_);
};

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_ADMIN_TRACER_H_
