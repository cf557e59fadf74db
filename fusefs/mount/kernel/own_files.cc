// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/kernel/own_files.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <array>
#include <cstddef>
#include <cstring>
#include <new>

#include "fusefs/mount/kernel/device_number.h"
#include "fusefs/mount/kernel/fuse_api.h"

namespace metaring::fusefs::mount {
namespace {

// Another user's FUSE mount tells its device only if no field is asked for.
bool IsOnDevice(const Descriptor& file, uint64_t device) {
  struct statx found {};
  return file && ::statx(file.get(), "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, 0, &found) == 0 &&
         DeviceOf(found) == device;
}

// The handle is that of fuse_encode_fh in fs/fuse/inode.c. NFS clients store handles, so the kernel
// cannot change their format. It finds a cached inode without asking the daemon.
Descriptor OpenByHandle(const Descriptor& root, uint64_t node_id) {
  constexpr int kFileIdIno64Gen = 0x81;
  const std::array<uint32_t, 3> words{static_cast<uint32_t>(node_id >> 32),
                                      static_cast<uint32_t>(node_id), kNodeGeneration};
  alignas(file_handle) std::array<std::byte, sizeof(file_handle) + sizeof(words)> storage{};
  auto* const handle = new (storage.data()) file_handle;
  handle->handle_bytes = sizeof(words);
  handle->handle_type = kFileIdIno64Gen;
  std::memcpy(storage.data() + sizeof(file_handle), words.data(), sizeof(words));
  // The call refuses an O_PATH descriptor for the mount.
  const Descriptor directory(::openat(root.get(), ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!directory) return Descriptor();
  return Descriptor(::open_by_handle_at(directory.get(), handle, O_PATH | O_CLOEXEC));
}

}  // namespace

Descriptor OwnFiles::Open(uint64_t node_id) const {
  const Descriptor root(::open(mountpoint_.c_str(), O_PATH | O_CLOEXEC));
  return IsOnDevice(root, device_) ? OpenByHandle(root, node_id) : Descriptor();
}

}  // namespace metaring::fusefs::mount
