// SPDX-License-Identifier: Apache-2.0
#include "kvnode/findings/clock_findings.h"

#include <fmt/format.h>

#include <algorithm>
#include <string>

#include "kvnode/findings/eventual_health_findings.h"

namespace metaring::findings {

bool WarnsOf(const client::HealthReport& health, std::string_view warning) {
  return std::ranges::find(health.warnings, warning) != health.warnings.end();
}

std::vector<Finding> ClockFindings(const std::vector<placement::EventualHealth>& keyspaces,
                                   bool has_blocked_keys) {
  std::vector<Finding> found;
  const std::string skewed = DescribeSlots(keyspaces, &placement::EventualHealth::skewed);
  if (!skewed.empty()) {
    found.push_back(
        {Severity::kProblem, kUnavailableCheck,
         fmt::format("{} cannot be written, because the clocks of their replicas differ "
                     "by more than {} s",
                     skewed, placement::kEventualSkewMillisMax / 1'000),
         "synchronize the clocks of all nodes", "timedatectl set-ntp true"});
  }
  std::string blocked = DescribeSlots(keyspaces, &placement::EventualHealth::doubted);
  if (blocked.empty() && has_blocked_keys) blocked = "lww keys with stamps in the future";
  if (!blocked.empty()) {
    found.push_back({Severity::kProblem, kUnavailableCheck,
                     blocked + " cannot be written, because a clock was set back and a node with a "
                               "copy is down or full",
                     "bring that node back or, if it is lost, replace or remove it",
                     "kvctl status"});
  }
  return found;
}

}  // namespace metaring::findings
