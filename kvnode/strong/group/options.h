// SPDX-License-Identifier: Apache-2.0
//
// What an engine is told once, and what it tells of itself.
#ifndef METARING_KVNODE_STRONG_GROUP_OPTIONS_H_
#define METARING_KVNODE_STRONG_GROUP_OPTIONS_H_

#include <array>
#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

#include "kvnode/base/tally.h"
#include "kvnode/raft/core.h"

namespace metaring::strong {

// Finding damage and divergence (integrity/). As it is made, none of it happens.
struct IntegrityOptions {
  // Whether every node of the cluster knows marks, reports and scrub markers. Null: no.
  std::function<bool()> peers_take_part;
  // Whether every node of the cluster accepts terms with an id (raft/term.h). Null: no.
  std::function<bool()> peers_accept_term_ids;
  // The keyspaces, ascending, that must be equal in all replicas of the group. Null: all.
  std::function<std::vector<KeyspaceId>(GroupId)> keyspaces_of;
  // Durably saves the replica's records outside the store, before a history that is too far ahead
  // to be compared replaces them. It blocks the loop. Null: they are not saved.
  std::function<Status(GroupId)> save_copy;
  // The nodes that store this one's marks if its groups have too few other members. Null: none.
  std::function<std::vector<NodeId>()> witnesses;
  int64_t scrub_interval_ns = 0;               // zero: no background scrub
  uint64_t scrub_bytes_per_second = 16 << 20;  // above zero
  int64_t disk_probe_ns = 0;  // an idle log is written this often, to notice a hang; zero: never
};

// When a leader stops its heartbeats to a follower (reads/support_driver.h).
struct SleepOptions {
  // Whether the cluster has this, and somebody calls Engine::Suspect for silent nodes. Null: no.
  std::function<bool()> is_allowed;
  uint32_t busy_requests = 4;  // within one lease, they make a group busy
  int64_t awake_leases = 3;    // that its followers then get heartbeats for
  uint64_t sleep_leases = 90;  // of a promise; it is renewed after a third of that
};

// Bounds are of the whole engine, unless they say otherwise.
struct EngineOptions {
  NodeId self;
  uint64_t seed = 0;  // of jitter and term ids; it differs in each process
  // Numbers that this node counts, of its lives, its promises and its damages, begin above this.
  // Zero, unless the node had another log and store before, whose numbers are all below.
  uint64_t numbers_from = 0;
  raft::Options raft{.defers = true};
  raft::LeaseLimits lease;
  int64_t tick_ns = 100'000'000;  // below a quarter of lease_ns
  // That entries wait for whom no majority needs, and between looks at who answers late. A message,
  // a write and an answer for all that comes in 5 ms are next to nothing for each; and so much more
  // a read of any replica may be behind.
  int64_t defer_ns = 5'000'000;
  // The place of `node` among the others that campaign when `leader` is gone (zero: when nobody has
  // led yet): each has another one, on all nodes by the same rule. Null: all have the first.
  std::function<uint8_t(GroupId group, NodeId leader, NodeId node)> election_rank;

  // Whether no node will roll back to a release without value files. Null: one might.
  std::function<bool()> allows_value_files;

  uint64_t payload_bytes_max = 64 << 20;      // of applied entries in memory, for followers
  size_t payloads_max = 1 << 18;              // their number
  uint64_t staged_bytes_max = 16 << 20;       // not yet durable; then proposals are refused
  uint64_t uncommitted_bytes_max = 16 << 20;  // of one group's leader; then its are
  uint64_t log_keep_bytes = 256 << 20;        // of applied entries in the log, for followers
  uint64_t apply_bytes_max = 4 << 20;         // in one round
  // A round applies entries for this long, and runs callbacks for this long, and leaves the rest to
  // the next one. Heartbeats are sent and received between rounds, so it is far below a lease.
  int64_t work_slice_ns = 25'000'000;
  uint64_t read_back_bytes_max = 512 << 10;  // from the log in one round
  size_t truncation_groups_max = 256;        // looked at in one round

  size_t leader_waits_max = 1024;                    // Engine::AwaitLeader
  uint32_t snapshots_max = 2;                        // sent at a time, and received at a time
  uint64_t snapshot_bytes_max = uint64_t{64} << 30;  // of one, in the spool
  uint64_t install_bytes_max = 4 << 20;              // in one Txn of an installation

  IntegrityOptions integrity{};
  SleepOptions sleep{};
};

struct MemberStatus {
  NodeId node;
  raft::MemberRole role = raft::MemberRole::kVoter;
  bool in_sync = true;
  // Known to the leader alone.
  raft::LogIndex match;
  raft::ProgressState state = raft::ProgressState::kProbe;
  bool reachable = true;
  bool disk_blocked = false;  // it is full or hangs
  bool stalled = false;       // entries have waited for it for seconds, and it gets no further
};

struct GroupStatus {
  GroupId group;
  raft::Role role = raft::Role::kFollower;
  raft::Term term;
  NodeId leader;            // zero: not known
  raft::LogIndex log_base;  // the last entry that the log no longer has
  raft::LogIndex last_index;
  raft::LogIndex commit_index;
  raft::LogIndex applied_index;
  bool damaged = false;
  bool installing = false;  // a snapshot; nothing can be read here meanwhile
  std::vector<MemberStatus> members;
  std::vector<NodeId> target;  // of SetVoters, until it is reached; empty: none
  bool left = false;     // raft::Core::HasLeft: where nobody wants it here it can be destroyed
  bool stopped = false;  // stop.h
  raft::LogIndex configuration_index{};  // of `members`; committed if at most commit_index
  bool diverged = false;                 // GroupRecord::diverged
  bool incomplete = false;               // GroupRecord::incomplete
  bool unsound = false;                  // its state is known to be damaged or diverged
  bool sole_history = false;  // no member has yet shown that it has all that is committed here
};

// Names the split of a keyspace off a shared group (strong/group/split.h).
struct SplitOrder {
  GroupId parent;
  KeyspaceId keyspace;
  GroupId child;         // of the same slot
  bool discard = false;  // the child exists elsewhere: erase the parent's outdated copy instead
};

// They only grow.
struct EngineCounters {
  Tally rounds;
  Tally messages_received;  // PeerMessages
  Tally messages_sent;
  Tally messages_refused;           // not sane, or of a group that is not here
  std::array<Tally, 16> dropped{};  // by raft::Dropped
  Tally proposals;
  Tally entries_applied;
  Tally applies;            // Txns
  Tally entries_read_back;  // from the log
  Tally records_rewritten;  // so that the log could be truncated
  Tally snapshots_sent;
  Tally snapshots_installed;
  Tally snapshots_refused;
  Tally damages;
  Tally repairs;
  Tally heartbeats_sent;
  Tally terms;        // that groups here have entered
  Tally campaigns;    // begun here, rehearsals not counted
  Tally leaderships;  // won here
  Tally bytes_moved;  // entries and snapshots sent to fill new replicas
  Tally rollbacks;    // noticed of this node
  Tally scrubbed_bytes;
  Tally scrubbed_groups;  // led here

  // These two also fall.
  Tally diverged_now;       // replicas
  Tally disk_stall_millis;  // that a write has been waiting for the disk
};

}  // namespace metaring::strong

#endif  // METARING_KVNODE_STRONG_GROUP_OPTIONS_H_
