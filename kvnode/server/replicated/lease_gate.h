// SPDX-License-Identifier: Apache-2.0
//
// LeaseGate: makes reads and writes wait for other sessions' leases, and grants the leases that
// they ask for. Every linearizable read and every write of a keyspace that can have leases passes
// it, on the leader of each slot that it touches.
//
// A request waits here only briefly. It then fails with kBusy and its client retries, so that a
// dead holder cannot use up the node's fibers and threads.
#ifndef METARING_KVNODE_SERVER_REPLICATED_LEASE_GATE_H_
#define METARING_KVNODE_SERVER_REPLICATED_LEASE_GATE_H_

#include <atomic>
#include <chrono>
#include <cstddef>
#include <memory>
#include <string_view>
#include <vector>

#include "kvnode/server/replicated/lease_tables.h"

namespace metaring::server {

inline constexpr std::string_view kLeaseNotReturned =
    "another client holds a lease on these keys and has not returned it yet; retry later";

// What a write has to check again when it is proposed. A default one always holds.
struct LeaseProof {
  SharedLeaseSlot slot = nullptr;
  LeaseTables* tables = nullptr;
  lease::Claim claim = {};  // its caller, fences and grant

  // On the engine's loop, right before the proposal to `group`. kUnavailable: the leadership under
  // which the write passed the gate has ended. kStale: a fence has. If the write brings a lease
  // that needs a mark, this proposes the mark, so that both share one disk write.
  Status Check(strong::Engine& engine, GroupId group) const;
};

// One caller. While it lives, no lease is granted that its write would have to recall.
class LeasePass {
 public:
  LeasePass() = default;
  ~LeasePass();
  LeasePass(LeasePass&&) = default;
  LeasePass& operator=(LeasePass&&) = delete;
  LeasePass(const LeasePass&) = delete;
  LeasePass& operator=(const LeasePass&) = delete;

  const LeaseProof& proof() const { return proof_; }
  uint64_t granted() const { return proof_.claim.granted; }

 private:
  friend class LeaseGate;

  LeaseProof proof_;
  std::unique_ptr<lease::Access> access_;
};

// Thread-safe. Waits as a fiber or a thread does.
class LeaseGate {
 public:
  static constexpr std::chrono::milliseconds kPatience{1'000};

  explicit LeaseGate(LeaseTables& tables) : tables_(tables) {}

  // Errors: kBusy (kLeaseNotReturned), kUnavailable, and for fenced writes kStale and kConflict.
  Result<LeasePass> Enter(GroupId group, KeyspaceId keyspace, lease::Access access,
                          std::chrono::milliseconds patience = kPatience);
  // Before a transaction is proposed: the slot's latest version, or UINT64_MAX without a grant.
  uint64_t VersionAtGrant(const LeasePass& pass) const;
  // After a transaction has succeeded: the lease that it brings, or 0 if that is not logged.
  uint64_t LoggedGrant(const LeasePass& pass);
  // As Enter, for a read. A write lease that it brings is logged. `claim` may be null; its
  // `granted` is set.
  Result<SharedLeaseSlot> AwaitRead(GroupId group, KeyspaceId keyspace,
                                    std::vector<lease::Span> spans, lease::Claim* claim);
  // Waits until the slot has no write lease, and grants none for `pause`, which replaces this
  // snapshot's earlier pause. Errors as Enter.
  Result<SharedLeaseSlot> RecallWriteLeases(GroupId group, KeyspaceId keyspace,
                                            state::CheckpointId snapshot,
                                            std::chrono::milliseconds patience,
                                            std::chrono::nanoseconds pause);
  // Null: it would have to wait.
  SharedLeaseSlot TryRead(GroupId group, KeyspaceId keyspace, ByteView key, lease::Claim* claim);
  // After a read. kUnavailable: another leader may have granted a write lease in between.
  Status Confirm(const LeaseSlot& slot) const;

 private:
  // Further requests get kBusy at once. The read threads serve all keyspaces, so clients that retry
  // a scan behind a dead holder must not occupy more than one of them.
  static constexpr size_t kWaitingFibersMax = 1024;
  static constexpr size_t kWaitingThreadsMax = 1;

  // Checks once, sends the recalls, and grants on kGo. If there is nothing new to send, it waits up
  // to `wait` for a change before it returns kWait.
  lease::Table::Verdict Try(const SharedLeaseSlot& slot, lease::Access& access,
                            std::chrono::nanoseconds wait);
  Status Await(const SharedLeaseSlot& slot, lease::Access& access,
               std::chrono::milliseconds patience);
  bool IsLocked(const LeaseSlot& slot, ByteView prefix) const;

  LeaseTables& tables_;
  std::atomic<size_t> waiting_fibers_{0};
  std::atomic<size_t> waiting_threads_{0};
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_REPLICATED_LEASE_GATE_H_
