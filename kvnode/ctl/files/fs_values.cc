// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/files/fs_values.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <chrono>
#include <cstdlib>
#include <ctime>

#include "kvnode/base/clock.h"

namespace metaring::ctl {
namespace {

// Reads a time from left to right, and stays failed after the first mistake. One caller.
class TimeReader {
 public:
  explicit TimeReader(std::string_view text) : rest_(text) {}

  std::optional<fusefs::Time> Read() {
    const bool is_date = rest_.find('-') == 4;
    const fusefs::Time time = is_date ? ReadDate() : ReadSeconds();
    return is_valid_ && rest_.empty() ? std::optional(time) : std::nullopt;
  }

 private:
  size_t DigitCount() const {
    return std::min(rest_.find_first_not_of("0123456789"), rest_.size());
  }

  bool Take(std::string_view word) {
    if (!rest_.starts_with(word)) return false;
    rest_.remove_prefix(word.size());
    return true;
  }

  int64_t Number(size_t digits, int64_t max) {
    int64_t number = 0;
    is_valid_ = is_valid_ && digits <= DigitCount() &&
                std::from_chars(rest_.data(), rest_.data() + digits, number).ec == std::errc() &&
                number <= max;
    if (!is_valid_) return 0;
    rest_.remove_prefix(digits);
    return number;
  }

  int Field(std::string_view separator, int max) {
    is_valid_ = is_valid_ && Take(separator);
    return static_cast<int>(Number(2, max));
  }

  int32_t Fraction() {
    if (!Take(".") || DigitCount() == 0) return 0;
    size_t digits = std::min<size_t>(DigitCount(), 9);
    int64_t nanos = Number(digits, INT64_MAX);
    for (; digits < 9; ++digits) nanos *= 10;
    return static_cast<int32_t>(nanos);
  }

  fusefs::Time ReadSeconds() {
    Take("@");
    const int64_t seconds = Number(DigitCount(), INT64_MAX);
    return {seconds, Fraction()};
  }

  // Seconds east of UTC.
  int ReadZone() {
    Take(" ");
    if (Take("Z") || Take("UTC")) return 0;
    const bool is_west = rest_.starts_with('-');
    int minutes = 60 * Field(is_west ? "-" : "+", 23);
    if (Take(":") || !rest_.empty()) minutes += Field("", 59);
    return 60 * (is_west ? -minutes : minutes);
  }

  fusefs::Time ReadDate() {
    const auto year = static_cast<int>(Number(4, 9999));
    const int month = Field("-", 12);
    const int day = Field("-", 31);
    const std::chrono::year_month_day date = std::chrono::year(year) / month / day;
    is_valid_ = is_valid_ && date.ok();
    std::tm parts{};
    parts.tm_year = year - 1900;
    parts.tm_mon = month - 1;
    parts.tm_mday = day;
    parts.tm_isdst = -1;
    int32_t nanos = 0;
    if (Take("T") || (rest_.find(':') == 3 && Take(" "))) {
      parts.tm_hour = Field("", 23);
      parts.tm_min = Field(":", 59);
      if (rest_.starts_with(':')) {
        parts.tm_sec = Field(":", 59);
        nanos = Fraction();
      }
    }
    if (rest_.empty()) return {std::mktime(&parts), nanos};
    return {::timegm(&parts) - ReadZone(), nanos};
  }

  std::string_view rest_;
  bool is_valid_ = true;
};

}  // namespace

Result<uint32_t> ParseMode(const std::string& octal, uint32_t fallback) {
  if (octal.empty()) return fallback;
  char* end = nullptr;
  const unsigned long mode = std::strtoul(octal.c_str(), &end, 8);
  if (*end != '\0' || mode > 07777) {
    return Fail(ErrorCode::kInvalidArgument, "--mode must be an octal number up to 7777");
  }
  return static_cast<uint32_t>(mode);
}

Result<std::optional<fusefs::Time>> ParseTime(std::string_view option, std::string_view text) {
  if (text.empty()) return std::nullopt;
  if (text == "now") return fusefs::TimeFromNanos(SystemClock().WallNanos());
  if (const std::optional<fusefs::Time> time = TimeReader(text).Read()) return time;
  return Fail(ErrorCode::kInvalidArgument,
              fmt::format("{} must be seconds since 1970, such as 1700000000.5, a date such as "
                          "2026-03-01 or 2026-03-01T14:30:00Z, or now",
                          option));
}

}  // namespace metaring::ctl
