// SPDX-License-Identifier: Apache-2.0
//
// One or two machines run job after job (writeback_jobs.h) on write-back mounts, which are paused,
// cut off and killed. An ordinary mount looks at their files and adds its own. At the end, each job
// is judged by what the volume holds, and the volume is checked.
#include <fmt/format.h>
#include <sys/stat.h>

#include <algorithm>
#include <chrono>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "fusefs/check/check.h"
#include "tests/sim/lease_outage.h"
#include "tests/sim/load.h"
#include "tests/sim/sim_mount.h"
#include "tests/sim/true_time.h"
#include "tests/sim/writeback_jobs.h"
#include "tests/sim/writeback_mount.h"

namespace metaring::sim {
namespace {

constexpr uint64_t kVisitorAddress = 101;
constexpr uint64_t kDisturbedOneIn = 60;  // of the steps

// A mount in the default mode.
struct Visitor {
  Visitor(const WritebackWorld& world, uint64_t seed)
      : leased(world, NodeId(kVisitorAddress), seed, /*buffers=*/false),
        recent(*leased.kv, leased, leased.kv.get()),
        inos(recent),
        ctx{recent, world.volume, inos, usage, leased, &recent, /*shared=*/true} {}

  SimLeasedKv leased;
  fusefs::RecentRecords recent;
  fusefs::InoAllocator inos;
  fusefs::UsageLedger usage;
  const fusefs::Context ctx;
};

struct Running {
  WritebackMount* mount = nullptr;
  Job* job = nullptr;
};

// What an outage can make of a step. Anything else means that the mount saw a wrong volume.
bool IsOfOutage(ErrorCode code) {
  return code == ErrorCode::kUnavailable || code == ErrorCode::kDeadlineExceeded ||
         code == ErrorCode::kUnknownOutcome || code == ErrorCode::kBusy ||
         code == ErrorCode::kConflict || code == ErrorCode::kNoSpace;
}

class WritebackLoad : public Load {
 public:
  WritebackLoad(LoadParts parts, Random& random)
      : parts_(std::move(parts)),
        random_(random.Next()),
        time_(parts_.cluster.time),
        fibers_({.time = &time_}),
        keyspace_({parts_.cluster, static_cast<uint32_t>(parts_.groups.size()), parts_.options,
                   parts_.lease_ns, nullptr, parts_.map},
                  random_.Next()),
        world_{parts_.invariants, keyspace_, fibers_,
               std::chrono::milliseconds(800 + random_.Below(300))},
        founder_(keyspace_, parts_.invariants, NodeId(kVisitorAddress), random_.Next()),
        current_(1 + random_.Below(2)) {
    time_.Attach(fibers_);
  }
  ~WritebackLoad() override {
    stops_ = true;
    for (const auto& mount : mounts_) mount->Kill();
    if (visitor_) visitor_->leased.session->Kill();
    keyspace_.End();
    while (fibers_.live() > 0 || !keyspace_.AllOver()) parts_.cluster.time.RunOne();
  }
  WritebackLoad(const WritebackLoad&) = delete;
  WritebackLoad& operator=(const WritebackLoad&) = delete;
  WritebackLoad(WritebackLoad&&) = delete;
  WritebackLoad& operator=(WritebackLoad&&) = delete;

  void Start() override {
    fibers_.Spawn([this] { Found(); });
    while (fibers_.live() > 0) parts_.cluster.time.RunOne();
    visitor_ = std::make_unique<Visitor>(world_, random_.Next());
    fibers_.Spawn([this] { RunVisitor(); });
    for (Running& each : current_) fibers_.Spawn([this, &each] { RunMachine(each); });
  }
  void Heal() override {
    healed_at_ns_ = Now();
    keyspace_.Heal();
    keyspace_.SweepLocksSoon();
    for (const auto& mount : mounts_) mount->process().Heal();
    visitor_->leased.session->Heal();
    fibers_.Spawn([this] { WriteToEverySlot(); });
  }
  bool GoesOn() const override { return IsCalm(); }
  void Stop() override { stops_ = true; }
  bool IsOver() override {
    if (fibers_.live() > 0 || !keyspace_.idle()) return false;
    if (!is_judged_) fibers_.Spawn([this] { is_judged_ = JudgeVolume().has_value(); });
    return is_judged_;
  }
  void Judge() override {
    const bool has_buffered = std::ranges::any_of(
        mounts_, [](const auto& mount) { return mount->buffer().stats().batches > 0; });
    if (!has_buffered) parts_.invariants.Fail("no mount has committed a batch");
  }
  uint64_t operations() const override {
    uint64_t count = 0;
    for (const Job& job : jobs_) count += job.done + job.sightings.size();
    return count;
  }

 private:
  int64_t Now() const { return parts_.cluster.time.now_ns(); }
  int64_t term_ns() const { return std::chrono::nanoseconds(world_.term).count(); }
  // From then on no lease has a reason to expire.
  bool IsCalm() const { return healed_at_ns_ && Now() > *healed_at_ns_ + 4 * term_ns(); }
  void Rest(int64_t nanos_max) {
    fiber::SleepFor(std::chrono::nanoseconds(Lag{1, nanos_max}.Draw(random_)));
  }

  void Found();
  void WriteToEverySlot();
  void RunMachine(Running& current);
  void RunJob(WritebackMount& mount, Job& job);
  void Disturb(WritebackMount& mount);
  void RunVisitor();
  void Look(const WritebackMount& mount, Job& job, const std::string& path);
  void AddFile(Job& job, const std::string& directory);
  Status JudgeVolume();

  const LoadParts parts_;
  Random random_;
  TrueTime time_;
  fiber::Pool fibers_;
  SimKeyspace keyspace_;
  WritebackWorld world_;
  SimVolumeKv founder_;
  std::unique_ptr<Visitor> visitor_;
  std::vector<std::unique_ptr<WritebackMount>> mounts_;  // including those that were killed
  std::deque<Job> jobs_;
  std::vector<Running> current_;  // of each machine
  uint64_t foreign_files_ = 0;
  std::optional<int64_t> healed_at_ns_;
  bool stops_ = false;
  bool is_judged_ = false;
};

void WritebackLoad::Found() {
  const SimClock clock(parts_.cluster.time, 0, 0);
  const fusefs::VolumeOptions options{.block_bytes = fusefs::kBlockBytesMin,
                                      .small_bytes_max = kJobSmallBytesMax};
  const uint64_t hash_seed = random_.Next();
  for (;;) {
    if (auto volume = FormatSimVolume(founder_, options, clock, hash_seed)) {
      world_.volume = *std::move(volume);
      return;
    }
    Rest(parts_.lease_ns);
  }
}

// The simulation waits for a new entry in each group, and jobs may use only some.
void WritebackLoad::WriteToEverySlot() {
  for (int i = 0; !IsCalm() && !stops_; ++i) {
    client::Transaction nothing;
    client::Op& op = nothing.then_ops.emplace_back();
    op.kind = client::Op::Kind::kDelete;
    op.key = fmt::format("missing{}/", i);
    (void)founder_.Transact(nothing);
    Rest(parts_.lease_ns);
  }
}

void WritebackLoad::RunMachine(Running& current) {
  while (!stops_) {
    const NodeId address(kVisitorAddress + 1 + mounts_.size());
    WritebackMount& mount =
        *mounts_.emplace_back(std::make_unique<WritebackMount>(world_, address, random_));
    if (healed_at_ns_) mount.process().Heal();
    mount.Start();
    while (!stops_ && !mount.process().is_killed()) {
      Job& job = jobs_.emplace_back(DrawJob(fmt::format("/job{}", jobs_.size()), random_));
      const Running before = std::exchange(current, {&mount, &job});
      RunJob(mount, job);
      // A mount learns of a lost lease with a delay.
      if (before.mount == &mount && (job.lost_lease || job.is_killed))
        before.job->lost_lease = true;
      Rest(parts_.lease_ns);
    }
    mount.Kill();
  }
}

// It ends at its first error, and then waits for a barrier, so that the next job starts afresh.
void WritebackLoad::RunJob(WritebackMount& mount, Job& job) {
  const bool began_calm = IsCalm();
  const uint64_t losses = mount.losses();
  const uint64_t expiries = mount.expiries();
  Status status;
  for (const JobStep& step : job.steps) {
    if (!healed_at_ns_ && random_.OneIn(kDisturbedOneIn)) Disturb(mount);
    if (mount.process().is_killed()) break;
    ++job.begun;
    const bool is_barrier = step.kind == JobStep::Kind::kBarrier;
    status = is_barrier ? mount.buffer().AwaitDurable() : DoStep(mount.ctx(), step);
    if (!status || mount.process().is_killed()) break;
    ++job.done;
    if (is_barrier) job.durable = job.done;
    Rest(parts_.lease_ns / 4);
  }
  while (!mount.process().is_killed() && !mount.buffer().AwaitDurable()) Rest(parts_.lease_ns);
  job.is_killed = mount.process().is_killed();
  if (!job.is_killed) job.durable = job.done;
  job.has_conflict = mount.losses() != losses;
  job.lost_lease = mount.expiries() != expiries;
  if (began_calm && job.lost_lease && !job.is_killed) {
    parts_.invariants.Fail(job.root + " loses a lease or replays a batch in a healthy cluster");
  }
  // A foreign file is in the way of rmdir.
  if (status || job.is_killed || status.error().code == ErrorCode::kNotEmpty) return;
  if (!began_calm && IsOfOutage(status.error().code)) return;
  parts_.invariants.Fail(fmt::format("step {} of {} in {} fails without a fault: {}", job.begun,
                                     job.program, job.root, status.error().message));
}

// The fault comes a moment later, so that it also hits requests and batches in flight.
void WritebackLoad::Disturb(WritebackMount& mount) {
  if (random_.OneIn(2)) {
    const SlotId slot(static_cast<uint16_t>(random_.Below(parts_.groups.size())));
    SimNode* const leader = MoveLeaderOf(keyspace_, slot, random_);
    if (leader != nullptr && random_.OneIn(4)) parts_.crash(*leader);
  }
  fibers_.Spawn([this, &mount] {
    Rest(parts_.lease_ns / 2);
    if (healed_at_ns_) return;
    if (random_.OneIn(3)) {
      mount.Kill();
    } else {
      // The program runs on until it needs the network, as on a mount that is cut off.
      mount.process().PauseUntil(Now() + Lag{0, 2 * term_ns()}.Draw(random_));
    }
  });
}

void WritebackLoad::RunVisitor() {
  const int64_t rest_max_ns = parts_.lease_ns * static_cast<int64_t>(1 + random_.Below(6));
  while (!stops_) {
    Rest(rest_max_ns);
    const auto [mount, job] = current_[random_.Below(current_.size())];
    if (job == nullptr || job->begun == 0) continue;
    // Most often what has just changed.
    const size_t back =
        random_.Below(random_.OneIn(2) ? job->begun : std::min<size_t>(job->begun, 3));
    const JobStep& step = job->steps[job->begun - 1 - back];
    if (step.kind == JobStep::Kind::kBarrier) continue;
    if (step.path != job->root && random_.OneIn(4)) {
      AddFile(*job, step.path.substr(0, step.path.rfind('/')));
    } else {
      Look(*mount, *job, step.to.empty() ? step.path : step.to);
    }
  }
}

void WritebackLoad::Look(const WritebackMount& mount, Job& job, const std::string& path) {
  const int64_t began_ns = Now();
  Sighting sighting{.path = path, .done_before = job.done, .durable_before = job.durable};
  const Result<fusefs::Node> node = fusefs::Walk(visitor_->ctx, path, fusefs::Follow::kAll);
  if (!node && node.error().code != ErrorCode::kNotFound) return;
  if (node) sighting.mode = node->inode.mode;
  if (node && !node->inode.IsDirectory()) sighting.size = static_cast<size_t>(node->inode.size);
  sighting.begun_after = job.begun;
  sighting.after_kill = mount.process().is_killed();
  sighting.during_commit = mount.process().WasWritingSince(began_ns);
  job.sightings.push_back(std::move(sighting));
}

void WritebackLoad::AddFile(Job& job, const std::string& directory) {
  const std::string path = fmt::format("{}/{}{}", directory, kForeignName, ++foreign_files_);
  const JobStep create{.kind = JobStep::Kind::kCreate, .path = path, .mode = S_IFREG | 0600};
  if (DoStep(visitor_->ctx, create)) job.foreign.insert(path);
}

Status WritebackLoad::JudgeVolume() {
  const fusefs::Context ctx = visitor_->ctx.Over(founder_);
  for (const Job& job : jobs_) {
    ASSIGN_OR_RETURN(JobTree found, ReadJobTree(ctx, job.root));
    const std::string wrong = ContradictionOfJob(job, std::move(found));
    if (!wrong.empty()) parts_.invariants.Fail(wrong);
  }
  ASSIGN_OR_RETURN(const fusefs::CheckReport report, fusefs::CheckVolume(ctx, {}));
  for (const fusefs::Finding& finding : report.findings) parts_.invariants.Fail(finding.what);
  return {};
}

}  // namespace

std::unique_ptr<Load> NewWritebackLoad(LoadParts parts, Random& random) {
  return std::make_unique<WritebackLoad>(std::move(parts), random);
}

}  // namespace metaring::sim
