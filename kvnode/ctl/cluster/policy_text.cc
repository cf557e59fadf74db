// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/cluster/policy_text.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <optional>

#include "kvnode/base/bytes.h"
#include "kvnode/base/user_input.h"

namespace metaring::ctl {
namespace {

struct PolicyUnit {
  char letter;
  int64_t size;
};

constexpr std::array<PolicyUnit, 4> kTimeUnits{
    {{'d', 86'400'000}, {'h', 3'600'000}, {'m', 60'000}, {'s', 1'000}}};
constexpr std::array<PolicyUnit, 3> kByteUnits{{{'G', 1 << 30}, {'M', 1 << 20}, {'K', 1 << 10}}};
constexpr size_t kQuantityBytesMax = 24;  // with 32-bit numbers, no sum overflows

// Takes a number and its unit from the front of `text`.
std::optional<int64_t> TakeMilliseconds(std::string_view& text) {
  uint32_t number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  text.remove_prefix(static_cast<size_t>(end - text.data()));
  if (error != std::errc() || text.empty()) return std::nullopt;
  const auto* const unit = std::ranges::find(kTimeUnits, text.front(), &PolicyUnit::letter);
  if (unit == kTimeUnits.end()) return std::nullopt;
  text.remove_prefix(1);
  return unit->size * number;
}

}  // namespace

Result<int64_t> ParseDurationMs(std::string_view what, std::string_view text) {
  std::string_view rest = text;
  int64_t ms = 0;
  bool valid = text.size() <= kQuantityBytesMax;
  while (valid && !rest.empty()) {
    const auto part = TakeMilliseconds(rest);
    valid = part.has_value();
    ms += part.value_or(0);
  }
  if (valid && ms > 0) return ms;
  return Fail(ErrorCode::kInvalidArgument,
              fmt::format("{}: \"{}\" is not a positive duration such as 90s, 10m, 2h or 1d", what,
                          Escaped(text)));
}

Result<int64_t> ParseByteRate(std::string_view what, std::string_view text) {
  const std::optional<uint64_t> bytes = ParseSize(text);
  if (bytes && *bytes > 0 && *bytes <= INT64_MAX) return static_cast<int64_t>(*bytes);
  return Fail(
      ErrorCode::kInvalidArgument,
      fmt::format("{}: \"{}\" is not a positive number of bytes per second such as 64M or 1G", what,
                  Escaped(text)));
}

std::string DurationText(int64_t ms) {
  if (ms == 0) return "off";
  std::string text;
  for (const PolicyUnit& unit : kTimeUnits) {
    if (ms >= unit.size) text += fmt::format("{}{}", ms / unit.size, unit.letter);
    ms %= unit.size;
  }
  return text.empty() ? "1s" : text;
}

std::string ByteRateText(int64_t bytes_per_second) {
  if (bytes_per_second == 0) return "off";
  for (const PolicyUnit& unit : kByteUnits) {
    if (bytes_per_second % unit.size != 0) continue;
    return fmt::format("{}{}", bytes_per_second / unit.size, unit.letter);
  }
  return std::to_string(bytes_per_second);
}

std::string MaintenanceText(const placement::ClusterPolicy& policy, int64_t now_ms) {
  if (policy.maintenance_until_ms == 0) return "off";
  if (policy.maintenance_until_ms == placement::ClusterPolicy::kUntilEnded) return "on";
  const int64_t left_ms = std::max<int64_t>(policy.maintenance_until_ms - now_ms, 1);
  return fmt::format("on, {} left", DurationText(left_ms));
}

}  // namespace metaring::ctl
