// SPDX-License-Identifier: Apache-2.0
//
// SnapshotJobs does the background work of the keyspaces whose list of snapshots this node leads.
// It runs their schedules, completes snapshots whose creator has died, and erases deleted ones. All
// progress is in the list and the slots, so a new leader simply goes on.
#ifndef METARING_KVNODE_SERVER_REPLICATED_SNAPSHOT_JOBS_H_
#define METARING_KVNODE_SERVER_REPLICATED_SNAPSHOT_JOBS_H_

#include <cstdint>
#include <map>
#include <string>
#include <utility>

#include "kvnode/server/replicated/snapshots.h"

namespace metaring::server {

// One caller. Its tasks end before the pool does, and it outlives them.
class SnapshotJobs {
 public:
  // All outlive it.
  struct Parts {
    Snapshots::Parts snapshots;
    const cluster::CurrentMap& map;
    const store::Store& store;
    fiber::Pool& fibers;
  };
  explicit SnapshotJobs(const Parts& parts) : parts_(parts) {}

  // Call it about once a second. It does not wait.
  void Tend();

 private:
  // A long erase must not delay a schedule, so each kind has its own limit.
  enum class Job : uint8_t { kCreate, kErase };
  static constexpr int kRunningMax = 8;
  static constexpr int64_t kWhileRunning = INT64_MAX;

  // Unless it is running, has just failed, or too many others run.
  void Start(Job job, const Snapshots& snapshots, const std::string& keyspace);

  const Parts parts_;
  size_t next_ = 0;  // of the keyspaces
  Mutex mutex_;
  std::map<std::pair<KeyspaceId, Job>, int64_t> blocked_until_ns_ GUARDED_BY(mutex_);
  std::map<Job, int> running_ GUARDED_BY(mutex_);
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_REPLICATED_SNAPSHOT_JOBS_H_
