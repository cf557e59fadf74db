// SPDX-License-Identifier: Apache-2.0
//
// DataCheck: finds out whether the data of the whole cluster can be read and written.
//
// For strong keyspaces it reads an unused key range in every slot of every replica class, which
// succeeds only where a leader has a majority. Before cluster version 2, and while there is no
// keyspace, it judges by which nodes are alive instead. For eventual keyspaces it asks each node
// which slots it can serve (placement/eventual_health.h). It then asks the nodes whether their
// stores are full, their disks hang, or they have lost records. It writes nothing.
//
// A check costs requests to every node, so concurrent callers share one, and a good result is
// reused for a second.
#ifndef METARING_KVNODE_SERVER_API_DATA_CHECK_H_
#define METARING_KVNODE_SERVER_API_DATA_CHECK_H_

#include <chrono>

#include "kvnode/base/clock.h"
#include "kvnode/base/mutex.h"
#include "kvnode/client/cluster_info.h"
#include "kvnode/fiber/fiber.h"

namespace metaring::server {

class ClusterClient;
class Member;
class Membership;

// Sets HealthReport::disk_hung, has_lost_records and the warnings of findings/clock_findings.h, for
// the checks of other nodes.
void AddDefects(const Member& member, client::HealthReport& report);

// Thread-safe.
class DataCheck {
 public:
  using TimePoint = std::chrono::steady_clock::time_point;

  // All outlive it.
  DataCheck(ClusterClient& cluster, const Membership& membership, const Clock& clock)
      : cluster_(cluster), membership_(membership), clock_(clock) {}

  // Waits as a fiber or a thread does, for half the time until `deadline` and at most five seconds.
  // Slots that have not answered by then count as unreadable.
  client::DataHealth Run(TimePoint deadline);

 private:
  client::DataHealth Probe(TimePoint end);

  ClusterClient& cluster_;
  const Membership& membership_;
  const Clock& clock_;

  Mutex mutex_;
  fiber::CondVar finished_;
  bool running_ GUARDED_BY(mutex_) = false;
  client::DataHealth last_ GUARDED_BY(mutex_);
  TimePoint last_at_ GUARDED_BY(mutex_);
  TimePoint::duration last_allowed_ GUARDED_BY(mutex_){};  // how long that probe could take
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_API_DATA_CHECK_H_
