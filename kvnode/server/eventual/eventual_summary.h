// SPDX-License-Identifier: Apache-2.0
//
// EventualSummary is a snapshot of the eventual driver's state, for the controller and operators.
#ifndef METARING_KVNODE_SERVER_EVENTUAL_EVENTUAL_SUMMARY_H_
#define METARING_KVNODE_SERVER_EVENTUAL_EVENTUAL_SUMMARY_H_

#include <cstdint>
#include <optional>
#include <string>

#include "kvnode/client/node_status.h"
#include "kvnode/cluster/node_report.h"
#include "kvnode/eventual/requests.h"
#include "kvnode/placement/cluster_map.h"

namespace metaring::server {

struct EventualSummary {
  std::optional<client::EventualStatus> status{};  // none if there is no eventual keyspace
  cluster::EventualReport report{};
  eventual::Counters counters{};
  uint64_t records = 0;  // with tombstones
  uint64_t tombstones = 0;
  bool has_doubts = false;  // both as in eventual::KeyspaceStatus, of any keyspace
  bool has_blocked_keys = false;

  // `map` is the one that the driver has.
  static EventualSummary Of(const eventual::DriverStatus& driver, const placement::ClusterMap& map);
  static EventualSummary OfFailure(std::string why);
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_EVENTUAL_EVENTUAL_SUMMARY_H_
