// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/wire/wire_history.h"

#include <algorithm>
#include <cstdint>
#include <utility>

#include "kvnode/client/wire/wire_checks.h"

namespace metaring::client {

std::vector<wire::KeyVersion> ToWire(std::vector<state::KeyVersion> versions) {
  std::vector<wire::KeyVersion> all;
  all.reserve(versions.size());
  for (state::KeyVersion& each : versions) {
    wire::KeyVersion& to = all.emplace_back();
    to.__isset.key = !each.key.empty();
    to.key = std::move(each.key);
    to.__set_kind(static_cast<wire::VersionKind::type>(each.kind));
    to.__set_version(static_cast<int64_t>(each.version));
    if (each.time_ms != 0) to.__set_time_ms(each.time_ms);
    to.__isset.value = !each.value.empty();
    to.value = std::move(each.value);
    if (each.codec != state::Codec::kNone)
      to.__set_codec(static_cast<wire::Codec::type>(each.codec));
    if (each.expires_at_ms != 0) to.__set_expires_at_ms(each.expires_at_ms);
  }
  return all;
}

Result<std::vector<state::KeyVersion>> FromWire(std::vector<wire::KeyVersion>&& from) {
  std::vector<state::KeyVersion> all;
  all.reserve(from.size());
  for (wire::KeyVersion& each : from) {
    state::KeyVersion& to = all.emplace_back();
    if (!each.__isset.kind) return Wrong("versions.kind", "missing");
    ASSIGN_OR_RETURN(to.kind, EnumOf("versions.kind", each.kind, state::ChangeKind::kPut,
                                     state::ChangeKind::kExpire));
    RETURN_IF_ERROR(SetEnum("versions.codec", each.__isset.codec, each.codec, state::Codec::kNone,
                            state::Codec::kZstd, to.codec));
    ASSIGN_OR_RETURN(to.version, Unsigned("versions.version", each.version));
    to.key = std::move(each.key);
    to.time_ms = each.time_ms;
    to.value = std::move(each.value);
    to.expires_at_ms = each.expires_at_ms;
  }
  return all;
}

wire::HistoryRequest ToWire(state::HistoryRequest request) {
  wire::HistoryRequest to;
  to.key = std::move(request.key);
  to.__isset.key = true;
  if (request.at_version) {
    to.__set_at_version(static_cast<int64_t>(std::min<uint64_t>(*request.at_version, INT64_MAX)));
  }
  to.__set_limit(static_cast<int32_t>(std::min<size_t>(request.limit, INT32_MAX)));
  if (request.without_values) to.__set_without_values(true);
  return to;
}

Result<state::HistoryRequest> FromWire(wire::HistoryRequest&& from) {
  state::HistoryRequest to;
  to.key = std::move(from.key);
  if (from.__isset.at_version) {
    ASSIGN_OR_RETURN(to.at_version, Unsigned("at_version", from.at_version));
  }
  if (from.__isset.limit) {
    ASSIGN_OR_RETURN(to.limit, Unsigned("limit", from.limit));
  }
  to.without_values = from.without_values;
  return to;
}

wire::HistoryReply ToWire(state::HistoryPage page) {
  wire::HistoryReply to;
  to.versions = ToWire(std::move(page.versions));
  to.__isset.versions = true;
  if (page.next_version != 0) to.__set_next_version(static_cast<int64_t>(page.next_version));
  return to;
}

Result<state::HistoryPage> FromWire(wire::HistoryReply&& from) {
  state::HistoryPage to;
  ASSIGN_OR_RETURN(to.versions, FromWire(std::move(from.versions)));
  ASSIGN_OR_RETURN(to.next_version, Unsigned("next_version", from.next_version));
  if (to.next_version != 0 &&
      (to.versions.empty() || to.next_version >= to.versions.back().version)) {
    return Wrong("next_version", "must be below the versions of the page");
  }
  return to;
}

wire::HistoryExportRequest ToWire(state::ExportRequest request) {
  wire::HistoryExportRequest to;
  to.__set_slot(request.slot);
  to.start_key = std::move(request.start.key);
  to.__isset.start_key = true;
  if (request.start.version != 0)
    to.__set_start_version(static_cast<int64_t>(request.start.version));
  if (request.probe) to.__set_probe(true);
  return to;
}

Result<state::ExportRequest> FromWire(wire::HistoryExportRequest&& from) {
  if (!from.__isset.slot || from.slot < 0 || from.slot > UINT16_MAX) {
    return Wrong("slot", "missing or out of range");
  }
  state::ExportRequest to{
      static_cast<uint16_t>(from.slot), {std::move(from.start_key), 0}, from.probe};
  ASSIGN_OR_RETURN(to.start.version, Unsigned("start_version", from.start_version));
  return to;
}

wire::HistoryExportReply ToWire(state::ExportPage page) {
  wire::HistoryExportReply to;
  to.versions = ToWire(std::move(page.versions));
  to.__isset.versions = true;
  if (page.next) {
    to.__set_next_key(page.next->key);
    if (page.next->version != 0) to.__set_next_version(static_cast<int64_t>(page.next->version));
  }
  if (page.uses_ttl) to.__set_uses_ttl(true);
  return to;
}

Result<state::ExportPage> FromWire(wire::HistoryExportReply&& from) {
  state::ExportPage to;
  ASSIGN_OR_RETURN(to.versions, FromWire(std::move(from.versions)));
  ASSIGN_OR_RETURN(const uint64_t next_version, Unsigned("next_version", from.next_version));
  if (from.__isset.next_key) to.next = state::VersionCursor{std::move(from.next_key), next_version};
  to.uses_ttl = from.uses_ttl;
  return to;
}

Result<placement::HistoryChange> HistoryChangeOf(const wire::KeyspaceAlterRequest& request) {
  placement::HistoryChange change;
  if (request.__isset.keep_versions) {
    ASSIGN_OR_RETURN(change.keep_versions, Unsigned("keep_versions", request.keep_versions));
  }
  if (request.__isset.keep_for_ms) change.keep_for_ms = request.keep_for_ms;
  return change;
}

}  // namespace metaring::client
