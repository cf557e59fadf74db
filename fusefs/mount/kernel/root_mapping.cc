// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/kernel/root_mapping.h"

#include <linux/fuse.h>

#include <cstdint>
#include <cstring>

namespace metaring::fusefs::mount {
namespace {

// True if the node id at `field` is `to` afterwards.
bool ReplaceNodeId(void* field, uint64_t from, uint64_t to) {
  uint64_t id = 0;
  std::memcpy(&id, field, sizeof(id));
  if (id == from) std::memcpy(field, &to, sizeof(to));
  return id == from || id == to;
}

}  // namespace

void RootMapping::AmendRequest(char* buffer, size_t length) const {
  fuse_in_header header{};
  if (root_ == kRootIno || length < sizeof(header)) return;
  std::memcpy(&header, buffer, sizeof(header));
  // The mount keeps its root until it ends.
  if (header.opcode == FUSE_FORGET) return;
  ReplaceNodeId(buffer + offsetof(fuse_in_header, nodeid), FUSE_ROOT_ID, root_.value());
  // The only other directory in any request is the first field of a rename.
  const bool renames = header.opcode == FUSE_RENAME || header.opcode == FUSE_RENAME2;
  if (renames && length >= sizeof(header) + sizeof(fuse_rename_in)) {
    ReplaceNodeId(buffer + sizeof(header), FUSE_ROOT_ID, root_.value());
  }
}

// Only a lookup of "..", made for a file handle, returns the root.
void RootMapping::AmendLookupReply(const iovec* parts, int count) const {
  if (count < 2 || parts[1].iov_len < sizeof(fuse_entry_out)) return;
  char* const entry = static_cast<char*>(parts[1].iov_base);
  if (!ReplaceNodeId(entry, root_.value(), FUSE_ROOT_ID)) return;
  // Older kernels take a root of another generation than 0 for a new inode, and disable the mount.
  std::memset(entry + offsetof(fuse_entry_out, generation), 0, sizeof(uint64_t));
}

void RootMapping::AmendNotification(const iovec* parts, int count) const {
  fuse_out_header header{};
  if (root_ == kRootIno || count < 2 || parts[0].iov_len < sizeof(header)) return;
  std::memcpy(&header, parts[0].iov_base, sizeof(header));
  // Each begins with the inode, or with the directory of the entry.
  const bool invalidates = header.error == FUSE_NOTIFY_INVAL_INODE ||
                           header.error == FUSE_NOTIFY_INVAL_ENTRY ||
                           header.error == FUSE_NOTIFY_DELETE;
  if (header.unique == 0 && invalidates && parts[1].iov_len >= sizeof(uint64_t)) {
    ReplaceNodeId(parts[1].iov_base, root_.value(), FUSE_ROOT_ID);
  }
}

}  // namespace metaring::fusefs::mount
