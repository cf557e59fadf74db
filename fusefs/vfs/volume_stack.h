// SPDX-License-Identifier: Apache-2.0
//
// VolumeStack: the layers between the operations of a mount (ops/ops.h) and its volume.
//
//   ops -> RecentRecords or BufferedKv -> GatedKv -> WriterKv -> LeasedKv -> the cluster
//   ops -> (BufferedKv) -> an embedded store
#ifndef METARING_FUSEFS_VFS_VOLUME_STACK_H_
#define METARING_FUSEFS_VFS_VOLUME_STACK_H_

#include <functional>
#include <memory>

#include "fusefs/meta/quota.h"
#include "fusefs/meta/quota_ledger.h"
#include "fusefs/ops/append_ids.h"
#include "fusefs/ops/ops.h"
#include "fusefs/session/leased_kv.h"
#include "fusefs/session/writer_kv.h"
#include "fusefs/vfs/base/options.h"
#include "fusefs/vfs/gated_kv.h"
#include "fusefs/writeback/buffered_kv.h"
#include "fusefs/writeback/leased_store.h"

namespace metaring::fusefs::vfs {

// A volume as it was opened. All that it refers to outlives the mount.
struct VolumeAccess {
  client::Kv& kv;  // without a cache or leases
  const Volume& volume;
  const Clock& clock;
  std::unique_ptr<LeasedKv> leases = nullptr;  // null: the mount takes none
  // Of an embedded store: as writeback::Store::granted_bytes.
  std::function<uint64_t()> granted_bytes = [] { return UINT64_MAX; };
};

// Constant, and made of thread-safe parts.
class VolumeStack {
 public:
  // With Options::writeback, a shared volume must have leases. `gate` admits each change of a
  // shared volume that is not buffered.
  VolumeStack(VolumeAccess access, const Options& options, GatedKv::Gate gate);
  ~VolumeStack();
  VolumeStack(const VolumeStack&) = delete;
  VolumeStack& operator=(const VolumeStack&) = delete;

  const Context& context() const { return context_; }
  // Bypasses the mount's caches, buffer and leases.
  client::Kv& raw_kv() const { return raw_kv_; }
  // Each of these may be null.
  LeasedKv* leases() const { return leases_; }
  Writer* writer() const { return writer_.get(); }
  writeback::Buffer* buffer() const { return buffer_.get(); }
  const RecentRecords* cache() const;

 private:
  client::Kv& BelowCaches() const;
  client::Kv& TopKv() const;
  std::unique_ptr<writeback::Store> NewBufferStore(const VolumeAccess& access, bool shared);

  Random random_;
  client::Kv& raw_kv_;
  LeasedKv* const leases_;
  const std::unique_ptr<client::Kv> leased_kv_;  // owns `leases_`
  const std::unique_ptr<Writer> writer_;
  const std::unique_ptr<WriterKv> writer_kv_;
  const std::unique_ptr<GatedKv> gated_kv_;
  writeback::LeasedStore* leased_store_ = nullptr;  // is `buffer_store_`, or null
  const std::unique_ptr<writeback::Store> buffer_store_;
  const std::unique_ptr<writeback::Buffer> buffer_;
  const std::unique_ptr<writeback::BufferedKv> buffered_kv_;
  const std::unique_ptr<Coverage> snapshot_coverage_;
  // Null with a buffer, which has its own, and for an embedded store, whose reads are as cheap.
  const std::unique_ptr<RecentRecords> recent_;
  InoAllocator inos_;
  UsageLedger usage_;
  Quota quota_;
  QuotaLedger directory_quotas_;
  Epochs epochs_;
  AppendIds append_ids_;
  const Context context_;
};

}  // namespace metaring::fusefs::vfs

#endif  // METARING_FUSEFS_VFS_VOLUME_STACK_H_
