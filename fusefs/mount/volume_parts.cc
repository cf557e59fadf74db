// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/volume_parts.h"

#include <chrono>
#include <cmath>
#include <utility>

#include "fusefs/mount/cluster_refusals.h"
#include "kvnode/base/logging.h"
#include "kvnode/client/remote/lease_session.h"

namespace metaring::fusefs::mount {

Result<std::unique_ptr<LeasedKv>> OpenLeases(const OpenedVolume& opened,
                                             const MountOptions& options, const Clock& clock) {
  if (!opened.cluster || !options.delegation) return nullptr;
  if (opened.cluster->options().read_mode == client::ReadMode::kStale) return nullptr;
  client::LeaseOptions wanted;
  wanted.term = std::chrono::milliseconds(std::llround(options.lease_seconds * 1000));
  wanted.may_write = !options.read_only;
  const auto open = [&opened](client::LeaseOptions complete) {
    return client::OpenLeaseSession(*opened.cluster, opened.kv->slots().keyspace,
                                    std::move(complete));
  };
  auto leases = LeasedKv::Open(open, std::move(wanted), clock);
  if (leases || leases.error().code != ErrorCode::kUnsupported) return leases;
  LogWarn("mount",
          "running without leases, so the changes of other mounts are seen late and metadata is "
          "not cached: {}; remount after `kvctl cluster upgrade`",
          leases.error().message);
  return nullptr;
}

VolumeParts::VolumeParts(const OpenedVolume& opened, std::unique_ptr<LeasedKv> leased,
                         const MountOptions& options, const Clock& clock)
    : shared(opened.cluster != nullptr),
      leases(leased.get()),
      writer(shared && !options.read_only
                 ? std::make_unique<Writer>(*opened.kv, opened.volume, clock, NewWriterId())
                 : nullptr),
      leased_kv_(leased ? std::make_unique<ClusterRefusals>(std::move(leased)) : nullptr),
      store_(leased_kv_ ? *leased_kv_ : *opened.kv),
      writer_kv_(writer ? std::make_unique<WriterKv>(store_, *writer) : nullptr),
      buffered(WritebackParts::Open({writer ? *writer_kv_ : store_, shared, leases, writer.get()},
                                    options, clock)),
      recent(shared && !buffered
                 ? std::make_unique<RecentRecords>(writer ? *writer_kv_ : store_, clock, leases)
                 : nullptr),
      inos(TopKv()),
      usage(shared ? Counting::kBesideDirectories : Counting::kInVolume),
      append_ids(NewWriterId().value()),
      context{TopKv(),
              opened.volume,
              inos,
              usage,
              clock,
              recent.get(),
              shared,
              shared ? &epochs : nullptr,
              shared ? &append_ids : nullptr} {}

client::Kv& VolumeParts::TopKv() const {
  if (buffered) return buffered->kv();
  return recent ? *recent : store_;
}

VolumeParts::~VolumeParts() {
  if (!writer) return;
  if (const Status left = writer->Leave(); !left) {
    LogInfo("mount",
            "cannot deregister as a writer; mounts of release 0.1.0 get no delegation until the "
            "entry expires: {}",
            left.error().message);
  }
}

}  // namespace metaring::fusefs::mount
