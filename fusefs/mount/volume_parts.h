// SPDX-License-Identifier: Apache-2.0
//
// VolumeParts: what the operations of a mount need of its volume (ops/ops.h), put together. Between
// them and the store are, on a volume that others may mount too, what this mount owes those
// (session/writer.h) and what it remembers.
#ifndef METARING_FUSEFS_MOUNT_VOLUME_PARTS_H_
#define METARING_FUSEFS_MOUNT_VOLUME_PARTS_H_

#include <memory>

#include "fusefs/mount/options.h"
#include "fusefs/mount/source.h"
#include "fusefs/mount/writeback_parts.h"
#include "fusefs/ops/append_ids.h"
#include "fusefs/ops/ops.h"
#include "fusefs/session/leased_kv.h"
#include "fusefs/session/writer_kv.h"

namespace metaring::fusefs::mount {

// Opens the mount's lease session. Null for an embedded volume, with delegation=off or
// read_mode=stale, and on a cluster below version 2.
Result<std::unique_ptr<LeasedKv>> OpenLeases(const OpenedVolume& opened,
                                             const MountOptions& options, const Clock& clock);

// Constant, of thread-safe parts.
class VolumeParts {
 public:
  // `opened` and `clock` outlive it. `leased` may be null.
  VolumeParts(const OpenedVolume& opened, std::unique_ptr<LeasedKv> leased,
              const MountOptions& options, const Clock& clock);
  // Tells the others that this mount changes nothing any more.
  ~VolumeParts();
  VolumeParts(const VolumeParts&) = delete;
  VolumeParts& operator=(const VolumeParts&) = delete;

  const bool shared;
  LeasedKv* const leases;  // null: the mount takes none
  // Null: this mount changes nothing, or is the only one by the store's lock.
  const std::unique_ptr<Writer> writer;

 private:
  const std::unique_ptr<client::Kv> leased_kv_;  // owns `leases`
  client::Kv& store_;
  const std::unique_ptr<WriterKv> writer_kv_;

 public:
  const std::unique_ptr<WritebackParts> buffered;  // null without `-o writeback`
  // Null: the reads of a store in this process cost less than remembering them, or `buffered` has
  // the cache.
  const std::unique_ptr<RecentRecords> recent;
  InoAllocator inos;
  UsageLedger usage;
  Epochs epochs;
  AppendIds append_ids;
  const Context context;

  writeback::Buffer* buffer() const { return buffered ? &buffered->buffer() : nullptr; }
  const RecentRecords* cache() const { return buffered ? buffered->recent() : recent.get(); }

 private:
  client::Kv& TopKv() const;
};

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_VOLUME_PARTS_H_
