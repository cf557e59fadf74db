// SPDX-License-Identifier: Apache-2.0
//
// The mount in the kernel, which can outlive several daemons.
#ifndef METARING_FUSEFS_MOUNT_KERNEL_MOUNT_H_
#define METARING_FUSEFS_MOUNT_KERNEL_MOUNT_H_

#include <memory>

#include "fusefs/mount/handover/connection.h"
#include "fusefs/mount/setup/mount_plan.h"
#include "fusefs/mount/setup/utab_entry.h"
#include "fusefs/mount/watchdog.h"

namespace metaring::fusefs::mount {

// Mounts, replacing a dead mount, and sets the connection's descriptor, device and INIT request.
Status MountInKernel(const MountPlan& plan, Connection& connection);

// The duties of a mount's first process: the daemon, or its supervisor. One caller.
class MountOwner {
 public:
  // `plan`: of a new mount; null for one that had an owner before.
  MountOwner(Connection& connection, const MountPlan* plan);

  // After the last daemon has stopped.
  void Unmount();
  // After a crash. The mount stays and fails with ENOTCONN, so that programs do not go on writing
  // to the directory below it.
  void Abort();

 private:
  Connection& connection_;
  UtabEntry utab_entry_;
  std::unique_ptr<Watchdog> watchdog_;
};

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_KERNEL_MOUNT_H_
