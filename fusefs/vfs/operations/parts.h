// SPDX-License-Identifier: Apache-2.0
//
// What the operations of a mount work with. Filesystem owns all of it.
//
// An operation is one request of the kernel, which has checked permissions (default_permissions).
// All operations are thread-safe, and wait as a fiber or a thread does.
#ifndef METARING_FUSEFS_VFS_OPERATIONS_PARTS_H_
#define METARING_FUSEFS_VFS_OPERATIONS_PARTS_H_

#include "fusefs/vfs/coherence/coherence.h"
#include "fusefs/vfs/coherence/recalls.h"
#include "fusefs/vfs/operations/lock_service.h"
#include "fusefs/vfs/state/background.h"
#include "fusefs/vfs/state/doubts.h"

namespace metaring::fusefs::vfs {

struct OperationParts {
  const Context& context;
  const Options& options;
  bool has_leases;
  Kernel& kernel;
  InodeTable& inodes;
  MoveGate& moves;
  OpenCounts& opens;
  OpenDirectories& directories;
  StaleRetries& retries;
  PendingAtimes& atimes;
  Locator& locator;
  Losses& losses;
  Invalidator& invalidator;
  Unflushed& unflushed;
  Attributes& attributes;
  KernelPages& pages;
  Revalidator& revalidator;
  Coherence& coherence;
  Recalls& recalls;
  LockService& locks;
  Background& background;
  Orphans& orphans;
  Doubts& doubts;
};

// The kernel has stripped a set-group-ID bit that the caller may not give.
inline Caller CallerOf(const Request& request) {
  return {request.uid, request.gid, request.umask, /*privileged=*/true};
}

// For requests that name no handle. After ESTALE the kernel looks the path up again, and gets
// another inode (Coherence::GiveEntry).
inline Status CheckNotRetired(const OperationParts& parts, const Request& request, Ino ino) {
  const bool is_retired = !parts.inodes.UsableNodeId(ino) && parts.opens.handles(ino) > 0;
  // Second, because a replacement ends the retirement.
  const uint64_t newest = parts.inodes.aliases().NodeIdOf(ino);
  const bool is_replaced =
      newest != ino.value() && request.node_id != 0 && request.node_id != newest;
  if (!is_retired && !is_replaced) return {};
  return Fail(ErrorCode::kStale, "the file has lost changes; open it again");
}

inline void NoteAccess(const OperationParts& parts, const Inode& inode) {
  if (parts.attributes.NoteAccess(inode)) parts.background.Wake();
}

}  // namespace metaring::fusefs::vfs

#endif  // METARING_FUSEFS_VFS_OPERATIONS_PARTS_H_
