// SPDX-License-Identifier: Apache-2.0
//
// Watchdog: a child process that aborts the FUSE connection when the daemon dies.
//
// The kernel aborts a connection by itself only when its last descriptor is closed. But a thread
// that invalidates pages waits uninterruptibly for their locks (invalidate_inode_pages2_range in
// mm/truncate.c), and a READ request holds such a lock until it is answered. After SIGKILL, that
// thread would keep its descriptor for ever, and every program on the mount would hang.
#ifndef METARING_FUSEFS_MOUNT_WATCHDOG_H_
#define METARING_FUSEFS_MOUNT_WATCHDOG_H_

#include <sys/types.h>

#include <cstdint>
#include <memory>
#include <utility>

#include "kvnode/base/descriptor.h"
#include "kvnode/base/result.h"

namespace metaring::fusefs::mount {

// One caller.
class Watchdog {
 public:
  // `device` is the mount's, as DeviceOf returns it. Needs /bin/sh, and either the fusectl
  // filesystem on /sys/fs/fuse/connections or the privilege to mount it.
  static Result<std::unique_ptr<Watchdog>> Start(uint64_t device);
  // Stops the child, and leaves the connection alone.
  ~Watchdog();
  Watchdog(const Watchdog&) = delete;
  Watchdog& operator=(const Watchdog&) = delete;

  // Aborts the connection now.
  void Fire() { lifeline_ = Descriptor(); }

 private:
  Watchdog(pid_t child, Descriptor lifeline) : child_(child), lifeline_(std::move(lifeline)) {}

  const pid_t child_;
  // The child acts when this pipe is closed. Threads that can block in a notification do not share
  // it (FuseKernel::PrepareToNotify).
  Descriptor lifeline_;
};

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_WATCHDOG_H_
