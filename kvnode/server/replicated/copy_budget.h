// SPDX-License-Identifier: Apache-2.0
//
// CopyBudget keeps checkpoints from stalling a node whose disk is short of space.
//
// A checkpoint keeps a copy of each record that is replaced or deleted, unless the value is in a
// value file. The old pages become free only after the copies are flushed, so a small command can
// need far more than the store's reserve, and a replica cannot refuse a committed command. The
// leader therefore estimates the copies first. If they may not fit, it ends the slot's checkpoints
// ahead of the command in the same log, and nothing is copied.
//
// Snapshots are never ended for space, so the leader refuses the command instead. On a full store
// that includes deletes: a record that a snapshot keeps takes more space than it did before.
#ifndef METARING_KVNODE_SERVER_REPLICATED_COPY_BUDGET_H_
#define METARING_KVNODE_SERVER_REPLICATED_COPY_BUDGET_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <vector>

#include "kvnode/base/clock.h"
#include "kvnode/state/checkpoint.h"
#include "kvnode/strong/engine.h"

namespace metaring::server {

class CheckpointUses;

// The free bytes of the disk that holds the store.
using FreeDiskBytes = std::function<uint64_t()>;

// Estimate is thread-safe. MakeRoom runs on the engine's loop.
class CopyBudget {
 public:
  struct Copies {
    state::Scope scope{};
    std::vector<state::CheckpointId> checkpoints{};  // oldest first
    uint64_t bytes = 0;
    uint64_t inline_bytes = 0;      // the part that this node does not have in value files
    uint64_t pinned_bytes = 0;      // in data.mdb, for snapshots; counted only while space is short
    bool frees_more = false;        // than that, by records that nothing keeps
    bool pins_value_files = false;  // more bytes of them than it frees
    uint64_t free_disk_bytes = 0;
  };

  // The references outlive it. Without `free_disk_bytes`, everything fits.
  CopyBudget(const store::Store& store, const Clock& clock, const CheckpointUses& uses,
             FreeDiskBytes free_disk_bytes);

  // What the checkpoints of `scope` would keep if the encoded command were applied now.
  Copies Estimate(state::Scope scope, ByteView command, log::SpaceUse use) const;
  // Call it just before proposing that command. kNoSpace, kBusy: do not propose it.
  Status MakeRoom(strong::Engine& engine, GroupId group, const Copies& copies);
  // Whether this node's quota and disk could both take so many more bytes. Thread-safe.
  bool HasRoomFor(uint64_t bytes) const;

 private:
  bool IsShortOfSpace() const;
  Status AdmitPinned(const Copies& copies, bool is_full, bool needs_full_follower);
  void EndCheckpointsIfNeeded(strong::Engine& engine, GroupId group, const Copies& copies,
                              bool is_any_full);

  const store::Store& store_;
  const Clock& clock_;
  const CheckpointUses& uses_;
  const FreeDiskBytes free_disk_bytes_;
  // Copies that were admitted in this period and in the one before. They may not be flushed yet.
  int64_t period_ = 0;
  uint64_t bytes_now_ = 0;
  uint64_t bytes_before_ = 0;
  uint64_t pinned_while_full_ = 0;  // bytes, since the store was last found to have space
  int64_t look_at_peers_ns_ = 0;
  mutable std::atomic<int64_t> look_at_disk_ns_{0};
  mutable std::atomic<int64_t> short_until_ns_{0};
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_REPLICATED_COPY_BUDGET_H_
