// SPDX-License-Identifier: Apache-2.0
//
// A member that lost its disk may create a new cluster instead of rejoining, through
// `node.start_alone` or `kvctl cluster init`. Whatever clients write there is lost when the
// operator makes it rejoin. But its old peers keep calling its address, and over TLS they first
// check that its certificate has the member's name. Such a call is a claim on this node.
//
// While the calls continue, the node creates no cluster, and does not serve one that has never had
// a second node. The operator overrides both by naming another cluster in `node.cluster_id`.
//
// The empty file DIRECTORY/CLAIMED makes the claim permanent. It is created only after calls over
// TLS have gone on for a while: a peer with an outdated map also calls a node that was removed, and
// over plain text a call may be meant for another node.
#ifndef METARING_KVNODE_SERVER_MEMBER_CLUSTER_CLAIM_H_
#define METARING_KVNODE_SERVER_MEMBER_CLUSTER_CLAIM_H_

#include <atomic>
#include <cstdint>
#include <limits>
#include <string_view>

#include "kvnode/base/clock.h"
#include "kvnode/base/result.h"

namespace metaring::server {

struct Config;
class Member;

// Thread-safe. `member` is null while the node is in no cluster.
class ClusterClaim {
 public:
  // Both outlive it.
  ClusterClaim(const Config& config, const Clock& clock) : config_(config), clock_(clock) {}

  // Reads the claim that an earlier process has recorded.
  void Load();
  // A node of a cluster that this node is not in has called. This may wait for the disk.
  void Note(const Member* member, std::string_view cluster_id);

  // Peers can reach the node between these two calls.
  void BeginListening();
  void EndListening() { is_listening_ = false; }
  // Sleeps until a peer has called, or has had time to. kUnavailable if the listening ends first.
  Status AwaitFirstCall() const;
  // kUnavailable while the calls continue. They end if that cluster is being shut down.
  Status CheckMayFound() const;
  // kUnavailable, with advice for the operator.
  Status CheckMayServe(const Member* member) const;

 private:
  bool IsBeingCalled() const;
  bool IsInDoubt(const Member* member) const;

  const Config& config_;
  const Clock& clock_;
  std::atomic<bool> is_recorded_{false};  // never reset
  // Without another call, the current series of calls counts as ended at this time.
  std::atomic<int64_t> calls_end_at_ns_{std::numeric_limits<int64_t>::min()};
  std::atomic<int64_t> calls_began_at_ns_{0};
  std::atomic<bool> is_listening_{false};
  std::atomic<int64_t> listening_since_ns_{0};
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_MEMBER_CLUSTER_CLAIM_H_
