// SPDX-License-Identifier: Apache-2.0
#include "fusefs/vfs/volume_stack.h"

#include "fusefs/ops/space.h"
#include "fusefs/vfs/cluster_refusals.h"
#include "fusefs/vfs/snapshot_coverage.h"

namespace metaring::fusefs::vfs {
namespace {

writeback::BufferOptions WithClientId(writeback::BufferOptions options, uint64_t random) {
  options.client_id = random | 1;
  return options;
}

}  // namespace

VolumeStack::VolumeStack(VolumeAccess access, const Options& options, GatedKv::Gate gate)
    : random_(options.seed),
      raw_kv_(access.kv),
      leases_(access.leases.get()),
      leased_kv_(access.leases ? std::make_unique<ClusterRefusals>(std::move(access.leases))
                               : nullptr),
      writer_(options.shared && !options.read_only
                  ? std::make_unique<Writer>(raw_kv_, access.volume, access.clock,
                                             WritersRecord::Id{random_.Next() | 1})
                  : nullptr),
      writer_kv_(writer_ ? std::make_unique<WriterKv>(leased_kv_ ? *leased_kv_ : raw_kv_, *writer_)
                         : nullptr),
      gated_kv_(writer_kv_ ? std::make_unique<GatedKv>(*writer_kv_, std::move(gate)) : nullptr),
      buffer_store_(options.writeback ? NewBufferStore(access, options.shared) : nullptr),
      buffer_(options.writeback ? std::make_unique<writeback::Buffer>(
                                      *buffer_store_, access.clock,
                                      WithClientId(*options.writeback, random_.Next()))
                                : nullptr),
      buffered_kv_(
          buffer_ ? std::make_unique<writeback::BufferedKv>(*buffer_, writeback::Role::kRequest)
                  : nullptr),
      snapshot_coverage_(options.is_snapshot ? std::make_unique<SnapshotCoverage>(access.clock)
                                             : nullptr),
      recent_(options.shared && !buffer_
                  ? std::make_unique<RecentRecords>(
                        BelowCaches(), access.clock,
                        snapshot_coverage_ ? snapshot_coverage_.get() : leases_)
                  : nullptr),
      inos_(TopKv()),
      usage_(options.shared ? Counting::kBesideDirectories : Counting::kInVolume),
      quota_(LimitsOf(access.volume.options)),
      directory_quotas_(TopKv(), access.clock, buffer_ ? Counting::kInVolume : usage_.counting()),
      append_ids_(random_.Next()),
      context_{.kv = TopKv(),
               .volume = access.volume,
               .inos = inos_,
               .usage = usage_,
               .clock = access.clock,
               .recent = recent_.get(),
               .shared = options.shared,
               .epochs = options.shared ? &epochs_ : nullptr,
               .append_ids = options.shared ? &append_ids_ : nullptr,
               .quota = &quota_,
               .directory_quotas = &directory_quotas_} {
  if (leased_store_ != nullptr) leased_store_->Attach(*buffer_);
}

VolumeStack::~VolumeStack() {
  if (leased_store_ != nullptr) leased_store_->Detach();
}

std::unique_ptr<writeback::Store> VolumeStack::NewBufferStore(const VolumeAccess& access,
                                                              bool shared) {
  if (!shared) return std::make_unique<writeback::LocalStore>(raw_kv_, access.granted_bytes);
  auto store = std::make_unique<writeback::LeasedStore>(*leases_, BelowCaches(), writer_.get(),
                                                        access.clock);
  leased_store_ = store.get();
  return store;
}

client::Kv& VolumeStack::BelowCaches() const {
  if (gated_kv_) return *gated_kv_;
  return leased_kv_ ? *leased_kv_ : raw_kv_;
}

client::Kv& VolumeStack::TopKv() const {
  if (buffered_kv_) return *buffered_kv_;
  return recent_ ? *recent_ : BelowCaches();
}

const RecentRecords* VolumeStack::cache() const {
  return leased_store_ != nullptr ? &leased_store_->recent() : recent_.get();
}

}  // namespace metaring::fusefs::vfs
