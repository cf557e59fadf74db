// SPDX-License-Identifier: Apache-2.0
//
// Revalidator: looks again at open files that no read lease covers.
//
// The kernel sends no request when a mapping uses a cached page, or when sendfile(2),
// copy_file_range(2) or a page fault finds its offset beyond the cached size. For those calls the
// mount has to push other clients' changes. Each look can cost a writer its lease, so the looks at
// one file become rarer while they are needed again and again.
#ifndef METARING_FUSEFS_VFS_COHERENCE_REVALIDATOR_H_
#define METARING_FUSEFS_VFS_COHERENCE_REVALIDATOR_H_

#include <cstdint>
#include <map>
#include <optional>

#include "fusefs/vfs/coherence/kernel_pages.h"
#include "fusefs/vfs/state/attributes.h"

namespace metaring::fusefs::vfs {

// Thread-safe; Start and Stop are for one caller. All that it refers to outlives it.
class Revalidator {
 public:
  struct Parts {
    const Clock& clock;
    OpenCounts& opens;
    Attributes& attributes;
    KernelPages& pages;
    Scheduler& scheduler;
  };
  explicit Revalidator(const Parts& parts) : parts_(parts), tasks_(parts.scheduler) {}

  void Start();
  void Stop();
  // The file is looked at until a lease covers it, or it is closed.
  void Watch(Ino ino);

 private:
  static constexpr int64_t kDelayMinNanos = 20'000'000;
  static constexpr int64_t kDelayMaxNanos = 5'000'000'000;
  struct Watched {
    std::optional<int64_t> due_ns = {};  // nothing: a lease covers it
    int64_t looked_ns = 0;
    int64_t delay_ns = kDelayMinNanos;  // after that look
  };

  void Run();
  // Nothing after Stop.
  std::optional<std::vector<Ino>> AwaitDue();
  // False: it must be looked at again.
  bool Look(Ino ino);

  const Parts parts_;
  TaskGroup tasks_;

  Mutex mutex_;
  fiber::CondVar changed_;
  std::map<Ino, Watched> watched_ GUARDED_BY(mutex_);
  int64_t wake_at_ns_ GUARDED_BY(mutex_) = INT64_MAX;
};

}  // namespace metaring::fusefs::vfs

#endif  // METARING_FUSEFS_VFS_COHERENCE_REVALIDATOR_H_
