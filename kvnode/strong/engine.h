// SPDX-License-Identifier: Apache-2.0
//
// Engine: many Raft groups on one node (one shard of it), over one log and one store. It owns their
// cores and does what they say; it decides nothing that a core can decide.
//
// Inputs step cores at once and ask for a round. A round does, for all groups that were touched:
//   1. take what the cores want; publish read gates (read_table.h), before anything that they say
//      can reach anybody
//   2. give the log its records; ask for one sync
//   3. send one message to each peer; the leader does not wait for its own disk
//   4. apply what is committed and durable here, in one Txn of the store, with the applied indexes
//   5. answer: proposals that are applied, reads that may be served
// Nothing in it waits: what takes time is reported by a later call (world.h).
//
// Implementation: engine.cc (the API), engine_round.cc (the round), and a part for each subject:
// apply, reads, support_driver, replication, truncation, snapshot_send, snapshot_receive,
// membership, lifecycle, disk_watch; recovery.h is the start. What they share is in shared.h.
#ifndef METARING_KVNODE_STRONG_ENGINE_H_
#define METARING_KVNODE_STRONG_ENGINE_H_

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "kvnode/strong/force.h"
#include "kvnode/strong/group/group.h"
#include "kvnode/strong/group/ids.h"
#include "kvnode/strong/group/options.h"
#include "kvnode/strong/group/read_table.h"
#include "kvnode/strong/group/world.h"
#include "kvnode/strong/integrity/verification.h"

namespace metaring::strong {

// One caller, the loop, but for counters() and reads(). Every callback is called exactly once, on
// the loop, never inside the call that it was given to; what is left when the engine ends is called
// by its destructor. Callbacks may call the engine.
class Engine {
 public:
  // Reads log and store and applies what is known to be committed; this takes its time. Errors:
  // kCorrupt (log and store do not belong together), kFormatMismatch (a log of another program),
  // kIo. A damaged group is no error: it is repaired from its leader.
  static Result<std::unique_ptr<Engine>> Open(const EngineOptions& options, const World& world);
  ~Engine();
  Engine(const Engine&) = delete;
  Engine& operator=(const Engine&) = delete;

  // --- Reports of the world ---
  // `from` is who the transport says it is.
  void Receive(NodeId from, PeerMessage&& message);
  void LogDurable(log::Lsn durable);
  void StoreFlushed();
  void SetReachable(NodeId peer, bool reachable);
  void PeerWritable(NodeId peer);
  // There is a sign that the peer is gone. If idle groups have stopped their heartbeats with it,
  // the engine checks, and fails over if it does not answer (reads/support_driver.h).
  void Doubt(NodeId peer);
  // The same on the word of other nodes, or for lack of it. These checks are rate-limited.
  void Suspect(NodeId peer);
  void SuspectAll();
  // Checks the followers that have slept for so long, which a deposed leader then notices.
  void RenewFollowers(int64_t leases);

  // --- Groups ---
  // A replica of a group on this node; answered when it is durable. The members of a new group are
  // all created with the same configuration; who joins a group that exists, with an empty one.
  // kExists.
  void CreateGroup(GroupId id, raft::WriteAck write_ack, const raft::Configuration& configuration,
                   StatusCallback done);
  // The same where this node may have had a replica in a log and store that are lost
  // (numbers_from), with all that it had promised and acknowledged: the new one neither votes nor
  // counts before its leader has repaired it. It begins with the group's first configuration, if it
  // was in that.
  void RecreateGroup(GroupId id, raft::WriteAck write_ack, const raft::Configuration& configuration,
                     StatusCallback done);
  // If the data directory has ever turned out to be an old copy (integrity/rollback.h): the newest
  // map epoch that the node can have acted on in the time that it lost. That is the first
  // `start_epoch` below INT64_MAX since then, which is stored.
  std::optional<int64_t> ForgottenEpoch(int64_t start_epoch);
  // Has a replica that knows no leader campaign now, instead of after its timeout.
  void Campaign(GroupId id);
  // The group has no member here any more: its data goes. Answered when that is durable.
  // kUnavailable: no such replica.
  void DestroyGroup(GroupId id, StatusCallback done);
  std::vector<GroupId> Groups() const;
  // Erases, in one Txn, some of what the replicas here hold of keyspaces that are gone for good and
  // that nobody asks for any more. True: nothing was left. A command that was on its way, or a
  // snapshot of a replica that has not done so, brings some back: it is to be called again now and
  // then. Errors: kIo, kCorrupt.
  Result<bool> EraseKeyspaces(const std::function<bool(KeyspaceId)>& is_gone);
  // A read here met a damaged record (state::DamagedKey): the state is taken anew from another
  // replica, if there is one. What is whole can be read meanwhile.
  void Distrust(GroupId id, const Error& error);
  // Stops the replica here, if there is one (group/stop.h).
  void StopGroup(GroupId id, std::string reason);

  // --- Integrity (integrity/) ---
  // Compares the replicas of those of `groups` that are led here; empty: of all. It is not
  // throttled. verification() tells how far it has come.
  void Verify(const std::vector<GroupId>& groups);
  Verification verification() const;
  // The group goes on from this replica, which is diverged or incomplete. Other diverged replicas
  // must have been discarded. `target` is where the group belongs. If those nodes are no majority
  // of this replica's voters, it starts as the only voter. kNotFound.
  Status KeepCopy(GroupId id, const std::vector<NodeId>& target = {});
  // Replaces a diverged replica by an empty one that votes. Answered when that is durable.
  // kNotFound.
  void DiscardCopy(GroupId id, StatusCallback done);
  // Releases the log's applied entries now, but for the newest. Returns where the log will begin.
  log::Lsn TrimLog();

  // --- Requests ---
  // Replicates and applies a command of the group's slot (state::EncodeCommand). Refused, surely
  // not applied: kUnavailable (not the leader here; reads().Leader says who may be), kNoSpace,
  // kBusy, kInvalidArgument. What comes while leadership is handed over waits for the end of that.
  // kUnknownOutcome: leadership ended first; a retry under the same
  // request id tells. Other errors are the command's own outcome (state::Machine).
  void Propose(GroupId id, Bytes command, log::SpaceUse use, ProposeCallback done);
  // Whether the disk or the quota of this node, or of a follower, was last known to be full.
  bool IsFull(NodeId node) const;
  // Answered when a read may be tried; read_table.h says how. kUnavailable: not the leader here.
  void Read(GroupId id, ReadMode mode, ReadCallback done);
  // Answered when somebody who seems to be there leads the group, this node or another one; with
  // zero after `wait_ns`, and at once if there is no replica here, no majority in sight, or too
  // many wait. While a leader is elected it takes a lease and a few messages.
  void AwaitLeader(GroupId id, int64_t wait_ns, LeaderCallback done);
  // Begins to hand over. What comes of it: GroupStatus. Errors as raft::Core::TransferLeadership.
  Status TransferLeadership(GroupId id, NodeId target);
  // The node is shutting down. From now on it asks other leaders not to transfer groups to it.
  void AnnounceShutdown();
  // Of a leader: goes, step by step, to where these are the voters and there is nobody else.
  // Ends with this leadership; whoever wants it asks the next leader again. kUnavailable,
  // kInvalidArgument.
  Status SetVoters(GroupId id, std::vector<NodeId> voters);
  // Limits what this node sends to fill new replicas (move_pacer.h). Zero, the default: no limit.
  void SetMoveRate(uint64_t bytes_per_second);
  // Asks these nodes whether the replica here is still a member; the answers are GroupStatus::left
  // and GroupStatus::sole_history.
  void AskIfLeft(GroupId id, const std::vector<NodeId>& nodes);
  // One step, at once. Errors as raft::Core::ProposeConfiguration.
  Status ChangeConfiguration(GroupId id, const raft::Configuration& configuration);
  // Unsafe recovery: makes this replica the only voter. kUnavailable: no such replica. Other errors
  // as in force.h.
  Status Force(GroupId id, const ForceOrder& order);

  // Reports each change list that has grown, with its last position, once that can be read. It is
  // called on the loop and must not call the engine.
  void OnChangeListGrown(std::function<void(state::Scope, uint64_t)> listener);

  // --- Splits (group/split.h) ---

  // Proposes the split on the parent's leader, unless that proposal is in flight. Repeat the call
  // until reads().splits() shows it; a replica ignores all but the first. Right after Force, the
  // split is proposed as soon as the replica leads. kUnavailable: not the leader here. kBusy.
  Status Split(const SplitOrder& order);
  // Whether a parent replica here still holds the keyspace, or the child is about to start.
  bool AwaitsSplit(const SplitOrder& order) const;
  // Whether an empty replica of the child may be created here now; if not, ask again later. The
  // caller must know that the split is committed.
  bool ClaimKeyspace(const SplitOrder& order);

  // --- Looks ---
  // Nothing: no such replica.
  std::optional<GroupStatus> Look(GroupId id) const;
  // The core itself, for who looks closer. Null as above; valid until the engine is called again.
  const raft::Core* CoreOf(GroupId id) const;
  // These two are thread-safe; the table is as long-lived as the engine.
  EngineCounters counters() const;
  const ReadTable& reads() const;
  // Of this life of the node.
  uint64_t incarnation() const;

 private:
  struct Parts;
  explicit Engine(std::unique_ptr<Parts> parts);

  std::unique_ptr<Parts> parts_;
};

}  // namespace metaring::strong

#endif  // METARING_KVNODE_STRONG_ENGINE_H_
