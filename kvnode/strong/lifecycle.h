// SPDX-License-Identifier: Apache-2.0
//
// Lifecycle: how replicas come to a node and leave it. Both are records in the log first, so that a
// crash leaves a replica or none. Who left and comes back remembers the votes that it gave.
#ifndef METARING_KVNODE_STRONG_LIFECYCLE_H_
#define METARING_KVNODE_STRONG_LIFECYCLE_H_

#include <map>
#include <optional>
#include <set>

#include "kvnode/strong/group/shared.h"
#include "kvnode/strong/recovery.h"

namespace metaring::strong {

// One caller.
class Lifecycle {
 public:
  explicit Lifecycle(Shared& shared) : shared_(shared) {}

  // Of the start.
  void Restore(GroupId id, RecoveredGroup& recovered);
  // `created` is of this life alone; what is known here of a former one is added.
  void Create(GroupId id, CreatedRecord created, StatusCallback done);
  // Whether the replica's only damage, if any, is that it may replace one that this node erased or
  // forgot. That is part of a normal move and is not reported.
  bool IsRejoining(const Group& group) const;
  // Starts the groups that splits have created, once their records are flushed (group/split.h).
  void StartChildren();
  void Campaign(Group& group);
  // The group is out of every other part already.
  void Destroy(GroupId id, StatusCallback done);
  // A step of erasing, if any is under way; and answers when it is flushed.
  void Run();
  // Nothing of the log before a destroyed group's mark is flushed may go.
  bool Busy() const { return !leaving_.empty(); }
  bool Creates() const { return !coming_.empty(); }
  void Stop();

 private:
  struct Leaving {
    GroupRecord record;
    bool logged = false;
    bool erased = false;
    uint64_t txn = 0;  // of the last of it
    StatusCallback done;
  };
  // More than any election timeout has.
  static constexpr int kTicksMax = 256;

  void Begin(Group& group);
  Group& Insert(GroupId id, raft::WriteAck write_ack, raft::Restored&& restored);
  void Reply(StatusCallback done, Status status);
  Status EraseIn(store::Txn& txn, GroupId id, Leaving& leaving) const;

  Shared& shared_;
  std::map<GroupId, StatusCallback> coming_;
  std::map<GroupId, Leaving> leaving_;
  std::map<GroupId, raft::RepairId> rejoined_;  // with the damage that they were created with
  // Stopped replicas that an operator gave up. Their successors must vote for the copy that is
  // kept.
  std::set<GroupId> discarded_;
};

}  // namespace metaring::strong

#endif  // METARING_KVNODE_STRONG_LIFECYCLE_H_
