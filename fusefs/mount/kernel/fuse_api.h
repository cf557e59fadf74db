// SPDX-License-Identifier: Apache-2.0
//
// libfuse's low-level API in the version that the mount is written for. The only includer.
#ifndef METARING_FUSEFS_MOUNT_KERNEL_FUSE_API_H_
#define METARING_FUSEFS_MOUNT_KERNEL_FUSE_API_H_

#define FUSE_USE_VERSION 314
#include <fuse3/fuse_lowlevel.h>

#include <cstdint>

namespace metaring::fusefs::mount {

// Of every inode but the root. Node ids are never reused.
inline constexpr uint32_t kNodeGeneration = 1;

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_KERNEL_FUSE_API_H_
