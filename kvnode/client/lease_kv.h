// SPDX-License-Identifier: Apache-2.0
//
// LeaseKv: a Kv whose requests belong to one lease session, and can bring leases back.
// kvnode/lease/README.md describes the protocol; remote/lease_session.h opens a session.
//
// Rules for the user
// - Send every request for the keyspace through this object. A request that bypasses it counts as
//   another client's, and waits for this session's leases.
// - The session's own writes do not recall its leases. The user updates its own cache.
// - Answer every recall with Release. For a read lease, do so without waiting for any request to
//   the cluster. For a write lease, wait only for flushes that name a fence, and for requests whose
//   keys no other session can hold a write lease on. Two holders then cannot deadlock.
// - A recall that is not answered within one term costs the session all leases of that slot.
#ifndef METARING_KVNODE_CLIENT_LEASE_KV_H_
#define METARING_KVNODE_CLIENT_LEASE_KV_H_

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <vector>

#include "kvnode/client/kv.h"
#include "kvnode/lease/lease.h"

namespace metaring::client {

struct LeaseOptions {
  // How long others wait for this session if it dies. Nodes keep it between 0.5 s and 1 h, and
  // below 20 s for a session that may not write.
  std::chrono::milliseconds term{20'000};
  bool may_write = true;  // false: read leases only, which a read grant allows
  // Memory for leases, at about 300 bytes each; at most 16 MiB. Near it, unused read leases are
  // recalled.
  size_t bytes_max = size_t{16} << 20;
  // Called once for each lease that stops being held, unless Release or Close ended it. The lease
  // is already invalid, and its state is kRecalled or kLost. Runs on an IO thread with no lock held
  // and must not block. Null: leases are released at once.
  std::function<void(const lease::LeasePtr&)> on_recall = nullptr;
  bool buffers = false;  // asks the nodes for LeaseStats::granted_bytes
};

// The leases of one request.
struct LeaseUse {
  // In: alternatives, the preferred one first; at most lease::kWantsMax. One that is already held
  // costs nothing. A prefix must be in the slot of the request's first key, or it is skipped.
  // A read lease is refused if another session is writing under the prefix or holds an overlapping
  // write lease. A write lease recalls what overlaps it, and waits. Both are refused for a few
  // seconds on a prefix that was recalled repeatedly.
  std::vector<lease::Want> wants = {};
  // In, for Transact: the transaction fails with kStale unless the leaders still know these leases.
  // It must compare or write a key in the slot of each. It never waits for another session's write
  // lease, and fails with kConflict instead.
  std::vector<lease::LeasePtr> fences = {};
  // Out: the lease that covers the result, or null. It may have been recalled already, so check
  // ValidAt as always. A request that fails, or whose compare fails, brings no new lease. A read
  // lease that comes with a read is provisional at first (Lease::is_provisional).
  lease::LeasePtr lease = nullptr;
};

struct LeaseStats {
  uint64_t held = 0;
  uint64_t bytes = 0;
  uint64_t slots = 0;
  uint64_t granted = 0;  // this and the following count since the start
  uint64_t refused = 0;
  uint64_t recalled = 0;
  uint64_t lost = 0;
  // With LeaseOptions::buffers: how many bytes of writes the user may buffer now. If the nodes are
  // full when these are sent, they may be sent again with Transaction::frees_space.
  uint64_t granted_bytes = 0;
};

// Thread-safe. Calls wait as a fiber or a thread does. After a write with kUnknownOutcome, the
// session's leases on its keys are recalled, and the write recalls later ones if it arrives late.
class LeaseKv : public Kv {
 public:
  using Kv::Get;
  using Kv::MultiGet;
  using Kv::Scan;
  using Kv::Transact;

  virtual Result<std::optional<Record>> Get(ByteView key, LeaseUse& use) = 0;
  // Brings a lease only if all keys are in one slot.
  virtual Result<std::vector<std::optional<Record>>> MultiGet(std::span<const Bytes> keys,
                                                              LeaseUse& use) = 0;
  // Brings a lease only with ScanRequest::one_place, or in a keyspace with placement whole.
  virtual Result<ScanPage> Scan(const ScanRequest& request, LeaseUse& use) = 0;
  virtual Result<TransactReply> Transact(const Transaction& transaction, LeaseUse& use) = 0;

  // A held lease that covers `key`, or null. A write lease also counts as a read lease. It sends
  // nothing. The result of a read that starts after this call may be cached under that lease.
  virtual lease::LeasePtr Find(ByteView key, lease::Mode mode) = 0;
  // Gives a lease back, recalled or not. It does not wait, and a second call does nothing.
  virtual void Release(const lease::LeasePtr& lease) = 0;
  // Gives all leases back, and waits briefly until the nodes know. No callback runs after it
  // returns. Later requests bring no leases. The destructor calls it.
  virtual void Close() = 0;

  // Random and constant. EvictLeaseSession takes it.
  virtual uint64_t session_id() const = 0;
  virtual LeaseStats stats() const = 0;
};

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_LEASE_KV_H_
