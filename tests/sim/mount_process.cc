// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/mount_process.h"

#include <fmt/format.h>

#include <utility>

#include "kvnode/base/logging.h"

namespace metaring::sim {

void MachineTime::WakeAt(TimePoint at) {
  time_.At(at.time_since_epoch().count(), [this] { RunDue(); });
}

void MachineTime::RunDue() {
  if (time_.now_ns() >= frozen_until_ns_) return pool_->RunDue();
  time_.At(frozen_until_ns_, [this] { RunDue(); });
}

std::chrono::nanoseconds MachineTime::DrawDelay() {
  if (!random_.OneIn(preempted_one_in_)) return {};
  return std::chrono::nanoseconds(Lag{1, random_.OneIn(4) ? 8'000'000 : 100'000}.Draw(random_));
}

MountProcess::MountProcess(const WritebackWorld& world, MountLedger& ledger, NodeId address,
                           bool is_writeback, Random& random)
    : world_(world),
      ledger_(ledger),
      facts_{fmt::format("{}-{}", is_writeback ? "writeback" : "mount", address.value()),
             is_writeback},
      time_(world.keyspace.parts().cluster.time, random.Next()),
      fibers_({.time = &time_}),
      raw_kv_(world.keyspace, world.invariants, NodeId(address.value() + 1), {}, random.Next()),
      leased_(world, address, random.Next(), is_writeback),
      kernel_(facts_.name, world.keyspace.parts().cluster.time, fibers_, random.Next()),
      filesystem_({raw_kv_, world.volume, leased_, std::move(leased_.kv)}, AnyOptions(random),
                  {kernel_, *this, *this}) {
  time_.Attach(fibers_);
  kernel_.Attach(filesystem_);
}

// As fusefs/mount/serve.cc, with limits so small that a run reaches them.
fusefs::vfs::Options MountProcess::AnyOptions(Random& random) const {
  fusefs::vfs::Options options;
  options.shared = true;
  options.lock_keeper = fusefs::vfs::LockKeeper::kCluster;
  options.attr_timeout_seconds = options.entry_timeout_seconds = random.OneIn(4) ? 0.1 : 1;
  options.atime = random.OneIn(2);
  options.wait_max = 4 * world_.term;
  options.session.host = "host";
  options.session.mountpoint = facts_.name;
  options.session.lease = world_.term * (random.OneIn(2) ? 1 : 3);
  options.session.lease_session = leased_.session->session_id();
  options.page_bytes = kSimPageBytes;
  options.seed = random.Next();
  if (!facts_.is_writeback) return options;
  fusefs::writeback::BufferOptions buffer;
  buffer.age_max = world_.term / 4;
  buffer.idle_max = random.OneIn(2) ? 2 * world_.term : world_.term / 4;
  buffer.wait_max = options.wait_max;
  buffer.full_for = 4 * world_.term;
  if (random.OneIn(2)) buffer.batch_ops_max = 8 + random.Below(32);
  options.writeback = buffer;
  return options;
}

Status MountProcess::Mount() {
  Status opened = filesystem_.Open();
  filesystem_.Start();
  return opened;
}

Status MountProcess::Unmount() {
  const std::chrono::nanoseconds patience = world_.term * (facts_.is_killed ? 0 : 4);
  filesystem_.BeginEnd(patience);
  while (kernel_.has_releases()) fiber::SleepFor(std::chrono::milliseconds(10));
  filesystem_.StopNotifying();
  Status stored = filesystem_.Store(patience);
  filesystem_.Leave();
  return stored;
}

void MountProcess::Heal() {
  raw_kv_.Heal();
  leased_.session->Heal();
}

void MountProcess::CutOffUntil(int64_t at_ns) {
  raw_kv_.PauseUntil(at_ns);
  leased_.session->PauseUntil(at_ns);
}

void MountProcess::FreezeUntil(int64_t at_ns) {
  CutOffUntil(at_ns);
  time_.FreezeUntil(at_ns);
}

void MountProcess::Kill() {
  facts_.is_killed = true;
  raw_kv_.Kill();
  leased_.session->Kill();
}

uint64_t MountProcess::late_flushes() {
  const fusefs::vfs::Statistics counts = filesystem_.statistics();
  return counts.late_flushes + (counts.buffer ? counts.buffer->replayed : 0);
}

Result<std::string> MountProcess::Save(std::span<const fusefs::vfs::RescuedFile> files,
                                       const std::string& reason) {
  LogDebug("sim", "{} us: {} rescues {} files",
           world_.keyspace.parts().cluster.time.now_ns() / 1000, facts_.name, files.size());
  ledger_.NoteRescue(facts_, files, reason);
  fiber::SleepFor(std::chrono::milliseconds(1));
  return facts_.name;
}

}  // namespace metaring::sim
