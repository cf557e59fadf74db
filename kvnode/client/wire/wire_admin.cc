// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/wire/wire_admin.h"

#include <string>
#include <utility>

#include "kvnode/client/wire/wire_checks.h"

namespace metaring::client {
// --- keyspaces -----------------------------------------------------------------------------------

wire::Keyspace ToWire(KeyspaceInfo info) {
  const KeyspaceOptions& options = info.options;
  wire::Keyspace to;
  if (info.id != KeyspaceId{}) to.__set_id(static_cast<int32_t>(info.id.value()));
  to.__set_mode(static_cast<wire::Mode::type>(options.mode));
  to.__set_replicas(static_cast<int32_t>(options.replicas));
  // Released clients reject a map with a larger number in `replicas`.
  if (options.IsEventual() && options.replicas > kReplicasMax) {
    to.__set_many_replicas(std::exchange(to.replicas, static_cast<int32_t>(kReplicasMax)));
  }
  if (options.consistency != Consistency::kQuorum) {
    to.__set_consistency(static_cast<wire::Consistency::type>(options.consistency));
  }
  to.__set_write_ack(static_cast<wire::WriteAck::type>(options.write_ack));
  to.__set_placement(static_cast<wire::Placement::type>(options.placement));
  to.__set_compression(static_cast<wire::Compression::type>(options.compression));
  to.__set_compression_bytes_min(static_cast<int32_t>(options.compression_bytes_min));
  if (options.conflict != placement::Conflict::kLww) {
    to.__set_conflict(static_cast<wire::Conflict::type>(options.conflict));
  }
  if (options.filled_from != 0) to.__set_filled_from(static_cast<int64_t>(options.filled_from));
  const HistoryPolicy& history = options.history;
  if (history.IsOn()) to.__set_keep_versions(static_cast<int32_t>(history.keep_versions));
  if (history.keep_for_ms != 0) to.__set_keep_for_ms(history.keep_for_ms);
  if (history.epoch != 0) to.__set_history_epoch(static_cast<int32_t>(history.epoch));
  to.name = std::move(info.name);
  to.__isset.name = true;
  return to;
}

Result<KeyspaceInfo> FromWire(wire::Keyspace&& from) {
  const auto& set = from.__isset;
  KeyspaceInfo to;
  if (!set.name) return Wrong("keyspace.name", "missing");
  to.name = std::move(from.name);
  uint32_t id = 0;
  RETURN_IF_ERROR(SetUnsigned("keyspace.id", set.id, from.id, id));
  to.id = KeyspaceId(id);
  KeyspaceOptions& options = to.options;
  RETURN_IF_ERROR(
      SetEnum("keyspace.mode", set.mode, from.mode, Mode::kStrong, Mode::kEventual, options.mode));
  RETURN_IF_ERROR(SetUnsigned("keyspace.replicas", set.replicas, from.replicas, options.replicas));
  RETURN_IF_ERROR(SetUnsigned("keyspace.many_replicas", set.many_replicas, from.many_replicas,
                              options.replicas));
  RETURN_IF_ERROR(SetEnum("keyspace.consistency", set.consistency, from.consistency,
                          Consistency::kOne, Consistency::kAll, options.consistency));
  RETURN_IF_ERROR(SetEnum("keyspace.write_ack", set.write_ack, from.write_ack, WriteAck::kMajority,
                          WriteAck::kAllInSync, options.write_ack));
  RETURN_IF_ERROR(SetEnum("keyspace.placement", set.placement, from.placement, Placement::kKey,
                          Placement::kWhole, options.placement));
  RETURN_IF_ERROR(SetEnum("keyspace.compression", set.compression, from.compression,
                          Compression::kNone, Compression::kZstd, options.compression));
  RETURN_IF_ERROR(SetEnum("keyspace.conflict", set.conflict, from.conflict,
                          placement::Conflict::kLww, placement::Conflict::kSiblings,
                          options.conflict));
  RETURN_IF_ERROR(SetUnsigned("keyspace.compression_bytes_min", set.compression_bytes_min,
                              from.compression_bytes_min, options.compression_bytes_min));
  options.filled_from = static_cast<uint64_t>(from.filled_from);
  RETURN_IF_ERROR(SetUnsigned("keyspace.keep_versions", set.keep_versions, from.keep_versions,
                              options.history.keep_versions));
  RETURN_IF_ERROR(SetUnsigned("keyspace.history_epoch", set.history_epoch, from.history_epoch,
                              options.history.epoch));
  options.history.keep_for_ms = from.keep_for_ms;
  return to;
}

// --- grants --------------------------------------------------------------------------------------

wire::Grant ToWire(Grant grant) {
  wire::Grant to;
  to.client = std::move(grant.client);
  to.__isset.client = true;
  to.keyspace = std::move(grant.keyspace);
  to.__isset.keyspace = true;
  if (grant.access) to.__set_access(static_cast<wire::Access::type>(*grant.access));
  return to;
}

Result<Grant> FromWire(wire::Grant&& from) {
  Grant to;
  if (!from.__isset.client) return Wrong("grant.client", "missing");
  if (!from.__isset.keyspace) return Wrong("grant.keyspace", "missing");
  to.client = std::move(from.client);
  to.keyspace = std::move(from.keyspace);
  if (from.__isset.access) {
    ASSIGN_OR_RETURN(to.access, EnumOf("grant.access", from.access, Access::kRead, Access::kAdmin));
  }
  return to;
}

// --- the node and the cluster --------------------------------------------------------------------

wire::HealthCheckReply ToWire(const HealthReport& report) {
  wire::HealthCheckReply to;
  to.__set_health(static_cast<wire::Health::type>(report.health));
  if (!report.message.empty()) to.__set_message(report.message);
  to.__set_uptime_seconds(report.uptime.count());
  if (!report.warnings.empty()) to.__set_warnings(report.warnings);
  if (report.disk_hung) to.__set_disk_hung(true);
  if (report.has_lost_records) to.__set_has_lost_records(true);
  if (report.data) {
    to.__set_readable(report.data->readable);
    to.__set_writable(report.data->writable);
    if (!report.data->message.empty()) to.__set_data_message(report.data->message);
  }
  return to;
}

Result<HealthReport> FromWire(wire::HealthCheckReply&& from) {
  HealthReport to;
  if (!from.__isset.health) return Wrong("health", "missing");
  ASSIGN_OR_RETURN(to.health, EnumOf("health", from.health, Health::kOk, Health::kDraining));
  to.message = std::move(from.message);
  to.uptime = std::chrono::seconds(from.uptime_seconds);
  to.warnings = std::move(from.warnings);
  to.disk_hung = from.disk_hung;
  to.has_lost_records = from.has_lost_records;
  if (from.__isset.readable) {
    to.data = DataHealth{from.readable, from.writable, std::move(from.data_message)};
  }
  return to;
}

}  // namespace metaring::client
