// SPDX-License-Identifier: Apache-2.0
//
// Shared: what the parts of an engine have in common. Each part holds a reference to it and not to
// the others; the engine calls them in the order that a round has.
#ifndef METARING_KVNODE_STRONG_GROUP_SHARED_H_
#define METARING_KVNODE_STRONG_GROUP_SHARED_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <utility>
#include <vector>

#include "kvnode/state/log_time.h"
#include "kvnode/strong/group/group.h"
#include "kvnode/strong/group/log_stage.h"
#include "kvnode/strong/group/move_pacer.h"
#include "kvnode/strong/group/options.h"
#include "kvnode/strong/group/outbox.h"
#include "kvnode/strong/group/peer_pace.h"
#include "kvnode/strong/group/read_table.h"
#include "kvnode/strong/group/restored_tails.h"
#include "kvnode/strong/group/split_progress.h"
#include "kvnode/strong/group/world.h"

namespace metaring::strong {

// One caller: the loop.
struct Shared {
  Shared(const EngineOptions& engine_options, const World& engine_world, const NodeRecord& found);
  Shared(const Shared&) = delete;
  Shared& operator=(const Shared&) = delete;
  ~Shared();

  int64_t Now() const { return world.clock.MonotonicNanos(); }
  Group* Find(GroupId group);
  // IntegrityOptions::peers_take_part. Once true it stays so.
  bool ChecksAllowed();
  bool MaySleep() const { return options.sleep.is_allowed && options.sleep.is_allowed(); }
  // Copies IntegrityOptions::peers_accept_term_ids to `host`. Once true it stays so.
  void UpdateTermIds();
  // Enables the store's value files once EngineOptions::allows_value_files holds.
  void UpdateValueFiles();
  // Whether this or an earlier process has learned that the data directory is an old copy.
  bool WasOldCopy() const { return host.rollback_damage != raft::RepairId(); }
  // Stages `node` with a new incarnation, epoch or start.
  void StageNode();
  // Stages `node` again, with nothing new but its peers' marks.
  void RestageNode();
  DiskState DiskOf(NodeId of) const;
  bool IsBlocked(NodeId of) const { return DiskOf(of) != DiskState::kWell; }
  // After each input to a core: what it says is done in the next round. Brings the entries in line
  // with the core's log.
  void Touch(Group& group);
  // An entry that a leader's core has just been given this index for.
  void AppendOwn(Group& group, raft::LogIndex index, Entry entry);
  // There will be a round, soon.
  void Schedule();
  // There will be one in a little while: a disk is behind.
  void RetryLater();
  // Runs at the end of a round, so that a callback never meets an engine in the middle of
  // something.
  void Answer(std::function<void()> answer);
  // Runs the answers in order for one work slice, and schedules a round if any are left.
  void RunAnswers();
  // Where who asks the leader now may wait. What waited for a leadership that is over ends first.
  Waiting& WaitingOf(Group& group);
  // Answers all that waits. Its entries may yet be committed, by another leader.
  void EndWaiting(Group& group);
  // The group is looked at each tick for as long as it needs it.
  void Tick(Group& group);
  // Its place in the order of campaigns is brought up to date; of a leader those of the others.
  void Rank(Group& group);
  // The world's end; nothing is done any more.
  void Fatal(const Error& error);
  // An entry's payload, from memory or the log. kNotFound: neither has it. kCorrupt, kIo.
  Result<std::shared_ptr<const Bytes>> Payload(Group& group, raft::LogIndex index);
  // Queues the entries from `from` to the last for the log.
  void StageEntries(Group& group, raft::LogIndex from);
  // Lets go of entries up to `index`, which are applied.
  void Compact(Group& group, raft::LogIndex index);

  const EngineOptions options;
  World world;
  raft::Host host;
  std::map<GroupId, Group> groups;
  LogStage stage;
  PayloadCache payloads;
  state::LogPace pace;  // of what is proposed here
  Outbox outbox;
  PeerPace peer_pace;
  MovePacer moves;
  ReadTable table;
  SplitProgress splits;
  EngineCounters counters;
  NodeRecord node;      // as it was last staged, except that `heard` is current
  log::Lsn node_at;     // at or before its record
  uint64_t store_txns;  // the number of the last Txn
  std::unique_ptr<log::RecordReader> reader;
  uint64_t read_back_bytes = 0;  // in this round
  std::vector<Group*> touched;   // in order
  std::vector<Group*> applied_in_round;
  std::set<GroupId> ticking;
  std::map<NodeId, DiskState> disks;  // of this node, and as its supporters said last
  bool heartbeats_stale = true;       // who is led with whom has changed
  bool failed = false;
  bool shuts_down = false;
  bool checks_allowed = false;
  bool uses_value_files = false;
  bool rolled_back = false;  // this process has learned that its data directory is an old copy
  bool scrub_soon = false;   // there is a reason to compare all replicas
  std::set<GroupId> diverged;
  RestoredTails tails;
  std::set<NodeId> awaited;     // peers that have not answered since the start, for a limited time
  std::set<NodeId> old_copies;  // peers that were rolled back while this node was down
  int64_t save_copy_at_ns = INT64_MIN;  // not before: IntegrityOptions::save_copy has failed
  // Groups whose last applied entry is a scrub marker, with its payload. Of this round.
  std::vector<std::pair<GroupId, std::shared_ptr<const Bytes>>> markers;

  std::function<void(state::Scope, uint64_t)> on_list_grown;  // may be null
  std::function<void()> run_round;                            // set by the engine
  std::vector<std::function<void()>> answers;

 private:
  static constexpr int64_t kRetryNanos = 2'000'000;

  void AddNoOps(Group& group, raft::LogIndex last);

  TimerId round_timer_;
  bool scheduled_ = false;
  TimerId retry_timer_;
  bool retrying_ = false;
};

}  // namespace metaring::strong

#endif  // METARING_KVNODE_STRONG_GROUP_SHARED_H_
