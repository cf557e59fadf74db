// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/copy/version_sink.h"

#include <map>
#include <utility>

#include "fusefs/meta/keys.h"
#include "kvnode/client/remote/remote_admin.h"
#include "kvnode/placement/cluster_version.h"
#include "kvnode/placement/slot.h"

namespace metaring::ctl {
namespace {

// Each version of an lww import is a write in flight on the node.
constexpr size_t kEventualImportMax = 64;

}  // namespace

Result<bool> ImportsRecords(client::RemoteCluster& cluster, const client::KeyspaceInfo& target) {
  if (target.options.conflict == placement::Conflict::kSiblings) return false;
  ASSIGN_OR_RETURN(const client::ClusterMap map,
                   client::RemoteAdmin(cluster).GetClusterMap(cluster.DefaultDeadline()));
  return map.version >= placement::kClusterVersion3;
}

std::vector<client::KeyVersion> AsOldestVersions(std::vector<client::ScanItem> items) {
  std::vector<client::KeyVersion> versions;
  versions.reserve(items.size());
  for (client::ScanItem& item : items) {
    versions.push_back({.key = std::move(item.key),
                        .version = 1,
                        .value = std::move(item.record.value),
                        .codec = item.record.codec});
  }
  return versions;
}

Status VersionSink::Add(std::vector<client::KeyVersion> versions) {
  std::vector<client::KeyVersion> now;
  const bool may_be_volume = !target_.info.options.IsEventual();
  for (client::KeyVersion& each : versions) {
    ++records_;
    bytes_ += each.key.size() + each.value.size();
    if (may_be_volume && each.key == fusefs::keys::Volume()) {
      const MutexLock lock(mutex_);
      volume_.push_back(std::move(each));
    } else if (may_be_volume && IsClientKey(each.key)) {
      const MutexLock lock(mutex_);
      clients_.push_back(std::move(each));
    } else {
      now.push_back(std::move(each));
    }
  }
  return Import(std::move(now));
}

Status VersionSink::End() {
  std::vector<client::KeyVersion> last;
  {
    const MutexLock lock(mutex_);
    last.swap(volume_.empty() ? clients_ : volume_);
  }
  return Import(std::move(last));
}

Status VersionSink::EndBefore(RecordSink& increments) {
  std::vector<client::KeyVersion> volume;
  if (!target_.info.options.history.IsOn()) {  // a volume has no history
    const MutexLock lock(mutex_);
    volume.swap(volume_);
  }
  if (volume.empty()) return End();
  // The other sink counts them.
  records_ -= volume.size();
  for (const client::KeyVersion& each : volume) bytes_ -= each.key.size() + each.value.size();
  return increments.Change(std::move(volume));
}

Status VersionSink::Import(std::vector<client::KeyVersion> versions) const {
  const size_t count_max =
      target_.info.options.IsEventual() ? kEventualImportMax : state::kImportVersionsMax;
  std::map<SlotId, std::vector<client::KeyVersion>> by_slot;
  for (client::KeyVersion& each : versions) {
    const SlotId slot = placement::SlotOf(target_.info, each.key, ring_size_);
    by_slot[slot].push_back(std::move(each));
  }
  for (auto& [slot, of_slot] : by_slot) {
    std::vector<client::KeyVersion> batch;
    size_t batch_bytes = 0;
    for (client::KeyVersion& each : of_slot) {
      const size_t bytes = each.key.size() + each.value.size();
      if (!batch.empty() &&
          (batch.size() == count_max || batch_bytes + bytes > state::kImportBytesMax)) {
        RETURN_IF_ERROR(target_.kv->ImportVersions(std::exchange(batch, {})));
        batch_bytes = 0;
      }
      batch_bytes += bytes;
      batch.push_back(std::move(each));
    }
    RETURN_IF_ERROR(target_.kv->ImportVersions(std::move(batch)));
  }
  return {};
}

}  // namespace metaring::ctl
