// SPDX-License-Identifier: Apache-2.0
//
// The number by which the mount recognizes its own filesystem.
#ifndef METARING_FUSEFS_MOUNT_KERNEL_DEVICE_NUMBER_H_
#define METARING_FUSEFS_MOUNT_KERNEL_DEVICE_NUMBER_H_

#include <sys/stat.h>

#include <cstdint>

namespace metaring::fusefs::mount {

inline uint64_t DeviceOf(const struct statx& file) {
  return (uint64_t{file.stx_dev_major} << 32) | file.stx_dev_minor;
}

// As the kernel encodes it internally (MKDEV in include/linux/kdev_t.h).
inline uint64_t KernelNumberOf(uint64_t device) {
  return (device >> 32) << 20 | static_cast<uint32_t>(device);
}

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_KERNEL_DEVICE_NUMBER_H_
