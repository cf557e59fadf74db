// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/writeback_mount.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "fusefs/meta/keys.h"

namespace metaring::sim {
namespace {

using fusefs::writeback::BufferOptions;
using fusefs::writeback::Role;

BufferOptions AnyBufferOptions(std::chrono::milliseconds term, NodeId address, Random& random) {
  BufferOptions options;
  options.age_max = term / (random.OneIn(2) ? 4 : 16);
  options.idle_max = random.OneIn(2) ? 2 * term : term / 4;
  options.wait_max = 3 * term;
  options.full_for = term;  // the default would outlast the run
  options.client_id = address.value();
  if (random.OneIn(2)) options.batch_ops_max = 8 + random.Below(32);
  if (random.OneIn(4)) options.dirty_bytes_max = 4 << 10;
  if (random.OneIn(4)) options.clean_bytes_max = 1 << 10;
  if (random.OneIn(4)) options.inherited_max = 1 + random.Below(3);
  return options;
}

}  // namespace

SimLeasedKv::SimLeasedKv(const WritebackWorld& world, NodeId address, uint64_t seed, bool buffers) {
  const auto open = [&](client::LeaseOptions options) -> Result<std::unique_ptr<client::LeaseKv>> {
    auto opened = std::make_unique<SimLeaseKv>(world.keyspace, world.invariants, address,
                                               std::move(options), seed);
    session = opened.get();
    return opened;
  };
  kv = fusefs::LeasedKv::Open(open, {.term = world.term, .buffers = buffers}, *this).value();
}

WritebackMount::WritebackMount(const WritebackWorld& world, NodeId address, Random& random)
    : world_(world),
      leased_(world, address, random.Next(), /*buffers=*/true),
      store_(*leased_.kv, *leased_.kv, nullptr, leased_),
      buffer_(store_, leased_, AnyBufferOptions(world.term, address, random)),
      kv_(buffer_, Role::kRequest),
      background_kv_(buffer_, Role::kBackground),
      inos_(kv_),
      ctx_{kv_, world.volume, inos_, usage_, leased_, nullptr, /*shared=*/true, &epochs_},
      background_ctx_(ctx_.Over(background_kv_)),
      session_(background_ctx_, *this,
               {"host", fmt::format("/{}", address.value()), 4 * world.term}) {
  store_.Attach(buffer_);
}

void WritebackMount::Start() {
  while (!process().is_killed() && !session_.Begin()) fiber::SleepFor(world_.term / 10);
  if (process().is_killed()) return;
  fusefs::writeback::BufferEvents events;
  events.lost = [this](const fusefs::writeback::Loss& loss) { NoteLoss(loss); };
  events.may_replay = [this](int64_t /*since_ns*/) {
    ++replays_;
    return Bytes();
  };
  buffer_.Start(std::move(events));
  world_.fibers.Spawn([this] { buffer_.RunFlusher(); });
  world_.fibers.Spawn([this] { buffer_.RunReleaser(); });
  world_.fibers.Spawn([this] { KeepSession(); });
}

void WritebackMount::Kill() {
  process().Kill();
  buffer_.Close({});
}

void WritebackMount::KeepSession() {
  while (!process().is_killed()) {
    fiber::SleepFor(session_.options().period());
    (void)session_.Renew();
    (void)usage_.Settle(background_kv_);
  }
}

// The only change of another mount that conflicts with a job is a file in a directory that the job
// removes.
void WritebackMount::NoteLoss(const fusefs::writeback::Loss& loss) {
  if (const auto epoch = epochs_.current()) epoch->DoubtNotes();
  for (const fusefs::writeback::Step& step : loss.steps) {
    for (const fusefs::writeback::Write& write : step.writes) {
      const auto under = fusefs::keys::ParseUnder(write.key);
      if (under && fusefs::keys::ParseUsedInDirectory(under->rest)) usage_.Note(under->ino, {});
    }
    if (step.is_background || process().is_killed()) continue;
    ++losses_;
    const bool is_rmdir = std::ranges::any_of(step.conditions, [](const auto& condition) {
      return condition.kind == fusefs::writeback::Condition::Kind::kRangeEmpty;
    });
    if (is_rmdir) continue;
    std::string keys;
    for (const auto& condition : step.conditions) keys += " " + Escaped(condition.key, 100);
    world_.invariants.Fail(fmt::format("a step without a conflict is lost ({}); it compared{}",
                                       loss.error.message, keys));
  }
}

}  // namespace metaring::sim
