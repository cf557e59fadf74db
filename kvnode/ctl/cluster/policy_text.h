// SPDX-License-Identifier: Apache-2.0
//
// The values of the cluster's policy as operators type and read them: 90s, 10m, 64M, off.
#ifndef METARING_KVNODE_CTL_CLUSTER_POLICY_TEXT_H_
#define METARING_KVNODE_CTL_CLUSTER_POLICY_TEXT_H_

#include <cstdint>
#include <string>
#include <string_view>

#include "kvnode/base/result.h"
#include "kvnode/placement/cluster_map.h"

namespace metaring::ctl {

// A positive whole number and one of the units s, m, h and d, in milliseconds; several may follow
// each other, as in 1h30m. kInvalidArgument, naming `what`.
Result<int64_t> ParseDurationMs(std::string_view what, std::string_view text);
// A positive size (base/user_input.h). kInvalidArgument.
Result<int64_t> ParseByteRate(std::string_view what, std::string_view text);

// What the parsers accept, or "off" for 0.
std::string DurationText(int64_t ms);
std::string ByteRateText(int64_t bytes_per_second);

// "off", "on" or "on, 1h30m left". `now_ms` is the wall clock.
std::string MaintenanceText(const placement::ClusterPolicy& policy, int64_t now_ms);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_CLUSTER_POLICY_TEXT_H_
