// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/data/history.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <nlohmann/json.hpp>
#include <string_view>
#include <utility>

#include "kvnode/ctl/bytes_argument.h"
#include "kvnode/ctl/cluster/policy_text.h"
#include "kvnode/ctl/declare.h"
#include "kvnode/ctl/files/fs_show.h"
#include "kvnode/ctl/store_access.h"

namespace metaring::ctl {
namespace {

constexpr const char* kVersionRow = "{:<16} {:<6} {:<24} {}\n";

const char* VersionTypeName(client::ChangeKind kind) {
  if (kind == client::ChangeKind::kPut) return "put";
  return kind == client::ChangeKind::kDelete ? "delete" : "expire";
}

Status PrintVersion(ByteView key, const client::KeyVersion& each, const HistoryFormat& format) {
  const bool has_value = each.kind == client::ChangeKind::kPut && !format.without_values;
  if (!format.json) {
    std::string value;
    if (has_value) value = format.hex ? ToHex(each.value) : Shown(each.value);
    Print(fmt::format(kVersionRow, each.version, VersionTypeName(each.kind),
                      each.time_ms == 0 ? "-" : WallTimeText(each.time_ms), value));
    return {};
  }
  const auto spelled = [&](ByteView bytes) {
    return format.hex ? ToHex(bytes) : std::string(bytes);
  };
  nlohmann::json line = {
      {"key", spelled(key)}, {"version", each.version}, {"type", VersionTypeName(each.kind)}};
  if (each.time_ms != 0) line["time"] = WallTimeText(each.time_ms);
  if (has_value) line["value"] = spelled(each.value);
  if (each.expires_at_ms != 0) line["expires_at"] = WallTimeText(each.expires_at_ms);
  return PrintJson(line);
}

}  // namespace

void DeclareHistoryOptions(CLI::App& command, HistoryArguments& arguments) {
  arguments.keep_versions_option =
      AddOption(command, "--keep-versions", arguments.keep_versions,
                "Keep this many versions of each key, the newest included; 0 turns history off")
          ->check(InRange(0U, kKeepVersionsMax));
  arguments.keep_for_option =
      AddOption(command, "--keep-for", arguments.keep_for,
                "Also drop a version this long after it was replaced, such as 12h or 30d; or off")
          ->type_name("DURATION");
}

Result<placement::HistoryChange> HistoryChangeOf(const HistoryArguments& arguments) {
  placement::HistoryChange change;
  if (arguments.keep_versions_option->count() > 0) change.keep_versions = arguments.keep_versions;
  if (arguments.keep_for == "off" || arguments.keep_for == "0") {
    change.keep_for_ms = 0;
  } else if (arguments.keep_for_option->count() > 0) {
    ASSIGN_OR_RETURN(change.keep_for_ms, ParseLifetimeMs("--keep-for", arguments.keep_for));
  }
  return change;
}

std::string HistoryText(const HistoryPolicy& policy) {
  if (!policy.IsOn()) return "off";
  const std::string count =
      fmt::format("{} version{}", policy.keep_versions, policy.keep_versions == 1 ? "" : "s");
  return policy.keep_for_ms == 0 ? count : count + " for " + DurationText(policy.keep_for_ms);
}

Result<int64_t> ParseLifetimeMs(const char* option, const std::string& text) {
  int64_t ms = 0;
  const char* const end = text.data() + text.size();
  const char* const unit = std::from_chars(text.data(), end, ms).ptr;
  if (std::string_view(unit, end) != "ms" || ms <= 0) {
    ASSIGN_OR_RETURN(ms, ParseDurationMs(option, text));
  }
  if (ms <= kLifetimeMillisMax) return ms;
  return Fail(ErrorCode::kInvalidArgument,
              fmt::format("{}: {} is over the limit of 3650d", option, text));
}

std::string WallTimeText(int64_t ms) {
  std::string text = TimeText({ms / 1000, static_cast<int32_t>(ms % 1000) * 1'000'000});
  if (text.ends_with("000000Z")) text.erase(text.size() - 7, 6);
  return text;
}

Result<client::Record> GetAtVersion(client::Kv& kv, ByteView key, uint64_t version) {
  ASSIGN_OR_RETURN(client::HistoryPage page, kv.History({Bytes(key), version, 1, false}));
  if (page.versions.empty()) {
    return Fail(ErrorCode::kNotFound,
                fmt::format("key '{}' did not exist at version {}", Shown(key), version));
  }
  client::KeyVersion& found = page.versions.front();
  if (found.kind != client::ChangeKind::kPut) {
    return Fail(
        ErrorCode::kNotFound,
        fmt::format("key '{}' did not exist at version {}: it {} at version {}", Shown(key),
                    version, found.kind == client::ChangeKind::kDelete ? "was deleted" : "expired",
                    found.version));
  }
  client::Record record;
  record.value = std::move(found.value);
  record.version = found.version;
  return record;
}

Status PrintHistory(client::Kv& kv, ByteView key, const HistoryFormat& format) {
  client::HistoryRequest request{.key = Bytes(key), .without_values = format.without_values};
  for (uint64_t left = format.limit == 0 ? UINT64_MAX : format.limit; left > 0;) {
    request.limit = std::min<uint64_t>(left, kKeepVersionsMax);
    const bool is_first = !request.at_version;
    const Result<client::HistoryPage> page = kv.History(request);
    // The rest was trimmed since the last page.
    if (!page && !is_first && page.error().code == ErrorCode::kTrimmed) break;
    if (!page) return Fail(page.error());
    if (is_first && page->versions.empty()) {
      return Fail(ErrorCode::kNotFound,
                  fmt::format("key '{}' does not exist and has no retained versions", Shown(key)));
    }
    if (is_first && !format.json)
      Print(fmt::format(kVersionRow, "VERSION", "TYPE", "TIME", "VALUE"));
    for (const client::KeyVersion& each : page->versions)
      RETURN_IF_ERROR(PrintVersion(key, each, format));
    if (page->next_version == 0) break;
    left -= std::min<uint64_t>(left, page->versions.size());
    request.at_version = page->next_version;
  }
  return {};
}

}  // namespace metaring::ctl
