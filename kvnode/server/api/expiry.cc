// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/api/expiry.h"

#include <fmt/format.h>

namespace metaring::server {
namespace {

constexpr int64_t kMinuteSeconds = 60;
constexpr int64_t kHourSeconds = 60 * kMinuteSeconds;
constexpr int64_t kDaySeconds = 24 * kHourSeconds;

std::string TimeText(int64_t seconds) {
  if (seconds >= 2 * kDaySeconds) return fmt::format("{} days", seconds / kDaySeconds);
  if (seconds >= 2 * kHourSeconds) return fmt::format("{} hours", seconds / kHourSeconds);
  return fmt::format("{} minutes", seconds / kMinuteSeconds);
}

}  // namespace

std::vector<ExpiryWarning> ExpiryWarningsOf(const std::string& node, const rpc::TlsExpiry& expiry,
                                            int64_t now_seconds, int64_t warning_days) {
  std::vector<ExpiryWarning> warnings;
  const int64_t window = warning_days * kDaySeconds;
  const auto check = [&](ExpiryWarning::Of of, int64_t at, const char* what, const char* then) {
    const int64_t left = at - now_seconds;
    if (left <= 0) {
      warnings.push_back({of, true, fmt::format("{}: {} has expired: {}", node, what, then)});
    } else if (left <=
               (of == ExpiryWarning::Of::kCrl ? expiry.CrlWarningSeconds(window) : window)) {
      warnings.push_back(
          {of, false, fmt::format("{}: {} expires in {}", node, what, TimeText(left))});
    }
  };
  check(ExpiryWarning::Of::kCertificate, expiry.certificate_at, "the certificate",
        "no client or peer can connect");
  if (expiry.crl_at) {
    check(ExpiryWarning::Of::kCrl, *expiry.crl_at, "the revocation list",
          "all connections are refused");
  }
  check(ExpiryWarning::Of::kCa, expiry.ca_at, "a CA certificate",
        "certificates that it signed are refused");
  return warnings;
}

}  // namespace metaring::server
