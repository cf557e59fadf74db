// SPDX-License-Identifier: Apache-2.0
//
// ChangeLists: the node's side of the change lists (state/change_list.h). The first watch of a
// keyspace starts them. The state machine bounds their size. Their age is bounded here, because log
// time stands still in an idle slot: a sweep over the slots led here proposes to
//
//   - trim the commits that were already there one `age` ago, or at the last look on a full store
//   - stop a list that nobody has polled for `age`
//   - add hashes to a list that was started before cluster version 3
//
// These times are only in memory. A new leader starts them anew, which can only keep more.
#ifndef METARING_KVNODE_SERVER_REPLICATED_CHANGE_LISTS_H_
#define METARING_KVNODE_SERVER_REPLICATED_CHANGE_LISTS_H_

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "kvnode/server/replicated/slot_steps.h"
#include "kvnode/server/replicated/watched_keyspaces.h"
#include "kvnode/state/change_list.h"

namespace metaring::server {

struct ChangeListLimits {
  uint64_t bytes_max = 16 << 20;  // of one keyspace in one slot
  int64_t age_ns = int64_t{3600} * 1'000'000'000;
  // A store that is full for so long gives up old commits. A brief shortage costs no cursor.
  int64_t full_ns = 3'000'000'000;
};

// Thread-safe, but Sweep has one caller. It outlives the tasks that it gives the pool.
class ChangeLists {
 public:
  // All outlive it.
  struct Parts {
    EngineQueue& loop;
    const store::Store& store;
    const cluster::CurrentMap& map;
    const GroupReads& reads;
    const SlotSteps& steps;
    fiber::Pool& fibers;
    const Clock& clock;
    ChangeListLimits limits;
    uint64_t seed;  // random for each incarnation
  };
  explicit ChangeLists(const Parts& parts) : parts_(parts) {}

  const Parts& parts() const { return parts_; }
  WatchedKeyspaces& watched() const { return *watched_; }

  // Makes the engine report to watched() from now on. Waits the first time. kUnavailable.
  Status Listen();
  // Starts the lists of the keyspace in these groups, which are led here, and waits. It may fail in
  // some, which shows when they are read.
  void Start(KeyspaceId keyspace, const std::vector<GroupId>& groups) const;
  // Whether the list is on, and Start would not change it.
  bool IsUpToDate(const state::ChangeList& list) const;
  // Looks at the next slots. Call it about once a second.
  void Sweep();

 private:
  static constexpr uint64_t kSlotsPerSweep = 1024;

  // Of a list that is on, since it was first seen here.
  struct Seen {
    int64_t since_ns = 0;
    int64_t marked_at_ns = 0;  // when the list ended at `marked`
    uint64_t marked = 0;
    uint64_t last = 0;  // at the previous look
  };
  std::optional<state::EditChangeList> Judge(KeyspaceId keyspace, const state::ChangeList& list,
                                             bool leads, bool is_full, Seen& seen) const;
  void CheckLeadershipIfWatched() const;
  bool UsesHashes() const;
  state::EditChangeList StartCommand(uint64_t bytes_max) const;
  bool StaysFull(int64_t now_ns);
  std::vector<cluster::SlotStep> FindEdits();

  const Parts parts_;
  // Shared with the engine's listener.
  const std::shared_ptr<WatchedKeyspaces> watched_ = std::make_shared<WatchedKeyspaces>();
  std::atomic<bool> listens_{false};
  std::atomic<bool> editing_{false};
  mutable std::atomic<uint64_t> seeds_{0};
  // Of Sweep.
  std::optional<int64_t> full_since_ns_;
  uint64_t next_ = 0;  // of all slots of all keyspaces
  std::map<std::pair<KeyspaceId, SlotId>, Seen> seen_;
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_REPLICATED_CHANGE_LISTS_H_
