// SPDX-License-Identifier: Apache-2.0
//
// The parts of an engine, and how its round goes over them.
#ifndef METARING_KVNODE_STRONG_ENGINE_PARTS_H_
#define METARING_KVNODE_STRONG_ENGINE_PARTS_H_

#include <optional>

#include "kvnode/strong/apply.h"
#include "kvnode/strong/disk_watch.h"
#include "kvnode/strong/engine.h"
#include "kvnode/strong/group/shared.h"
#include "kvnode/strong/integrity/divergence.h"
#include "kvnode/strong/integrity/rollback.h"
#include "kvnode/strong/integrity/scrubber.h"
#include "kvnode/strong/lifecycle.h"
#include "kvnode/strong/reads/leader_waits.h"
#include "kvnode/strong/reads/reads.h"
#include "kvnode/strong/reads/support_driver.h"
#include "kvnode/strong/replication.h"
#include "kvnode/strong/snapshot/snapshot_receive.h"
#include "kvnode/strong/snapshot/snapshot_send.h"
#include "kvnode/strong/truncation.h"

namespace metaring::strong {

// One caller. Callbacks of timers and of the log refer to it, so it never moves.
struct Engine::Parts {
  Parts(const EngineOptions& options, const World& world, const NodeRecord& found);
  Parts(const Parts&) = delete;
  Parts& operator=(const Parts&) = delete;
  ~Parts();

  void RunRound();
  // Takes the group out of everything but its map.
  void Forget(Group& group);
  // Takes what a message says of logs and replicas. False: the rest of it must be dropped.
  bool ReceiveChecks(NodeId from, const PeerMessage& message);
  // A member that asks for votes misses its leader, which must then show that it is alive.
  void NoteCampaign(NodeId from, const raft::Message& message);

  Shared shared;
  Applier applier{shared};
  Reads reads{shared};
  Replication replication{shared};
  SupportDriver support{shared};
  Truncator truncator{shared, replication};
  Lifecycle lifecycle{shared};
  SnapshotSender sender{shared};
  SnapshotReceiver receiver{shared, &DivergesFrom};
  LeaderWaits waits{shared};
  DiskWatch disk{shared};
  RollbackWatch rollback{shared, support, [this](Group& group) { replication.StageFacts(group); },
                         [this](Group& group) { lifecycle.Campaign(group); }};
  DivergenceWatch divergence{shared};
  Scrubber scrubber{shared};

 private:
  void PerformAll();
  void Perform(Group& group, raft::Output&& output);
  void RoleChanged(Group& group);
  // Ends what waits for a leadership that is over, and forgets that nobody waits.
  void Settle(Group& group);
  void ArmTick();
  void OnTick();
  // Every few milliseconds while somebody may be late, or is to be served later.
  void ArmLook();
  void OnLook();
  // There will be a round by then, and within a second if a part keeps watch.
  void ArmWake(std::optional<int64_t> at_ns);

  std::optional<TimerId> tick_;
  std::optional<TimerId> look_;
  std::optional<TimerId> wake_;
  int64_t wake_at_ns_ = 0;
};

}  // namespace metaring::strong

#endif  // METARING_KVNODE_STRONG_ENGINE_PARTS_H_
