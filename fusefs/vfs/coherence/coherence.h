// SPDX-License-Identifier: Apache-2.0
//
// Coherence: gives replies the timeouts that keep the kernel's caches within the mount's leases.
//
// A reply gets a timeout only if a lease has covered its content since the request began, and the
// grant is recorded (cache/kernel_grants.h). Recalls invalidates those grants before the lease is
// released. Without leases (an embedded volume, cluster version 1, delegation=off) replies get the
// timeouts of the mount options, as far as MayCacheName allows.
#ifndef METARING_FUSEFS_VFS_COHERENCE_COHERENCE_H_
#define METARING_FUSEFS_VFS_COHERENCE_COHERENCE_H_

#include "fusefs/cache/kernel_grants.h"
#include "fusefs/cache/stale_retries.h"
#include "fusefs/vfs/coherence/kernel_pages.h"
#include "fusefs/vfs/coherence/reply_gate.h"
#include "fusefs/vfs/state/attributes.h"

namespace metaring::fusefs::vfs {

// Timeouts are in seconds.
struct AttributeReply {
  Inode inode;
  double timeout = 0;
};
struct EntryReply {
  AttributeReply attributes;  // inode number 0: the name is missing
  double timeout = 0;
  uint64_t node_id = 0;
  uint32_t revivals = 0;  // InodeTable::RevivalsOf
};

// Thread-safe. All that it refers to outlives it. Call it just before the reply.
class Coherence {
 public:
  struct Parts {
    const Options& options;
    const Clock& clock;
    LeasedKv* leases;      // may be null
    KernelGrants* grants;  // null without leases
    InodeTable& inodes;
    StaleRetries& retries;
    Attributes& attributes;
    KernelPages& pages;
    Kernel& kernel;
    ReplyGate& gate;
  };
  explicit Coherence(const Parts& parts) : parts_(parts) {}

  // Counts one reference of the kernel, unless it fails. `node` was read after `mark`. `name` is
  // the place of the entry; an empty one is never cached under leases.
  Result<EntryReply> GiveEntry(const Request& request, const Node& node, FlushMark mark,
                               const Place& name);
  double MissingEntryTimeout(const Request& request, const Place& name);
  // `before_read`: the kernel is about to read cached pages; this may wait for it to drop them.
  Result<AttributeReply> GiveAttributes(const Request& request, Inode inode, bool before_read);
  AttributeReply GiveSetattrReply(const Request& request, Inode inode, bool sets_size);

  // The kernel would carry the cached entry `from` to a name that no lease covers.
  bool WouldEscapeLease(const Place& from, const Place& to) const;

 private:
  struct KernelInode {
    Inode inode;
    uint64_t node_id = 0;
  };

  Result<KernelInode> PrepareEntry(const Node& node, FlushMark mark);
  bool MayCacheAttributes(const Inode& inode) const;
  bool MayCacheName(const Inode& inode) const;
  double GrantAttributes(const Request& request, const Inode& inode, const Place& record);
  double GrantEntry(const Request& request, const Place& name, double timeout_seconds);
  Inode WithBlocksShown(Inode inode) const;

  const Parts parts_;
};

}  // namespace metaring::fusefs::vfs

#endif  // METARING_FUSEFS_VFS_COHERENCE_COHERENCE_H_
