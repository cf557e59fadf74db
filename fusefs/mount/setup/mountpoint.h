// SPDX-License-Identifier: Apache-2.0
//
// What must be right about the place of a mount before the store is touched.
#ifndef METARING_FUSEFS_MOUNT_SETUP_MOUNTPOINT_H_
#define METARING_FUSEFS_MOUNT_SETUP_MOUNTPOINT_H_

#include <sys/types.h>

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "kvnode/base/result.h"

namespace metaring::fusefs::mount {

// The mountpoint as an absolute path without symlinks. The message of an error says what to do:
// it is missing, not a directory, the place of a dead mount, or a volume is mounted on it already.
Result<std::string> CheckMountpoint(const std::string& path, const std::string& fsname);

// Whether a mount there would hide entries. `mountpoint` is absolute. Nothing that is mounted there
// is looked into: an automount would wait for the mount that asks.
bool HidesEntries(const std::string& mountpoint);

// Whether a mount with this source is in /proc/self/mountinfo (at `mountpoint`, unless it is
// empty).
bool IsMounted(const std::string& fsname, const std::string& mountpoint);

// The device number of the filesystem that `path` leads to, without a request to that filesystem.
// Nothing when the path cannot be resolved.
std::optional<uint64_t> DeviceAt(const std::string& path);

// Without SELinux the kernel refuses its mount options, so they are left out, as mount(8) does.
bool SelinuxIsEnabled();

// Whether /dev/fuse can be used: the module is there, and so is the right to open it.
Status CheckFuseDevice();

// The user who has mounted that FUSE filesystem.
std::optional<uid_t> OwnerOfDevice(uint64_t device);

inline constexpr int kUnmountFailed = 32;  // as umount(8) has it
// Runs umount(8) or fusermount3, and returns its exit status.
int RunProgram(std::vector<std::string> words);
// A lazy unmount that waits for no daemon.
bool DetachAt(const std::string& mountpoint);
// The real path, if the uppermost mount at `path` is a Metaring mount whose daemon has died.
std::optional<std::string> FindDeadMount(const std::string& path, const std::string& fsname);
// Detaches the uppermost mount, and says so on stderr.
bool RemoveDeadMount(const std::string& mountpoint);

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_SETUP_MOUNTPOINT_H_
