// SPDX-License-Identifier: Apache-2.0
//
// Kernel: what the core needs of the kernel above it. The FUSE session implements it, and so does
// the simulator's model.
#ifndef METARING_FUSEFS_VFS_BASE_KERNEL_H_
#define METARING_FUSEFS_VFS_BASE_KERNEL_H_

#include <sys/types.h>

#include <chrono>
#include <cstdint>
#include <optional>
#include <span>

#include "fusefs/locks/lock_request.h"
#include "fusefs/meta/inode.h"

namespace metaring::fusefs::vfs {

// What the kernel says about every request.
struct Request {
  uint32_t uid = 0;
  uint32_t gid = 0;
  uint32_t umask = 0;
  uint32_t thread = 0;                               // of the caller; 0: in another PID namespace
  std::chrono::steady_clock::time_point began = {};  // by fiber::Now
  // The caller may not keep set-user-ID and set-group-ID bits. Only for writes and truncations.
  bool kill_suidgid = false;
  // Of the kernel's inode that the request is for (NodeAliases). 0: the newest one.
  uint64_t node_id = 0;
};

// Thread-safe.
class Kernel {
 public:
  virtual ~Kernel() = default;

  // --- Features. They are known before the first request. ---
  virtual bool expires_entries() const = 0;
  // Whether handles with direct I/O can have shared mappings.
  virtual bool maps_direct_io() const = 0;

  // Whether a request for this inode is running. May be true because of another inode.
  virtual bool IsServing(Ino ino) const = 0;

  // --- The caller of a request that is not answered yet. False if it cannot be seen. ---
  // Nothing if it cannot be seen.
  virtual std::optional<bool> IsInGroup(const Request& request, uint32_t gid) const = 0;
  // `capability` is one of CAP_*.
  virtual bool HasCapability(const Request& request, int capability, const Inode& inode) const = 0;
  // Whether it is in fchmod, fchown or futimens.
  virtual bool CallsThroughDescriptor(const Request& request) const = 0;
  virtual bool IsRenaming(const Request& request) const = 0;
  // Nothing if the caller cannot be inspected.
  virtual std::optional<bool> IsSeeking(const Request& request) const = 0;
  // True in ftruncate, and false in a call that writes. Nothing otherwise, or if it is hidden.
  virtual std::optional<bool> IsTruncating(const Request& request) const = 0;
  // At least the size of its write, pwrite or writev. Nothing in other calls, or if it is hidden.
  virtual std::optional<size_t> WriteSize(const Request& request) const = 0;
  // Whether it belongs to a holder of one of these locks, or to a descendant. True if it cannot be
  // seen.
  virtual bool MayWorkUnderAny(const Request& request, std::span<const LockHolder> locks) const = 0;

  // --- Notifications. They can wait for a request, so only the Invalidator's threads send them.
  // --- Each such thread calls it first.
  virtual void PrepareToNotify() = 0;
  // False if the kernel does not have the inode.
  virtual bool DropAttributes(Ino ino) = 0;
  // Drops the attributes, and the pages or listing of [offset, offset + length); length 0: to the
  // end. Waits for locked pages, and writes dirty ones back first.
  virtual void DropPages(Ino ino, int64_t offset, int64_t length) = 0;
  // Does nothing if the kernel has this size or a larger one. May wait for the last page.
  virtual void RaiseSize(Ino ino, int64_t size) = 0;
  enum class SizeUpdate : uint8_t {
    kApplied,      // the kernel's size is not larger than the reply's
    kOvertaken,    // the kernel has discarded the reply
    kUnavailable,  // the daemon cannot open the file, or the request has failed
  };
  // Makes the kernel send GETATTR for a file that the request's caller has open, because only a
  // reply lowers the size. Waits for the reply, and for locked pages.
  virtual SizeUpdate UpdateSize(const Request& request, Ino ino) = 0;
  // Makes the kernel look the name up again. Waits for the lock of its directory. The entry stays
  // hashed, so working directories and mounts below it are not affected. Needs expires_entries.
  virtual void ExpireEntry(const Place& name) = 0;
  // Unhashes the entry, and frees it if nothing uses it. Waits like ExpireEntry.
  virtual void DropEntry(const Place& name) = 0;
};

}  // namespace metaring::fusefs::vfs

#endif  // METARING_FUSEFS_VFS_BASE_KERNEL_H_
