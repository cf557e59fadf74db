// SPDX-License-Identifier: Apache-2.0
//
// ReadTable: what the threads that answer reads must know of each group, without a word with the
// engine's loop: whether this node may serve it, what is applied, and who leads.
//
// The engine publishes; everybody reads. Groups are spread over shards, each a lock that is held
// for a look. How to read, in this order (raft/read_gate.h argues it):
//
//   const raft::LogIndex applied = table.Of(group).applied;  // before the View, which then has it
//   auto view = store.NewView();
//   ... read ...
//   if (table.Judge(ticket, applied) == raft::ReadVerdict::kServe) answer;
//
// The state is never older than `applied`, since a Txn is committed before its index is published.
#ifndef METARING_KVNODE_STRONG_GROUP_READ_TABLE_H_
#define METARING_KVNODE_STRONG_GROUP_READ_TABLE_H_

#include <array>
#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>

#include "kvnode/base/clock.h"
#include "kvnode/base/mutex.h"
#include "kvnode/raft/read_gate.h"
#include "kvnode/strong/group/due_table.h"
#include "kvnode/strong/group/split_table.h"

namespace metaring::strong {

enum class ReadMode : uint8_t {
  kLease,      // by the leader's lease; without one, as kReadIndex
  kReadIndex,  // a majority confirms the leader
  kStale,      // what this replica has
};

// The right to try a read. A value; it is good for any number of reads until Judge says otherwise.
struct ReadTicket {
  GroupId group;
  ReadMode mode = ReadMode::kLease;
  raft::ConfirmedReads confirmed;  // of kReadIndex
};

// How a group stands at a moment.
struct Standing {
  raft::LogIndex applied;    // zero: nothing can be read of it here
  NodeId leader;             // as far as this node knows; zero: not known
  bool leads_alone = false;  // this node leads it and is a majority alone: reads by lease are as
                             // good as any, and never wait
  raft::Term led_term = {};  // in which this node leads it and serves reads; zero: it does not
  bool caught_up = false;    // with led_term: all that is committed is applied
  uint64_t generation = 0;   // changes when the state of a replica in its shard is replaced
};

// Thread-safe.
class ReadTable {
 public:
  ReadTable(const Clock& clock, const raft::LeaseLimits& limits);
  ReadTable(const ReadTable&) = delete;
  ReadTable& operator=(const ReadTable&) = delete;
  ~ReadTable() = default;

  Standing Of(GroupId group) const;
  raft::LogIndex Applied(GroupId group) const { return Of(group).applied; }
  NodeId Leader(GroupId group) const { return Of(group).leader; }
  bool LeadsAlone(GroupId group) const { return Of(group).leads_alone; }
  // The right to try a read without a word with the engine; nothing: it must be asked.
  std::optional<ReadTicket> TicketAtOnce(GroupId group, ReadMode mode) const {
    return TicketAtOnce(group, mode, Of(group));
  }
  static std::optional<ReadTicket> TicketAtOnce(GroupId group, ReadMode mode,
                                                const Standing& standing);
  // Call it after the read; `applied` was taken before. The one place where a read is let out.
  raft::ReadVerdict Judge(const ReadTicket& ticket, raft::LogIndex applied) const;
  // The replicas that are stopped (stop.h), each with the reason.
  std::map<GroupId, std::string> Stopped() const;

  // Whether the leader of some group here sends no heartbeats, so that its death could go
  // unnoticed.
  bool has_sleeping_leaders() const { return has_sleeping_leaders_; }

  const SplitTable& splits() const { return splits_; }
  DueTable& dues() const { return dues_; }

  // For the engine.
  SplitTable& splits() { return splits_; }
  void PublishGate(GroupId group, raft::ReadGate gate, NodeId leader);
  void PublishApplied(GroupId group, raft::LogIndex applied);
  // What is there cannot be read for now: it is being replaced.
  void Close(GroupId group);
  // Closes the group until Forget.
  void Stop(GroupId group, std::string reason);
  void Forget(GroupId group);
  void PublishSupport(const raft::SupportReceived& received);
  void PublishSleepingLeaders(bool any) { has_sleeping_leaders_ = any; }
  // The reads that were served by lease since the last call. The first call starts the counting.
  uint32_t TakeLeaseReads(GroupId group);

 private:
  static constexpr size_t kShards = 64;

  struct Published {
    std::shared_ptr<const raft::ReadGate> gate;  // null: closed
    raft::LogIndex applied;
    NodeId leader;
  };
  struct Shard {
    mutable Mutex mutex;
    std::unordered_map<GroupId, Published> groups GUARDED_BY(mutex);
    std::map<GroupId, std::string> stopped GUARDED_BY(mutex);
    mutable std::unordered_map<GroupId, uint32_t> lease_reads GUARDED_BY(mutex);
    uint64_t generation GUARDED_BY(mutex) = 0;
    // The same in all shards. Replaced, never changed.
    std::shared_ptr<const raft::SupportReceived> support GUARDED_BY(mutex);
  };
  const Shard& ShardOf(GroupId group) const { return shards_[group.value() % kShards]; }
  Shard& ShardOf(GroupId group) { return shards_[group.value() % kShards]; }

  const Clock& clock_;
  std::array<Shard, kShards> shards_;
  SplitTable splits_;
  mutable DueTable dues_;
  std::atomic<bool> has_sleeping_leaders_{false};
  std::atomic<bool> counts_lease_reads_{false};
};

}  // namespace metaring::strong

#endif  // METARING_KVNODE_STRONG_GROUP_READ_TABLE_H_
