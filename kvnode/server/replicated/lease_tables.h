// SPDX-License-Identifier: Apache-2.0
//
// LeaseTables: the lease::Table of each slot that this node leads, and what drives them. A table is
// loaded at its first use in a Raft term and is of no use after that term. Its commands are
// proposed only in that term.
#ifndef METARING_KVNODE_SERVER_REPLICATED_LEASE_TABLES_H_
#define METARING_KVNODE_SERVER_REPLICATED_LEASE_TABLES_H_

#include <array>
#include <atomic>
#include <cstdint>
#include <memory>
#include <unordered_map>
#include <utility>
#include <vector>

#include "kvnode/fiber/fiber.h"
#include "kvnode/lease/space_grants.h"
#include "kvnode/lease/table.h"
#include "kvnode/server/replicated/checkpoint_pauses.h"
#include "kvnode/server/replicated/group_reads.h"
#include "kvnode/server/replicated/lease_mailboxes.h"

namespace metaring::server {

// With placement key, a prefix has keys in every slot.
inline bool CanHaveLeases(const placement::KeyspaceOptions& options) {
  return !options.IsEventual() && options.placement != placement::Placement::kKey;
}

// Thread-safe.
struct LeaseSlot {
  LeaseSlot(GroupId of_group, state::Scope of_scope, raft::Term of_term,
            const std::vector<state::LeaseSession>& logged, int64_t now_ns, lease::Usage& usage)
      : group(of_group),
        scope(of_scope),
        term(of_term),
        has_sessions(!logged.empty()),
        table(of_scope.slot, of_term.value(), logged, now_ns, usage) {}

  // On the engine's loop: whether a command proposed now would belong to `term`.
  bool IsLedBy(const strong::Engine& engine) const {
    const raft::Core* const core = engine.CoreOf(group);
    return core != nullptr && core->term() == term;
  }

  const GroupId group;
  const state::Scope scope;
  const raft::Term term;
  std::atomic<bool> has_sessions;  // of `table`; set long before a session's first lease

  Mutex mutex;
  fiber::CondVar changed;
  lease::Table table GUARDED_BY(mutex);
  CheckpointPauses write_lease_pauses GUARDED_BY(mutex);
};
using SharedLeaseSlot = std::shared_ptr<LeaseSlot>;

// Thread-safe, but Tend has one caller.
class LeaseTables {
 public:
  // All outlive it.
  struct Parts {
    EngineQueue& loop;
    const store::Store& store;
    const cluster::CurrentMap& map;
    const GroupReads& reads;
    const Clock& clock;
  };
  explicit LeaseTables(const Parts& parts) : parts_(parts), mailboxes_(parts.clock) {}

  // Null if this node does not lead the group, or if it would have to wait.
  SharedLeaseSlot Find(GroupId group, KeyspaceId keyspace);
  // Waits as a fiber or a thread does. kUnavailable as GroupReads::Elsewhere.
  Result<SharedLeaseSlot> Await(GroupId group, KeyspaceId keyspace);
  bool IsCurrent(const LeaseSlot& slot) const;

  // Runs `change(lease::Table&)` under the slot's lock, wakes waiting requests, and publishes.
  template <typename Change>
  void Update(const SharedLeaseSlot& slot, const Change& change);
  // Sends what a table has put out. No lock is held.
  void Publish(const SharedLeaseSlot& slot, lease::Table::Output&& output);
  // On the engine's loop, which keeps the table's commands in order. No lock is held.
  void ProposeCommands(const SharedLeaseSlot& slot, strong::Engine& engine);

  // Call it about ten times per second. It ends expired sessions, and tells sessions when this node
  // stops leading their slot.
  void Tend();

  const Parts& parts() const { return parts_; }
  LeaseMailboxes& mailboxes() { return mailboxes_; }
  lease::SpaceGrants& space_grants() { return space_grants_; }
  lease::Usage& usage() { return usage_; }
  const lease::Usage& usage() const { return usage_; }

 private:
  static constexpr size_t kShards = 64;
  struct alignas(64) Shard {
    Mutex mutex;
    std::unordered_map<uint64_t, SharedLeaseSlot> slots GUARDED_BY(mutex);
  };
  static uint64_t KeyOf(GroupId group, KeyspaceId keyspace) {
    return uint64_t{keyspace.value()} << 32 | group.value();
  }
  Shard& ShardOf(GroupId group) { return shards_.at(group.value() % kShards); }

  SharedLeaseSlot Known(GroupId group, KeyspaceId keyspace);
  // The store has everything that was committed before `term`.
  Result<SharedLeaseSlot> Load(GroupId group, KeyspaceId keyspace, raft::Term term);
  void RefuseCommands(const SharedLeaseSlot& slot);
  void TendSlot(const SharedLeaseSlot& slot, int64_t now_ns);
  void LoadSlotsWithSessions();

  const Parts parts_;
  lease::Usage usage_;
  LeaseMailboxes mailboxes_;
  lease::SpaceGrants space_grants_;
  std::array<Shard, kShards> shards_;
  int64_t search_at_ns_ = 0;
  int64_t shrink_at_ns_ = 0;
  uint64_t next_searched_ = 0;
};

template <typename Change>
void LeaseTables::Update(const SharedLeaseSlot& slot, const Change& change) {
  lease::Table::Output output;
  {
    const MutexLock lock(slot->mutex);
    change(slot->table);
    slot->has_sessions = slot->table.has_sessions();
    output = slot->table.Take();
    slot->changed.NotifyAll();
  }
  Publish(slot, std::move(output));
}

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_REPLICATED_LEASE_TABLES_H_
