// SPDX-License-Identifier: Apache-2.0
//
// LeaseLink: runs a lease::Holder against a cluster. It sends the holder's heartbeats and long
// polls and calls the recall callback, all on the client's IO threads.
#ifndef METARING_KVNODE_CLIENT_REMOTE_LEASE_LINK_H_
#define METARING_KVNODE_CLIENT_REMOTE_LEASE_LINK_H_

#include <Leases.h>

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "kvnode/base/clock.h"
#include "kvnode/client/keyspace_info.h"
#include "kvnode/client/lease_kv.h"
#include "kvnode/client/remote/remote_cluster.h"
#include "kvnode/client/wire/methods.h"
#include "kvnode/lease/holder.h"

namespace metaring::client {

inline constexpr Method<wire::Leases_lease_renew_args, wire::Leases_lease_renew_result> kLeaseRenew{
    "lease_renew"};
inline constexpr Method<wire::Leases_lease_wait_args, wire::Leases_lease_wait_result> kLeaseWait{
    "lease_wait"};
inline constexpr Method<wire::Leases_lease_evict_args, wire::Leases_lease_evict_result> kLeaseEvict{
    "lease_evict"};

// Thread-safe. The cluster's map is known, and the cluster lives until Close has returned.
class LeaseLink : private lease::Routes, public std::enable_shared_from_this<LeaseLink> {
 public:
  LeaseLink(RemoteCluster& cluster, KeyspaceInfo keyspace, LeaseOptions options, uint64_t session);

  // As in lease::Holder. Begin waits, for at most a second, while the session joins the slot.
  lease::Holder::Ticket Begin(SlotId slot, std::span<const lease::Want> wants,
                              lease::Holder::Request request);
  lease::LeasePtr End(const lease::Holder::Ticket& ticket, std::optional<uint64_t> granted);
  void Doubt(SlotId slot, ByteView key);
  lease::LeasePtr FindHeld(SlotId slot, ByteView key, size_t prefix_bytes_min, lease::Mode mode);
  void Release(uint64_t id);
  void Close();

  uint64_t epoch() const { return epoch_.load(); }
  uint64_t session() const { return session_; }
  LeaseStats stats() const;

 private:
  using Poll = std::pair<std::shared_ptr<rpc::Channel>, rpc::CallId>;

  lease::Peer Choose(SlotId slot, std::span<const lease::Peer> tried) override;
  std::optional<lease::Peer> Find(const std::string& address) override;
  Place PlaceOf(SlotId slot) const;

  // Has Pump run when the holder next has something to do.
  void Arm() REQUIRES(mutex_);
  // Runs `body` unless the link is closed; Close waits for it.
  template <typename Body>
  void WhileOpen(const Body& body) EXCLUDES(mutex_);
  void Pump() EXCLUDES(mutex_);
  // `done(link, reply)` runs inside WhileOpen.
  template <typename MethodOf, typename Done>
  Poll Send(const MethodOf& method, typename MethodOf::Request request, lease::Peer peer,
            std::chrono::milliseconds deadline, Done done);
  void SendRenewal(lease::Holder::Renewal renewal) EXCLUDES(mutex_);
  void Renewed(const lease::Holder::Renewal& renewal, const Result<wire::LeaseRenewReply>& reply);
  void SendPoll(lease::Peer peer) EXCLUDES(mutex_);
  void Woken(lease::Peer peer, const Result<wire::LeaseWaitReply>& reply);

  RemoteCluster& cluster_;
  const KeyspaceInfo keyspace_;
  const LeaseOptions options_;
  const uint64_t session_;
  const SystemClock clock_;
  std::atomic<uint64_t> epoch_{0};  // the holder's

  mutable Mutex mutex_;
  fiber::CondVar changed_;
  lease::Holder holder_ GUARDED_BY(mutex_);
  int64_t armed_for_ns_ GUARDED_BY(mutex_) = INT64_MAX;
  bool closed_ GUARDED_BY(mutex_) = false;
  size_t running_ GUARDED_BY(mutex_) = 0;                 // calls of WhileOpen
  std::map<lease::Peer, Poll> polls_ GUARDED_BY(mutex_);  // the latest to each node
};

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_REMOTE_LEASE_LINK_H_
