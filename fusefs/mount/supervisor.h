// SPDX-License-Identifier: Apache-2.0
//
// The supervisor: the first process of a mount that has -o restart, or that was upgraded.
//
// It keeps the process id and the exit status that init systems go by, passes ending signals on to
// the current daemon, and replaces one that crashes. It has one thread and opens no volume.
#ifndef METARING_FUSEFS_MOUNT_SUPERVISOR_H_
#define METARING_FUSEFS_MOUNT_SUPERVISOR_H_

#include <optional>

#include "fusefs/mount/handover/connection.h"
#include "fusefs/mount/kernel_mount.h"

namespace metaring::fusefs::mount {

// Returns the exit status, when the mount has ended. After an upgrade it runs the new program.
int Supervise(Connection& connection, std::optional<MountOwner>& owner, pid_t daemon);

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_SUPERVISOR_H_
