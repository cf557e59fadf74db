// SPDX-License-Identifier: Apache-2.0
//
// TestKernel: a kernel that caches nothing and cannot see its callers. It passes invalidations on.
#ifndef METARING_TESTS_UNIT_FUSEFS_VFS_TEST_KERNEL_H_
#define METARING_TESTS_UNIT_FUSEFS_VFS_TEST_KERNEL_H_

#include <functional>

#include "fusefs/vfs/base/invalidator.h"

namespace metaring::fusefs::vfs {

// Thread-safe. Set the data members before the first request.
class TestKernel final : public Kernel {
 public:
  bool expires_entries() const override { return true; }
  bool maps_direct_io() const override { return true; }
  bool IsServing(Ino) const override { return false; }
  std::optional<bool> IsInGroup(const Request&, uint32_t) const override { return std::nullopt; }
  bool HasCapability(const Request&, int, const Inode&) const override { return false; }
  bool CallsThroughDescriptor(const Request&) const override { return false; }
  bool IsRenaming(const Request&) const override { return is_renaming; }
  std::optional<bool> IsSeeking(const Request&) const override { return false; }
  std::optional<bool> IsTruncating(const Request&) const override { return std::nullopt; }
  std::optional<size_t> WriteSize(const Request&) const override { return {}; }
  bool MayWorkUnderAny(const Request&, std::span<const LockHolder>) const override { return false; }

  void PrepareToNotify() override {}
  SizeUpdate UpdateSize(const Request&, Ino) override { return SizeUpdate::kUnavailable; }
  bool DropAttributes(Ino ino) override {
    told(ino, Stale::kAttributes);
    return true;
  }
  void DropPages(Ino ino, int64_t, int64_t) override { told(ino, Stale::kContent); }
  void RaiseSize(Ino, int64_t) override {}
  void ExpireEntry(const Place&) override {}
  void DropEntry(const Place& name) override { entry_dropped(name); }

  std::function<void(Ino, Stale)> told = [](Ino, Stale) {};
  std::function<void(const Place&)> entry_dropped = [](const Place&) {};
  bool is_renaming = false;
};

}  // namespace metaring::fusefs::vfs

#endif  // METARING_TESTS_UNIT_FUSEFS_VFS_TEST_KERNEL_H_
