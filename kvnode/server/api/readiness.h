// SPDX-License-Identifier: Apache-2.0
//
// Readiness: whether the node knows enough to answer a request. It listens before it has opened its
// data directory, and the cluster map that it finds there may be out of date. In both cases "no
// such keyspace" or "no grant" could be wrong, so the node answers kUnavailable and the client
// tries again or goes elsewhere. The map of a running node can be behind too, so only the leader of
// the map can confirm that a keyspace does not exist.
#ifndef METARING_KVNODE_SERVER_API_READINESS_H_
#define METARING_KVNODE_SERVER_API_READINESS_H_

#include <atomic>
#include <chrono>
#include <cstdint>
#include <optional>
#include <string_view>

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
  Status CheckServes(Rpc rpc) const;
  // kUnavailable until a restarted node has compared its map with a majority of the map's replicas.
  // Call it before answering that a client has no grant.
  Status CheckMapIsCurrent() const;
  // The same, but it passes after kMapWaitMax unless a live peer has a newer map. Clients open a
  // keyspace by listing them all, which must work without a majority.
  Status CheckMayList() const;

  // After this node did not find a keyspace: whether a newer map could have it.
  bool MayExist(std::optional<KeyspaceId> id) const;
  // kUnavailable unless the leader of the map has no such keyspace either. Waits as a fiber does.
  Status ConfirmAbsent(std::string_view name, std::optional<KeyspaceId> id) const;

 private:
  enum class Peers : uint8_t { kConfirm, kHaveNewer, kAreTooFew };
  Peers CompareWithPeers() const;

  const Membership& membership_;
  const Clock& clock_;
  const bool needs_cluster_;
  std::atomic<bool> opened_{false};
  std::atomic<int64_t> opened_at_ns_{0};
  mutable std::atomic<bool> map_is_current_{false};  // never reset
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_API_READINESS_H_
