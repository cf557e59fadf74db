// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/eventual/eventual_summary.h"

#include <algorithm>
#include <chrono>
#include <utility>

namespace metaring::server {
namespace {

void AddDefects(const eventual::KeyspaceStatus& keyspace, const placement::ClusterMap& map,
                client::EventualStatus& status) {
  const auto name = [&] {
    return std::ranges::find(map.keyspaces, keyspace.keyspace, &placement::KeyspaceInfo::id)->name;
  };
  if (keyspace.damaged > 0) {
    status.damaged += keyspace.damaged;
    status.damaged_keyspace = name();
    status.damaged_key = keyspace.damaged_key;
  }
  const std::chrono::milliseconds stamp(keyspace.future_stamp_ms);
  if (stamp > status.future_stamp.value_or(std::chrono::milliseconds(0))) {
    status.future_stamp = stamp;
    status.future_keyspace = name();
  }
}

}  // namespace
namespace {

constexpr size_t kStuckGroupsMax = 64;  // limits the size of a heartbeat

placement::ByKeyspace<placement::SlotSet> StuckSlotsOf(const eventual::DriverStatus& driver) {
  placement::ByKeyspace<placement::SlotSet> stuck;
  for (const eventual::KeyspaceStatus& keyspace : driver.keyspaces) {
    if (stuck.groups.size() < kStuckGroupsMax) {
      stuck.Add(keyspace.keyspace, keyspace.stuck);
    } else if (!keyspace.stuck.empty()) {
      // Reporting too many slots only delays them.
      stuck.groups.back().keyspaces.insert(keyspace.keyspace);
      stuck.groups.back().slots.insert(keyspace.stuck.begin(), keyspace.stuck.end());
    }
  }
  return stuck;
}

}  // namespace

EventualSummary EventualSummary::Of(const eventual::DriverStatus& driver,
                                    const placement::ClusterMap& map) {
  EventualSummary summary;
  summary.counters = driver.counters;
  if (driver.keyspaces.empty()) return summary;
  client::EventualStatus status;
  for (const auto& [node, count] : driver.hints) status.hints += count;
  status.hint_bytes = driver.hint_bytes;
  int64_t agreed_at_ms = INT64_MAX;
  for (const eventual::KeyspaceStatus& keyspace : driver.keyspaces) {
    status.incoming += keyspace.slots_filling;
    status.unfilled.Add(keyspace.keyspace, keyspace.unfilled);
    status.outgoing += keyspace.slots_to_send;
    summary.records += keyspace.records;
    summary.tombstones += keyspace.tombstones;
    if (keyspace.has_doubts) summary.has_doubts = true;
    if (keyspace.has_blocked_keys) summary.has_blocked_keys = true;
    AddDefects(keyspace, map, status);
    agreed_at_ms = std::min(agreed_at_ms, keyspace.agreed_at_ms);
  }
  if (agreed_at_ms > 0) status.agreed_at = std::chrono::milliseconds(agreed_at_ms);
  summary.report = {map.epoch, status.incoming + status.outgoing,
                    driver.streamed_epoch == map.eventual.epoch, driver.holds_stray_data};
  if (map.version >= placement::kClusterVersion3) summary.report.stuck = StuckSlotsOf(driver);
  summary.status = std::move(status);
  return summary;
}

EventualSummary EventualSummary::OfFailure(std::string why) {
  EventualSummary summary;
  summary.status.emplace().failure = std::move(why);
  return summary;
}

}  // namespace metaring::server
