// SPDX-License-Identifier: Apache-2.0
//
// Finds in /proc the descriptors that a process has for a file of this mount.
#ifndef METARING_FUSEFS_MOUNT_KERNEL_OPEN_DESCRIPTORS_H_
#define METARING_FUSEFS_MOUNT_KERNEL_OPEN_DESCRIPTORS_H_

#include <sys/types.h>

#include <cstdint>
#include <filesystem>
#include <functional>
#include <optional>

#include "fusefs/meta/inode.h"

namespace metaring::fusefs::mount {

// FUSE numbers processes as this process's PID namespace does. /proc may belong to another one.
bool ProcUsesOwnPids();

using LinkFilter = std::function<bool(const std::filesystem::path&)>;

// Whether a link in /proc leads to `file` and passes `accept`. Nothing if there is none and the
// process cannot be inspected. `device` is the mount's, as DeviceOf returns it. `likely` is tried
// first. The search itself sends no request to any mount.
std::optional<bool> HasDescriptor(pid_t process, Ino file, uint64_t device,
                                  const LinkFilter& accept = nullptr,
                                  std::optional<int> likely = std::nullopt);

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_KERNEL_OPEN_DESCRIPTORS_H_
