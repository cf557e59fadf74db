// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/instant.h"

#include <algorithm>
#include <future>
#include <random>
#include <utility>
#include <vector>

#include "kvnode/client/scan_pages.h"
#include "kvnode/placement/cluster_version.h"
#include "kvnode/placement/slot.h"

namespace metaring::ctl {
namespace {

using client::CheckpointId;

class DirectoryInstant : public Instant {
 public:
  explicit DirectoryInstant(client::OpenedKeyspace opened)
      : Instant(std::move(opened.info)), kv_(std::move(opened.kv)) {}

  size_t parts() const override { return 1; }
  Result<client::ScanPage> Scan(size_t /*part*/, const client::ScanRequest& request) override {
    return kv_->Scan(request);
  }
  Result<state::ExportPage> Export(size_t /*part*/, state::VersionCursor start) override {
    return kv_->ExportVersions({0, std::move(start), false});
  }
  Result<bool> NeedsExport() override {
    ASSIGN_OR_RETURN(const state::ExportPage page, kv_->ExportVersions({.probe = true}));
    return page.uses_ttl || info().options.history.IsOn();
  }
  std::optional<CheckpointId> id() const override { return std::nullopt; }
  Status Renew() override { return {}; }
  Status End() override { return {}; }

 private:
  const std::unique_ptr<client::EncodedKv> kv_;
};

class ClusterInstant : public Instant {
 public:
  ClusterInstant(client::RemoteCluster& cluster, const client::KeyspaceInfo& keyspace,
                 std::vector<SlotId> slots, CheckpointId id)
      : Instant(keyspace),
        cluster_(cluster),
        slots_(std::move(slots)),
        id_(id),
        kv_(cluster, keyspace, id) {}

  size_t parts() const override { return slots_.size(); }
  Result<client::ScanPage> Scan(size_t part, const client::ScanRequest& request) override {
    return kv_.ScanSlot(slots_.at(part), request);
  }
  Result<std::vector<std::optional<client::Record>>> MultiGet(
      std::span<const Bytes> keys) override {
    return kv_.MultiGet(keys);
  }
  Result<state::ExportPage> Export(size_t part, state::VersionCursor start) override {
    return kv_.ExportVersions({slots_.at(part).value(), std::move(start), false});
  }
  Result<bool> NeedsExport() override {
    if (info().options.history.IsOn()) return true;
    const auto routes = cluster_.router().routes();
    if (routes != nullptr && routes->map.version < placement::kClusterVersion2) return false;
    std::vector<std::future<Result<bool>>> probes;
    for (size_t first = 0; first < std::min(kProbeThreads, slots_.size()); ++first) {
      probes.push_back(std::async(std::launch::async, [this, first] { return Probe(first); }));
    }
    for (std::future<Result<bool>>& probe : probes) {
      Result<bool> uses_ttl = probe.get();
      if (!uses_ttl || *uses_ttl) return uses_ttl;
    }
    return false;
  }
  std::optional<CheckpointId> id() const override { return id_; }
  Status Renew() override {
    if (state::IsSnapshot(id_)) return {};
    return client::RemoteAdmin(cluster_).RenewCheckpoint(info(), id_, cluster_.DefaultDeadline());
  }
  Status End() override {
    if (state::IsSnapshot(id_)) return {};
    return client::RemoteAdmin(cluster_).DropCheckpoint(info(), id_, cluster_.DefaultDeadline());
  }

 private:
  static constexpr size_t kProbeThreads = 8;

  // Whether one of a thread's share of the slots has had a TTL.
  Result<bool> Probe(size_t first) {
    for (size_t part = first; part < slots_.size(); part += kProbeThreads) {
      ASSIGN_OR_RETURN(const state::ExportPage page,
                       kv_.ExportVersions({slots_[part].value(), {}, true}));
      if (page.uses_ttl) return true;
    }
    return false;
  }

  client::RemoteCluster& cluster_;
  const std::vector<SlotId> slots_;
  const CheckpointId id_;
  client::RemoteKv kv_;
};

// Its id only tells backups apart. It never ends.
class EventualInstant : public Instant {
 public:
  EventualInstant(client::RemoteCluster& cluster, const client::KeyspaceInfo& keyspace,
                  std::vector<SlotId> slots, CheckpointId id)
      : Instant(keyspace),
        slots_(std::move(slots)),
        id_(id),
        level_(cluster.options().consistency.value_or(client::Consistency::kAll)),
        kv_(cluster, keyspace) {}

  size_t parts() const override { return slots_.size(); }
  // The next page may have another coordinator, so the scan continues by key.
  Result<client::ScanPage> Scan(size_t part, const client::ScanRequest& request) override {
    using Kind = client::ScanCursor::Kind;
    client::ScanRequest next = request;
    if (!next.cursor.empty()) {
      next.cursor.pop_back();
      next.cursor = client::EncodeScanCursor({Kind::kAfter, next.cursor, {}});
    }
    for (;;) {
      ASSIGN_OR_RETURN(const client::ScanStep step, client::NextStep(next, true));
      ASSIGN_OR_RETURN(client::ScanPage page, kv_.ScanSlot(slots_.at(part), step.request, level_));
      if (page.cursor.empty() && !step.rest) return page;
      if (!page.items.empty()) {
        page.cursor = page.items.back().key + '\0';
        return page;
      }
      next.cursor = client::EncodeScanCursor({Kind::kFrom, *step.rest, {}});
    }
  }
  Result<state::ExportPage> Export(size_t part, state::VersionCursor start) override {
    return kv_.ExportVersions({slots_.at(part).value(), std::move(start), false});
  }
  Result<bool> NeedsExport() override { return info().options.history.IsOn(); }
  std::optional<CheckpointId> id() const override { return id_; }
  Status Renew() override { return {}; }
  Status End() override { return {}; }

 private:
  const std::vector<SlotId> slots_;
  const CheckpointId id_;
  const client::Consistency level_;
  client::RemoteKv kv_;
};

std::vector<SlotId> SlotsWithKeys(const client::KeyspaceInfo& keyspace, uint32_t ring_size) {
  if (keyspace.options.placement == client::Placement::kWhole) {
    return {placement::SlotOf(keyspace, ByteView(), ring_size)};
  }
  std::vector<SlotId> slots;
  for (uint32_t slot = 0; slot < ring_size; ++slot) {
    slots.emplace_back(static_cast<uint16_t>(slot));
  }
  return slots;
}

// No node knows this id, so its upper bits name the cluster. They are zero in the ids of 0.2.0.
Result<CheckpointId> EventualInstantId(client::RemoteCluster& cluster,
                                       std::optional<CheckpointId> resumed) {
  constexpr int kRandomBits = 33;
  constexpr uint64_t kTagsMax = 1 << 28;
  ASSIGN_OR_RETURN(const client::ClusterMap map,
                   client::RemoteAdmin(cluster).GetClusterMap(cluster.DefaultDeadline()));
  const uint64_t tag = Xxh3(map.cluster_id, 0) % kTagsMax + 1;
  if (!resumed) return CheckpointId((tag << kRandomBits) + std::random_device()());
  const uint64_t found = resumed->value() >> kRandomBits;
  if (found == 0 || found == tag) return *resumed;
  return Fail(ErrorCode::kFormatMismatch, "the file is a backup of another cluster");
}

}  // namespace

Result<std::unique_ptr<Instant>> InstantOfDirectory(client::Embedded& store,
                                                    const std::string& keyspace,
                                                    const InstantOptions& options) {
  if (options.id) {
    return Fail(ErrorCode::kUnsupported,
                "a backup of an embedded store cannot be resumed; start it again");
  }
  ASSIGN_OR_RETURN(client::OpenedKeyspace opened, store.OpenEncoded(keyspace));
  return std::make_unique<DirectoryInstant>(std::move(opened));
}

Result<std::unique_ptr<Instant>> InstantOfCluster(client::RemoteCluster& cluster,
                                                  const client::KeyspaceInfo& keyspace,
                                                  uint32_t ring_size,
                                                  const InstantOptions& options) {
  if (keyspace.options.IsEventual()) {
    ASSIGN_OR_RETURN(const CheckpointId id, EventualInstantId(cluster, options.id));
    return std::make_unique<EventualInstant>(cluster, keyspace, SlotsWithKeys(keyspace, ring_size),
                                             id);
  }
  client::RemoteAdmin admin(cluster);
  CheckpointId id;
  if (options.id) {
    id = *options.id;
    if (!state::IsSnapshot(id)) {
      RETURN_IF_ERROR(admin.RenewCheckpoint(keyspace, id, cluster.DefaultDeadline()));
    }
  } else {
    ASSIGN_OR_RETURN(id, admin.CreateCheckpoint(keyspace, options.idle, cluster.DefaultDeadline()));
  }
  return std::make_unique<ClusterInstant>(cluster, keyspace, SlotsWithKeys(keyspace, ring_size),
                                          id);
}

}  // namespace metaring::ctl
