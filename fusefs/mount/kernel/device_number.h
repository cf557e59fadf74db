// SPDX-License-Identifier: Apache-2.0
//
// The number by which the mount recognizes its own filesystem.
#ifndef METARING_FUSEFS_MOUNT_KERNEL_DEVICE_NUMBER_H_
#define METARING_FUSEFS_MOUNT_KERNEL_DEVICE_NUMBER_H_

#include <sys/stat.h>
#include <sys/sysmacros.h>

#include <cstdint>

namespace metaring::fusefs::mount {

// A dev_t.
inline uint64_t DeviceOf(const struct statx& file) {
  return makedev(file.stx_dev_major, file.stx_dev_minor);
}

// As the kernel encodes it internally (MKDEV in include/linux/kdev_t.h).
inline uint64_t KernelNumberOf(uint64_t device) {
  return uint64_t{major(device)} << 20 | minor(device);
}

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_KERNEL_DEVICE_NUMBER_H_
