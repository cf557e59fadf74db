// SPDX-License-Identifier: Apache-2.0
//
// Scrubber reads the local replicas in full. Anti-entropy compares only stored digests, so nothing
// else would notice a record that no client reads. For each slot it
//
//   - verifies the checksum of every record, and compares their sum with the digest tree;
//   - trims the lww history that the keyspace's policy no longer retains;
//   - notes the highest stamp, for `kvctl doctor`.
//
// Replicas::Recount deals with the damage that it finds, and the other replicas then refill the
// slot. Slots are checked in this order of priority:
//
//   1. those that a move or a handover waits for (Context::RequireCheck)
//   2. keyspaces under `kvctl repair`, or whose history policy has changed
//   3. all keyspaces, after each start and then periodically, at a limited rate
#ifndef METARING_KVNODE_EVENTUAL_SCRUBBER_H_
#define METARING_KVNODE_EVENTUAL_SCRUBBER_H_

#include <cstdint>
#include <deque>
#include <map>

#include "kvnode/eventual/context.h"

namespace metaring::eventual {

// One caller.
class Scrubber {
 public:
  explicit Scrubber(Context& context) : context_(context) {}

  void OnLayout();
  // Starts the passes that are due, and renews the budget.
  void Tick();
  // Does a bounded amount of work. Returns whether more can be done at once.
  bool Work();
  void StartRepair(KeyspaceId keyspace);
  CheckProgress ProgressOf(KeyspaceId keyspace) const { return keyspaces_.at(keyspace).repair; }

 private:
  // Over the slots from `next` up to `end`.
  struct Pass {
    KeyspaceId keyspace{};
    uint32_t next = 0;
    uint32_t end = 0;
    bool is_repair = false;
    bool is_periodic = false;
    bool is_in_slot = false;  // the check of slot `next` has begun
    int64_t busy_since_ms = 0;
  };
  struct Keyspace {
    uint32_t history_epoch = 0;
    int64_t next_pass_ms = 0;
    CheckProgress repair{};
  };

  Pass PassOver(KeyspaceId keyspace) const;
  bool HasBudget() const;
  void Advance(std::deque<Pass>& passes);
  void Conclude(const Pass& pass);
  // Continues the replica's check. Returns whether it is finished.
  bool Step(Replica& replica, CheckProgress& progress);
  void DropIfNeverWritten(Scope scope, const Bytes& key);

  Context& context_;
  std::map<KeyspaceId, Keyspace> keyspaces_;
  std::deque<Pass> urgent_;
  std::deque<Pass> background_;
  std::map<Scope, int64_t> recheck_at_ms_;  // slots with damaged records
  size_t inspections_ = 0;                  // in flight
  size_t turn_bytes_ = 0;                   // read in this call of Work
  int64_t background_budget_ = 0;           // bytes
  int64_t last_tick_ms_ = 0;
  int64_t next_plan_ms_ = 0;
};

}  // namespace metaring::eventual

#endif  // METARING_KVNODE_EVENTUAL_SCRUBBER_H_
