// SPDX-License-Identifier: Apache-2.0
//
// FuseKernel: the core's view of Linux. It sends notifications through the FUSE session, and reads
// from /proc what a request does not say about its caller.
#ifndef METARING_FUSEFS_MOUNT_KERNEL_FUSE_KERNEL_H_
#define METARING_FUSEFS_MOUNT_KERNEL_FUSE_KERNEL_H_

#include "fusefs/cache/node_aliases.h"
#include "fusefs/mount/kernel/fuse_api.h"
#include "fusefs/mount/kernel/kernel_io.h"
#include "fusefs/mount/kernel/own_files.h"
#include "fusefs/vfs/base/kernel.h"

namespace metaring::fusefs::mount {

// Thread-safe.
class FuseKernel final : public vfs::Kernel {
 public:
  KernelIo& io() { return io_; }
  const KernelIo& io() const { return io_; }
  // Before the first notification. Both are used until the last one.
  void Attach(fuse_session* session, const NodeAliases& aliases) {
    session_ = session;
    aliases_ = &aliases;
  }
  // Before the first request.
  void set_own_files(OwnFiles files) { own_files_ = std::move(files); }

  bool expires_entries() const override { return io_.expires_entries(); }
  bool maps_direct_io() const override { return io_.maps_direct_io(); }
  bool IsServing(Ino ino) const override { return io_.IsServing(ino.value()); }

  std::optional<bool> IsInGroup(const vfs::Request& request, uint32_t gid) const override;
  bool HasCapability(const vfs::Request& request, int capability,
                     const Inode& inode) const override;
  bool CallsThroughDescriptor(const vfs::Request& request) const override;
  bool IsRenaming(const vfs::Request& request) const override;
  std::optional<bool> IsSeeking(const vfs::Request& request) const override;
  std::optional<bool> IsTruncating(const vfs::Request& request) const override;
  std::optional<size_t> WriteSize(const vfs::Request& request) const override;
  bool MayWorkUnderAny(const vfs::Request& request,
                       std::span<const LockHolder> locks) const override;

  // Drops the attributes and pages of an inode that only the kernel still knows.
  void DropNode(uint64_t node_id) { InvalidateNode(node_id, 0, 0); }
  void PrepareToNotify() override;
  bool DropAttributes(Ino ino) override;
  void DropPages(Ino ino, int64_t offset, int64_t length) override;
  void RaiseSize(Ino ino, int64_t size) override;
  SizeUpdate UpdateSize(const vfs::Request& request, Ino ino) override;
  void ExpireEntry(const Place& name) override;
  void DropEntry(const Place& name) override { InvalidateEntry(name, 0); }

 private:
  void InvalidateEntry(const Place& name, uint32_t flags);
  // Both are false if the kernel does not have the inode.
  bool InvalidateNode(uint64_t node_id, int64_t offset, int64_t length);
  bool Notify(std::span<iovec> parts) const;

  KernelIo io_;
  fuse_session* session_ = nullptr;
  const NodeAliases* aliases_ = nullptr;
  OwnFiles own_files_;
};

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_KERNEL_FUSE_KERNEL_H_
