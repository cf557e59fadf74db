// SPDX-License-Identifier: Apache-2.0
//
// LeaseOutage: in a healthy cluster, a lease holder dies and its slot's leader changes again and
// again. Requests for other directories must not wait for its term, and requests for its keys must
// wait for one term, not for one per leader. No write may pass a lease that is valid, whether that
// is provisional, has just been renewed after a pause, or was granted as the leader changed.
#ifndef METARING_TESTS_SIM_LEASE_OUTAGE_H_
#define METARING_TESTS_SIM_LEASE_OUTAGE_H_

#include <cstdint>

#include "tests/sim/sim_lease_kv.h"

namespace metaring::sim {

// Asks the slot's leader to hand over to another voter, and returns it. Null: there is none.
SimNode* MoveLeaderOf(SimKeyspace& keyspace, SlotId slot, Random& random);

// One thread.
class LeaseOutage {
 public:
  // It uses `address` and the next three.
  LeaseOutage(SimKeyspace& keyspace, Invariants& invariants, NodeId address, uint64_t seed);

  // On a fiber.
  void Run();
  void Stop();

 private:
  int64_t Now() const { return keyspace_.parts().cluster.time.now_ns(); }
  // A key in a new directory.
  Bytes NextKey(SlotId slot);
  // A write lease comes with a transaction. Null after Stop.
  static lease::LeasePtr Acquire(SimLeaseKv& session, const Bytes& key, lease::Mode mode);
  // Retries until it succeeds or `end_ns` has passed. False if it ends later than that.
  bool Write(const Bytes& key, int64_t end_ns);
  void ExpectInvalid(const SimLeaseKv& session, const lease::LeasePtr& lease, const char* what);
  void OvertakeGrant();
  // False if the lease has not survived.
  bool PauseAndResume(const lease::LeasePtr& held);
  void MoveLeaderAgainLater();
  void DieAndAwaitExpiry(const Bytes& leased, const lease::LeasePtr& held);

  SimKeyspace& keyspace_;
  Invariants& invariants_;
  Random random_;
  SimLeaseKv dead_;
  SimLeaseKv paused_;
  SimLeaseKv slow_;
  SimLeaseKv other_;
  int directories_ = 0;
  int64_t moves_ = 1;
};

}  // namespace metaring::sim

#endif  // METARING_TESTS_SIM_LEASE_OUTAGE_H_
