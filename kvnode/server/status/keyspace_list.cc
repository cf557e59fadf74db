// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/status/keyspace_list.h"

#include <array>
#include <nlohmann/json.hpp>

namespace metaring::server {
namespace {

struct VolumeGauge {
  const char* field;  // of VolumeJson
  const char* name;
  const char* help;
  double divisor = 1;
};

constexpr std::array kVolumeGauges{
    VolumeGauge{"bytes_used", "metaring_volume_used_bytes", "Size of the file content, by volume."},
    VolumeGauge{"inodes_used", "metaring_volume_inodes", "Files and directories, by volume."},
    VolumeGauge{"max_bytes", "metaring_volume_quota_bytes",
                "The max_bytes of each volume that has this quota."},
    VolumeGauge{"max_inodes", "metaring_volume_quota_inodes",
                "The max_inodes of each volume that has this quota."},
    VolumeGauge{"mounts", "metaring_volume_mounts", "Registered mounts, by volume."},
    VolumeGauge{"snapshots", "metaring_volume_snapshots", "Snapshots, by volume."},
    VolumeGauge{"newest_snapshot_ms", "metaring_volume_newest_snapshot_timestamp_seconds",
                "Time of each volume's newest snapshot, in seconds since 1970.", 1000},
    VolumeGauge{"snapshot_bytes_held", "metaring_volume_snapshot_held_bytes",
                "Bytes that snapshots hold in one replica, by volume."},
    VolumeGauge{"schedule_failing", "metaring_volume_snapshot_schedule_failing",
                "1 if the volume's snapshot schedule is failing, 0 if it works."},
};

nlohmann::json VolumeJson(const VolumeFigures& volume) {
  nlohmann::json to = {{"name", volume.name}};
  if (const auto& usage = volume.usage) {
    to["bytes_used"] = usage->bytes;
    to["inodes_used"] = usage->inodes;
    to["mounts"] = usage->mounts;
    if (usage->bytes_max != 0) to["max_bytes"] = usage->bytes_max;
    if (usage->inodes_max != 0) to["max_inodes"] = usage->inodes_max;
  }
  if (const auto& snapshots = volume.snapshots) {
    to["snapshots"] = snapshots->count;
    if (snapshots->newest_ms != 0) to["newest_snapshot_ms"] = snapshots->newest_ms;
    if (snapshots->bytes_held) to["snapshot_bytes_held"] = *snapshots->bytes_held;
    if (const auto& failure = snapshots->schedule_failure) {
      to["schedule_failing"] = failure->empty() ? 0 : 1;
      if (!failure->empty()) to["schedule_failure"] = *failure;
    }
  }
  return to;
}

nlohmann::json IsVolumeJson(const placement::KeyspaceInfo& keyspace,
                            const VolumeCache::Listing& volumes) {
  if (!MayBeVolume(keyspace)) return false;
  for (const VolumeFigures& each : volumes.candidates) {
    if (each.name == keyspace.name && each.is_volume) return *each.is_volume;
  }
  return nullptr;
}

}  // namespace

nlohmann::json KeyspacesJson(const std::vector<placement::KeyspaceInfo>& keyspaces,
                             const VolumeCache::Listing& volumes) {
  nlohmann::json list = nlohmann::json::array();
  for (const placement::KeyspaceInfo& keyspace : keyspaces) {
    if (list.size() == VolumeCache::kListedMax) break;
    const bool all = keyspace.options.write_ack == placement::WriteAck::kAllInSync;
    list.push_back({{"name", keyspace.name},
                    {"replicas", keyspace.options.replicas},
                    {"write_ack", all ? "all_in_sync" : "majority"},
                    {"volume", IsVolumeJson(keyspace, volumes)}});
    if (keyspace.options.IsEventual()) {
      list.back().update({{"mode", "eventual"},
                          {"conflict", ConflictName(keyspace.options.conflict)},
                          {"consistency", ConsistencyName(keyspace.options.consistency)}});
    }
  }
  return list;
}

nlohmann::json VolumesJson(const VolumeCache::Listing& volumes) {
  nlohmann::json list = nlohmann::json::array();
  for (const VolumeFigures& each : volumes.candidates) {
    if (each.is_volume == true) list.push_back(VolumeJson(each));
  }
  return list;
}

void AddVolumes(metrics::Families& families, const VolumeCache::Listing& volumes) {
  const nlohmann::json list = VolumesJson(volumes);
  for (const VolumeGauge& gauge : kVolumeGauges) {
    families.Gauge(gauge.name, gauge.help);
    for (const nlohmann::json& volume : list) {
      if (!volume.contains(gauge.field)) continue;
      families.Add(volume.at(gauge.field).get<double>() / gauge.divisor,
                   {{"volume", volume.at("name").get<std::string>()}});
    }
  }
  families
      .Gauge("metaring_volumes_omitted",
             "Possible volumes that this node leaves out because it reports at most 100.")
      .Add(static_cast<double>(volumes.omitted));
}

}  // namespace metaring::server
