// SPDX-License-Identifier: Apache-2.0
//
// LeaderMap reads the cluster map's record from its leader, for requests that must not be answered
// from an outdated map. Any number of callers share one read in flight, so clients without a grant
// cannot overload that leader.
#ifndef METARING_KVNODE_SERVER_MEMBER_LEADER_MAP_H_
#define METARING_KVNODE_SERVER_MEMBER_LEADER_MAP_H_

#include <chrono>
#include <memory>

#include "kvnode/server/replicated/slot_steps.h"

namespace metaring::server {

// Thread-safe. `steps` outlives it.
class LeaderMap {
 public:
  using TimePoint = std::chrono::steady_clock::time_point;
  // Null: nobody has changed the map since the cluster was founded.
  using Record = std::shared_ptr<const state::Record>;
  static constexpr char kKey[] = "map";

  explicit LeaderMap(const SlotSteps& steps);

  // The record as of a moment after this call. Waits as a fiber or a thread does. kUnavailable.
  Result<Record> Read(TimePoint deadline) const;

 private:
  struct Rounds;
  void BeginRound() const;

  const SlotSteps& steps_;
  const std::shared_ptr<Rounds> rounds_;  // a read can outlive its callers
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_MEMBER_LEADER_MAP_H_
