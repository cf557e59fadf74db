// SPDX-License-Identifier: Apache-2.0
//
// Reads the memory of a process that waits for a request.
//
// That needs the process's mmap lock. Another of its threads can hold the lock until this mount
// answers it, for example while it replaces a dirty mapping (fuse_vma_close in fs/fuse/file.c). So
// each read runs on a thread of its own, and never blocks a thread that serves requests.
#ifndef METARING_FUSEFS_MOUNT_KERNEL_CALLER_MEMORY_H_
#define METARING_FUSEFS_MOUNT_KERNEL_CALLER_MEMORY_H_

#include <sys/types.h>

#include <cstddef>
#include <optional>

#include "kvnode/base/bytes.h"

namespace metaring::fusefs::mount {

// Nothing unless all of it could be read within two seconds. Thread-safe.
std::optional<Bytes> ReadCallerMemory(pid_t tid, off_t address, size_t length);

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_KERNEL_CALLER_MEMORY_H_
