// SPDX-License-Identifier: Apache-2.0
//
// Finds in /proc the descriptors that a process has for a file of this mount.
#ifndef METARING_FUSEFS_MOUNT_KERNEL_OPEN_DESCRIPTORS_H_
#define METARING_FUSEFS_MOUNT_KERNEL_OPEN_DESCRIPTORS_H_

#include <sys/types.h>

#include <cstdint>
#include <filesystem>
#include <optional>
#include <vector>

#include "fusefs/meta/inode.h"

namespace metaring::fusefs::mount {

// FUSE numbers processes as this process's PID namespace does. /proc may belong to another one.
bool ProcUsesOwnPids();

// The links in /proc that lead to `file`. Nothing if there is none and the process cannot be
// inspected. `device` is the mount's, as DeviceOf returns it. It sends no request to any mount.
std::optional<std::vector<std::filesystem::path>> DescriptorsOf(pid_t process, Ino file,
                                                                uint64_t device);

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_KERNEL_OPEN_DESCRIPTORS_H_
