// SPDX-License-Identifier: Apache-2.0
//
// Membership: whether this node is in a cluster. A new node waits until it creates a cluster
// (cluster_init, or `node.start_alone`) or is added to one (node_add at another node, which then
// calls `adopt` here). From then on, and after every restart, it is a Member.
//
//                 Found, Adopt
//      waiting ------------------> member         a directory with a file NODE: member at once
//
// A member that lost its directory waits too, and its peers readmit it (Member::TakeBack).
// ClusterClaim keeps it from serving a new cluster instead.
#ifndef METARING_KVNODE_SERVER_MEMBER_MEMBERSHIP_H_
#define METARING_KVNODE_SERVER_MEMBER_MEMBERSHIP_H_

#include <atomic>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "kvnode/base/mutex.h"
#include "kvnode/server/member/cluster_claim.h"
#include "kvnode/server/member/member.h"

namespace metaring::server {

// Begin, Stop and the end: one caller. The rest is thread-safe; what changes something waits for
// disks, one at a time.
class Membership {
 public:
  struct Parts {
    const Config& config;
    const Clock& clock;
    KeyspaceTable& keyspaces;
    Grants& grants;
    fiber::Pool& fibers;
    const cluster::OwnSettings& settings;
  };
  // What the node is, whether it is in a cluster or not.
  struct Self {
    NodeId node;
    std::string name;
    std::string rack;
    std::string address;       // for clients
    std::string peer_address;  // for nodes
  };
  explicit Membership(const Parts& parts)
      : parts_(parts), directory_(NewDirectoryNumber()), claim_(parts.config, parts.clock) {}

  // Opens what is there; or with node.start_alone makes a cluster; or waits.
  Status Begin(const Self& self);
  // Call it before requests are drained. Other nodes take over as leaders if they can, and a Found
  // that is waiting fails.
  void HandOver();
  void Stop();

  // Null: it waits. What is returned is there until Stop.
  Member* Get() const { return member_.load(std::memory_order_acquire); }
  // NodeIdentity::directory. For a waiting node, the number that it will have if it is added.
  uint64_t directory() const;
  // For a waiting node. kFormatMismatch if data has appeared in its directory, as when its disk is
  // mounted late. Its peers must then not replace that directory in the map.
  Status CheckIsStillEmpty(NodeId node) const;
  // As IdentifyReply.gives_up_old_directory.
  bool GivesUpOldDirectory() const;
  // kUnavailable: it waits.
  Result<Member*> Need() const;

  // The id of the new cluster. kExists: it is in one; kInvalidArgument for the ring's size;
  // kUnavailable: another cluster claims it. With `node.cluster_id`, a node that has just started
  // first waits some seconds for that cluster to call.
  Result<std::string> Found(uint32_t ring_size, uint32_t version = placement::kClusterVersionMax);
  // Joins that cluster; does nothing if the node is already in it. kFormatMismatch: it is in
  // another one, even with the same ID, or is configured for another, or the map lacks this node.
  Status Adopt(const cluster::ClusterState& state);

  // See ClusterClaim.
  void NoteClaimBy(std::string_view cluster_id) { claim_.Note(Get(), cluster_id); }
  Status CheckUnclaimed() const { return claim_.CheckMayServe(Get()); }
  // For HealthReport::warnings; see findings/founder_findings.h.
  std::optional<std::string> FounderWarning() const;

 private:
  Status Open(const NodeIdentity& identity, const std::optional<cluster::ClusterState>& first)
      REQUIRES(mutex_);

  const Parts parts_;
  const uint64_t directory_;  // the number of the data directory that Adopt creates
  Self self_;                 // constant after Begin
  ClusterClaim claim_;

  Mutex mutex_;  // held while the node becomes a member
  std::unique_ptr<Member> owned_ GUARDED_BY(mutex_);
  std::atomic<Member*> member_{nullptr};
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_MEMBER_MEMBERSHIP_H_
