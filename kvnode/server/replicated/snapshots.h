// SPDX-License-Identifier: Apache-2.0
//
// Snapshots creates, lists and deletes the snapshots of one keyspace, from any node.
//
//   1. Checkpoints::BeginSnapshot cuts all slots at one instant. Left alone, the cut expires.
//   2. The snapshot is added to the list (state/snapshot_list.h).
//   3. Each slot pins it.
//   4. The list says that it is ready.
//
// From step 2 on, any node can do the rest, and SnapshotJobs does so if this one dies. A slot can
// pin only a checkpoint that it still has, so a late step 3 cannot bring back a deleted snapshot.
#ifndef METARING_KVNODE_SERVER_REPLICATED_SNAPSHOTS_H_
#define METARING_KVNODE_SERVER_REPLICATED_SNAPSHOTS_H_

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "kvnode/server/replicated/checkpoints.h"
#include "kvnode/state/snapshot_list.h"

namespace metaring::server {

struct SnapshotSurvey {
  struct Usage {
    uint64_t bytes_held = 0;
    size_t slots_lost = 0;
    size_t older = 0;  // the most snapshots that a slot has before it
  };
  state::SnapshotList list;
  std::map<state::CheckpointId, Usage> usage = {};  // of those that are ready
};

// Immutable. Waits as a fiber or a thread does. After kUnavailable or kBusy, a change may or may
// not have been made, and can be repeated.
class Snapshots {
 public:
  // All outlive it.
  struct Parts {
    const SlotSteps& steps;
    const GroupReads& reads;
    Checkpoints& checkpoints;
    const Clock& clock;
  };
  // Of a strong keyspace. kUnsupported before cluster version 3.
  static Result<Snapshots> Of(const Parts& parts, const cluster::MapView& map,
                              const placement::KeyspaceInfo& keyspace);

  Result<state::SnapshotList> List(ReadMode mode = ReadMode::kReadIndex) const;
  // Asks every slot. Snapshots that the list has lost in a forced recovery are added to it again.
  Result<SnapshotSurvey> Survey() const;

  // `wanted` gives the name, the token and `scheduled`. `patience` bounds the wait for mounts.
  // `epoch` is as for SnapshotList::IsOpenAt. kExists, kTooBig, kNoSpace, kInvalidArgument.
  Result<state::ListedSnapshot> Create(state::ListedSnapshot wanted, int64_t epoch,
                                       std::chrono::nanoseconds patience) const;
  Status Delete(state::CheckpointId id) const;
  Status SetSchedule(int64_t every_ms, int64_t keep) const;
  // As SnapshotList::Close.
  Status Close(int64_t epoch) const;

  // The rest is for SnapshotJobs.
  // Steps 3 and 4. kBusy: the snapshot was deleted, or its cut has expired.
  Status Pin(const state::ListedSnapshot& snapshot) const;
  // Frees the space of a deleted snapshot in the slots that have a leader. Once all have, it leaves
  // the list.
  Status Erase(state::CheckpointId id) const;
  Status NoteFailure(const std::string& failure) const;

  // The slot that has the list, and whether this node leads it.
  state::Scope home() const { return ground_.In(home_); }
  bool LeadsHome() const;
  int64_t NowMs() const { return parts_.clock.WallNanos() / 1'000'000; }

 private:
  using Action = state::EditSnapshots::Action;
  using Change = std::function<Status(state::SnapshotList&)>;

  Snapshots(const Parts& parts, const cluster::MapView& map,
            const placement::KeyspaceInfo& keyspace);

  std::vector<SlotId> AllSlots() const;
  GroupId HomeGroup() const;
  // Whether one of the slots that have a leader holds a snapshot.
  bool IsAnyHeld() const;
  // Returns the list as `change` has left it. `change` may run several times.
  Result<state::SnapshotList> Edit(const Change& change, Action action = Action::kPutList) const;
  // False: a slot has lost its part of the cut.
  Result<bool> PinInSlots(const state::ListedSnapshot& snapshot) const;
  Result<state::ListedSnapshot> Begin(state::ListedSnapshot wanted, int64_t epoch,
                                      std::chrono::nanoseconds patience) const;
  Result<std::map<state::CheckpointId, SnapshotSurvey::Usage>> AskSlots() const;

  Parts parts_;
  placement::KeyspaceOptions options_;
  TransactionGround ground_;
  uint32_t ring_size_;
  SlotId home_;
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_REPLICATED_SNAPSHOTS_H_
