// SPDX-License-Identifier: Apache-2.0
//
// NodeHandle: the `struct file_handle` of a FUSE inode, as fuse_encode_fh in fs/fuse/inode.c writes
// it. NFS clients store handles, so the kernel cannot change their format.
#ifndef METARING_FUSEFS_MOUNT_KERNEL_NODE_HANDLE_H_
#define METARING_FUSEFS_MOUNT_KERNEL_NODE_HANDLE_H_

#include <fcntl.h>

#include <array>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <new>

namespace metaring::fusefs::mount {

class NodeHandle {
 public:
  explicit NodeHandle(uint64_t node_id = 0, uint32_t generation = 0) {
    constexpr int kFileIdIno64Gen = 0x81;
    auto* const header = new (storage_.data()) file_handle;
    header->handle_bytes = sizeof(Words);
    header->handle_type = kFileIdIno64Gen;
    const Words words{static_cast<uint32_t>(node_id >> 32), static_cast<uint32_t>(node_id),
                      generation};
    std::memcpy(&storage_[sizeof(file_handle)], words.data(), sizeof(words));
  }

  file_handle* get() { return std::launder(reinterpret_cast<file_handle*>(storage_.data())); }

  uint64_t node_id() const {
    Words words{};
    std::memcpy(words.data(), &storage_[sizeof(file_handle)], sizeof(words));
    return uint64_t{words[0]} << 32 | words[1];
  }

 private:
  using Words = std::array<uint32_t, 3>;
  alignas(file_handle) std::array<std::byte, sizeof(file_handle) + sizeof(Words)> storage_{};
};

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_KERNEL_NODE_HANDLE_H_
