// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/replicated/replicated_parts.h"

namespace metaring::server {
namespace {

constexpr int64_t kTendEveryNs = 1'000'000'000;

}  // namespace

ReplicatedParts::ReplicatedParts(const World& world)
    : loop(world.loop),
      store(world.store),
      map(world.map),
      seed(world.seed),
      reads({world.self, world.loop, world.store, world.map}),
      gate(world.clock),
      staging(world.clock),
      swaps(world.clock),
      checkpoint_uses(world.clock),
      copies(world.store, world.clock, checkpoint_uses, world.free_disk_bytes),
      lease_tables({world.loop, world.store, world.map, reads, world.clock}),
      leases(lease_tables),
      steps({world.self, world.loop, world.map, reads, world.fibers, world.clock, world.send, gate,
             checkpoint_uses, leases, copies, world.is_suspect}),
      transactions({steps, world.fibers, world.clock, world.seed}),
      checkpoints({steps, world.map, world.store, checkpoint_uses, world.seed, world.has_grant,
                   world.clock}),
      change_lists({world.loop, world.store, world.map, reads, steps, world.fibers, world.clock,
                    world.change_lists, world.seed}),
      leftovers({world.self, world.loop, world.store, world.map, world.clock, world.fibers, steps,
                 transactions, checkpoints}),
      expirer({world.loop, world.store, world.map, reads, steps, transactions, world.fibers,
               world.clock}),
      snapshot_jobs(
          {{steps, reads, checkpoints, world.clock}, world.map, world.store, world.fibers}),
      clock_(world.clock) {}

void ReplicatedParts::CloseTransactions() {
  const MutexLock lock(tend_mutex_);
  steps.Close();
}

void ReplicatedParts::Tend() {
  const MutexLock lock(tend_mutex_);
  const int64_t now_ns = clock_.MonotonicNanos();
  if (!steps.closed()) lease_tables.Tend();
  if (!steps.closed()) expirer.Tend();
  if (now_ns < tend_at_ns_ || steps.closed()) return;
  tend_at_ns_ = now_ns + kTendEveryNs;
  transactions.FlushForgotten();
  swaps.Sweep();
  leftovers.Look();
  change_lists.Sweep();
  snapshot_jobs.Tend();
}

}  // namespace metaring::server
