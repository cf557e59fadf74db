// SPDX-License-Identifier: Apache-2.0
//
// Readiness: whether the node knows enough to answer a request. It listens before it has opened its
// data directory, and its cluster map can be behind at any time. "No such keyspace" or "no grant"
// could then be wrong. So the node first catches up with the leader of the map. If it cannot, it
// answers kUnavailable, and the client tries again or goes elsewhere.
#ifndef METARING_KVNODE_SERVER_API_READINESS_H_
#define METARING_KVNODE_SERVER_API_READINESS_H_

#include <atomic>
#include <chrono>
#include <cstdint>
#include <optional>

#include "kvnode/base/clock.h"
#include "kvnode/base/ids.h"
#include "kvnode/base/result.h"
#include "kvnode/server/access/access.h"

namespace metaring::server {

class Membership;

// Thread-safe.
class Readiness {
 public:
  // A restarted node that cannot reach a majority lists its own map after this long.
  static constexpr std::chrono::seconds kMapWaitMax{3};

  // Both outlive it. `needs_cluster` is false if keyspaces are served without a cluster map.
  Readiness(const Membership& membership, const Clock& clock, bool needs_cluster = true)
      : membership_(membership), clock_(clock), needs_cluster_(needs_cluster) {}

  // The node has opened its data directory, or has found that it belongs to no cluster yet.
  void Opened();

  // kUnavailable before Opened, and for methods that need a cluster while the node is in none.
  // Also for node_add and the methods on keyspaces and grants, while Membership::CheckUnclaimed
  // fails.
  Status CheckServes(Rpc rpc) const;
  // kUnavailable until a restarted node has compared its map with a majority of the map's replicas.
  // It passes after kMapWaitMax unless a live peer has a newer map, because clients open a keyspace
  // by listing them all, which must work without a majority.
  Status CheckMayList() const;

  bool HasMap() const;
  // After this node did not find a keyspace: whether a newer map could have it.
  bool MayExist(std::optional<KeyspaceId> id) const;
  // Whether the node has had no contact with a majority of the map since it started.
  bool HasStartedAlone() const;
  // As MapKeeper::CatchUp.
  Status CatchUp(std::chrono::steady_clock::time_point deadline) const;

 private:
  enum class Peers : uint8_t { kConfirm, kHaveNewer, kHadNewer, kAreTooFew };
  Peers CompareWithPeers() const;
  Status CheckMapIsCurrent() const;

  const Membership& membership_;
  const Clock& clock_;
  const bool needs_cluster_;
  std::atomic<bool> opened_{false};
  std::atomic<int64_t> opened_at_ns_{0};
  mutable std::atomic<bool> map_is_current_{false};  // never reset
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_API_READINESS_H_
