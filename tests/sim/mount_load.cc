// SPDX-License-Identifier: Apache-2.0
//
// Two or three machines mount one volume with the production core (mount_process.h), and run a few
// programs each (mount_program.h). mount_ledger.h has the rules. A run has three phases:
//  1. Storm: besides the faults of the nodes, mounts are cut off, frozen, evicted and killed, and
//     all stores fill up.
//  2. Recovery: the programs finish their jobs, wait until old leases and sessions have ended, and
//     collect the errors that are left.
//  3. Calm: no call may fail, and no flush may be late. Then all machines unmount.
//
// A third of the runs have a guest: a mount of release 0.1.0 (released_mount.h). It mounts first,
// so the machines have to revoke its delegation. It goes on through all phases.
#include <fmt/format.h>
#include <sys/stat.h>

#include <algorithm>
#include <chrono>
#include <deque>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "fusefs/check/check.h"
#include "fusefs/locks/lock_admin.h"
#include "fusefs/ops/sessions.h"
#include "fusefs/session/evictions.h"
#include "kvnode/base/check.h"
#include "kvnode/base/logging.h"
#include "kvnode/server/replicated/lease_sessions.h"
#include "tests/sim/load.h"
#include "tests/sim/mount_program.h"
#include "tests/sim/released_mount.h"
#include "tests/sim/sim_mount.h"
#include "tests/sim/true_time.h"
#include "tests/sim/writeback_jobs.h"

namespace metaring::sim {
namespace {

constexpr uint64_t kGuestAddress = 100;
constexpr uint64_t kOperatorAddress = 101;
constexpr uint32_t kMountSmallBytesMax = 256;
constexpr int64_t kLargeTableRecords = 130;  // two blocks
constexpr int64_t kRecoveryTerms = 4;
constexpr int64_t kCalmTerms = 2;

struct Machine {
  bool is_writeback = false;
  std::vector<std::vector<LedgerFile*>> writable = {};  // by each of its programs
  MountProcess* mount = nullptr;
  std::deque<MountProgram> programs = {};
  size_t running = 0;  // of them
};

class MountLoad : public Load {
 public:
  MountLoad(LoadParts parts, Random& random)
      : parts_(std::move(parts)),
        random_(random.Next()),
        time_(parts_.cluster.time),
        fibers_({.time = &time_}),
        keyspace_({parts_.cluster, static_cast<uint32_t>(parts_.groups.size()), parts_.options,
                   parts_.lease_ns, nullptr, parts_.map},
                  random_.Next()),
        world_{parts_.invariants, keyspace_, fibers_,
               std::chrono::milliseconds(800 + random_.Below(300))},
        clock_(parts_.cluster.time, 0, 0),
        operator_(keyspace_, parts_.invariants, NodeId(kOperatorAddress), {}, random_.Next()),
        inos_(operator_),
        ctx_{operator_, world_.volume, inos_, usage_, clock_, nullptr, /*shared=*/true},
        ledger_(parts_.invariants, parts_.cluster.time),
        disturbed_one_in_(uint64_t{8} << random_.Below(3)),
        evicts_(random_.OneIn(2)) {
    time_.Attach(fibers_);
    DrawMachines();
  }
  ~MountLoad() override;
  MountLoad(const MountLoad&) = delete;
  MountLoad& operator=(const MountLoad&) = delete;
  MountLoad(MountLoad&&) = delete;
  MountLoad& operator=(MountLoad&&) = delete;

  void Start() override;
  void Heal() override;
  // A recovery that takes long goes on after Stop.
  bool GoesOn() const override {
    return phase_ >= Phase::kCalm || Now() > healed_ns_ + 5 * term_ns();
  }
  void Stop() override { is_stopped_ = true; }
  bool IsOver() override {
    if (HasFibers() || !keyspace_.idle()) return false;
    if (!is_judged_) fibers_.Spawn([this] { is_judged_ = JudgeVolume().has_value(); });
    return is_judged_;
  }
  void Judge() override {}
  std::string Picture() const override;
  uint64_t operations() const override { return ledger_.operations(); }

 private:
  enum class Phase : uint8_t { kStorm, kRecovery, kCalm, kEnd };

  int64_t Now() const { return parts_.cluster.time.now_ns(); }
  int64_t term_ns() const { return std::chrono::nanoseconds(world_.term).count(); }
  void Rest(int64_t nanos_max) {
    fiber::SleepFor(std::chrono::nanoseconds(Lag{1, nanos_max}.Draw(random_)));
  }
  // Or until the run ends.
  void Await(const std::function<bool()>& condition);
  bool HasFibers() const;

  void DrawMachines();
  Status CreateFiles();
  void StartGuest();
  void RunMachine(Machine& machine);
  void RunMount(Machine& machine, MountProcess& mount);
  void RunProgram(Machine& machine, MountProgram& program);
  void Disturb(MountProcess& mount, uint64_t weight);
  void FillStores();
  void Evict(MountProcess& mount);
  void EvictLeasesIn(SlotId slot, uint64_t session);
  void WriteToEverySlot();
  void Recover();
  void StayCalm();
  Status JudgeVolume();

  const LoadParts parts_;
  Random random_;
  TrueTime time_;
  fiber::Pool fibers_;
  SimKeyspace keyspace_;
  WritebackWorld world_;
  const SimClock clock_;
  SimLeaseKv operator_;  // it asks for no leases
  fusefs::InoAllocator inos_;
  fusefs::UsageLedger usage_;
  const fusefs::Context ctx_;
  MountLedger ledger_;
  const uint64_t disturbed_one_in_;  // of the writes
  const bool evicts_;
  std::deque<LedgerFile> files_;
  std::deque<Machine> machines_;
  std::vector<std::unique_ptr<MountProcess>> mounts_;  // including those that were killed
  std::vector<LedgerFile*> guest_files_;  // that it changes; none if the run has no guest
  std::optional<ReleasedMount> guest_;
  Phase phase_ = Phase::kStorm;
  int64_t healed_ns_ = 0;
  int64_t disturbed_until_ns_ = 0;
  int busy_ = 0;  // jobs, evictions and mounts that are under way
  bool is_stopped_ = false;
  bool is_judged_ = false;
};

MountLoad::~MountLoad() {
  constexpr int64_t kEndsWithinNs = 600'000'000'000;
  phase_ = Phase::kEnd;
  for (const auto& mount : mounts_) mount->Kill();
  if (guest_) guest_->GiveUp();
  operator_.Kill();
  keyspace_.End();
  const int64_t deadline_ns = Now() + kEndsWithinNs;
  while ((HasFibers() || !keyspace_.AllOver()) && Now() < deadline_ns) parts_.cluster.time.RunOne();
  if (HasFibers())
    fmt::print(stderr, "a mount hangs: {}{}\n", parts_.invariants.broken(), Picture());
  CHECK(!HasFibers());
}

bool MountLoad::HasFibers() const {
  return fibers_.live() > 0 ||
         std::ranges::any_of(mounts_, [](const auto& mount) { return mount->fibers().live() > 0; });
}

void MountLoad::Await(const std::function<bool()>& condition) {
  while (phase_ != Phase::kEnd && !condition()) fiber::SleepFor(world_.term / 20);
}

std::string MountLoad::Picture() const {
  std::string picture =
      fmt::format("\n  phase {} at {} us, {} busy", static_cast<int>(phase_), Now() / 1000, busy_);
  for (const Machine& machine : machines_) {
    for (const MountProgram& program : machine.programs) picture += "\n  " + program.last_call();
  }
  return picture;
}

// --- the beginning -------------------------------------------------------------------------------

// The private files of a machine's first program lie next to shared ones.
void MountLoad::DrawMachines() {
  using enum LedgerFile::Kind;
  const auto add = [this](const std::string& directory, const std::string& owner) {
    const bool is_shared = owner.empty();
    const int64_t records = random_.OneIn(2) ? 4 : kLargeTableRecords;
    return std::vector<LedgerFile*>{
        &files_.emplace_back(LedgerFile{kLog, {directory, "log" + owner}, is_shared}),
        &files_.emplace_back(LedgerFile{kTable, {directory, "table" + owner}, is_shared, records}),
        &files_.emplace_back(LedgerFile{kDocument, {directory, "document" + owner}, is_shared})};
  };
  const std::vector<LedgerFile*> shared = add("shared", "");
  LedgerFile& counter = files_.emplace_back(LedgerFile{kCounter, {"locked", "counter"}, true});
  for (uint64_t index = 2 + random_.Below(2); index > 0; --index) {
    Machine& machine = machines_.emplace_back();
    machine.is_writeback = random_.OneIn(2);
    const bool locks = !random_.OneIn(3);
    for (uint64_t program = 2 + random_.Below(2); program > 0; --program) {
      const std::string directory = program == 1 ? "locked" : fmt::format("home{}", index);
      auto& writable =
          machine.writable.emplace_back(add(directory, fmt::format("{}.{}", index, program)));
      writable.insert(writable.end(), shared.begin(), shared.end());
      if (locks) writable.push_back(&counter);
    }
  }
  if (!random_.OneIn(3)) return;
  guest_files_ = add("home1", ".guest");
  guest_files_.insert(guest_files_.end(), shared.begin(), shared.end());
}

Status MountLoad::CreateFiles() {
  const fusefs::VolumeOptions options{.block_bytes = fusefs::kBlockBytesMin,
                                      .small_bytes_max = kMountSmallBytesMax};
  for (;; Rest(parts_.lease_ns)) {
    auto volume = FormatSimVolume(operator_, options, clock_, random_.Next());
    if (!volume) continue;
    world_.volume = *std::move(volume);
    break;
  }
  const auto run = [this](const JobStep& step) {
    for (Status done; !(done = DoStep(ctx_, step)) && done.error().code != ErrorCode::kExists;) {
      Rest(parts_.lease_ns);
    }
  };
  for (const LedgerFile& file : files_) {
    const std::string directory = "/" + file.path.directory;
    const std::string path = directory + "/" + file.path.name;
    run({.kind = JobStep::Kind::kMkdir, .path = directory, .mode = S_IFDIR | 0755});
    run({.kind = JobStep::Kind::kCreate, .path = path, .mode = S_IFREG | 0644});
    run({.kind = JobStep::Kind::kWrite,
         .path = path,
         .data = Written{.copies = file.records}.Content()});
  }
  return usage_.Settle(operator_);
}

void MountLoad::Start() {
  fibers_.Spawn([this] { CHECK(CreateFiles()); });
  while (fibers_.live() > 0) parts_.cluster.time.RunOne();
  if (!guest_files_.empty()) StartGuest();
  for (Machine& machine : machines_) fibers_.Spawn([this, &machine] { RunMachine(machine); });
}

// Returns when it has used its delegation for a while. It takes no locks, so it leaves the counter
// alone.
void MountLoad::StartGuest() {
  ReleasedMount::Parts parts{.world = world_, .ledger = ledger_, .writable = guest_files_};
  for (LedgerFile& file : files_) {
    if (file.kind != LedgerFile::Kind::kCounter) parts.readable.push_back(&file);
  }
  guest_.emplace(std::move(parts), NodeId(kGuestAddress), random_.Next());
  fibers_.Spawn([this] { guest_->Run(); });
  const int64_t until_ns = Now() + Lag{term_ns(), 2 * term_ns()}.Draw(random_);
  while (Now() < until_ns + 8 * term_ns() && (Now() < until_ns || !guest_->has_delegation())) {
    parts_.cluster.time.RunOne();
  }
}

// --- machines ------------------------------------------------------------------------------------

void MountLoad::RunMachine(Machine& machine) {
  while (phase_ != Phase::kEnd) {
    const NodeId address(kOperatorAddress + 1 + 2 * mounts_.size());
    MountProcess& mount = *mounts_.emplace_back(
        std::make_unique<MountProcess>(world_, ledger_, address, machine.is_writeback, random_));
    if (phase_ != Phase::kStorm) mount.Heal();
    machine.mount = &mount;
    fiber::Baton ended;
    mount.fibers().Spawn([&] {
      RunMount(machine, mount);
      ended.Post();
    });
    ended.Wait();
    Rest(parts_.lease_ns);
  }
}

void MountLoad::RunMount(Machine& machine, MountProcess& mount) {
  const MountFacts& facts = mount.facts();
  if (!mount.Mount()) mount.Kill();
  machine.programs.clear();
  for (const std::vector<LedgerFile*>& writable : machine.writable) {
    const auto pid = static_cast<uint32_t>(++machine.running);
    const auto wrote = [this, &mount](uint64_t weight) { Disturb(mount, weight); };
    machine.programs.emplace_back(
        MountProgram::Parts{world_, ledger_, files_, mount, writable, wrote, pid}, random_.Next());
  }
  for (MountProgram& program : machine.programs) {
    mount.fibers().Spawn([this, &machine, &program] { RunProgram(machine, program); });
  }
  while (machine.running > 0) fiber::SleepFor(world_.term / 10);
  const Status stored = mount.Unmount();
  if (facts.is_killed) return;
  // In the default mode, close has reported every loss.
  const bool has_untold_loss = facts.is_writeback && !facts.rescued.empty();
  if (stored.has_value() == has_untold_loss) {
    parts_.invariants.Fail(fmt::format("{} has rescued {} files, and its unmount says: {}",
                                       facts.name, facts.rescued.size(),
                                       stored ? "ok" : stored.error().message));
  }
}

void MountLoad::RunProgram(Machine& machine, MountProgram& program) {
  const MountFacts& facts = machine.mount->facts();
  while (phase_ != Phase::kEnd && !facts.is_killed) {
    if (phase_ == Phase::kRecovery) {
      fiber::SleepFor(world_.term / 10);
      continue;
    }
    ++busy_;
    program.RunJob();
    --busy_;
  }
  --machine.running;
}

// --- faults --------------------------------------------------------------------------------------

// Most faults come a moment later, so that they also hit requests and batches in flight.
void MountLoad::Disturb(MountProcess& mount, uint64_t weight) {
  if (phase_ != Phase::kStorm || !random_.OneIn(disturbed_one_in_ / weight)) return;
  fibers_.Spawn([this, &mount] {
    Rest(random_.OneIn(2) ? 1 : parts_.lease_ns / 4);
    if (phase_ != Phase::kStorm || Now() < disturbed_until_ns_) return;
    const int64_t until_ns = Now() + Lag{term_ns() / 2, 3 * term_ns()}.Draw(random_);
    const uint64_t fault = random_.Below(8);
    LogDebug("sim", "{} us: fault {} of {} until {} us", Now() / 1000, fault, mount.facts().name,
             until_ns / 1000);
    if (fault == 0) return mount.Kill();
    disturbed_until_ns_ = until_ns;
    if (fault == 1) return FillStores();
    if (fault == 2 && evicts_) return Evict(mount);
    if (fault % 2 == 0) {
      mount.CutOffUntil(until_ns);
    } else {
      mount.FreezeUntil(until_ns);
    }
    if (evicts_ && random_.OneIn(2)) Evict(mount);
  });
}

void MountLoad::FillStores() {
  for (const auto& [id, node] : parts_.cluster.nodes) node->store().full = true;
  Await([this] { return Now() >= disturbed_until_ns_; });
  for (const auto& [id, node] : parts_.cluster.nodes) node->store().full = false;
}

// As `kvctl volume evict`, repeated until it succeeds.
void MountLoad::Evict(MountProcess& mount) {
  MountFacts& facts = mount.facts();
  ++busy_;
  const Result<fusefs::Sessions> sessions = fusefs::ListSessions(operator_);
  for (const auto& session : sessions.value_or(fusefs::Sessions())) {
    if (session.second.mountpoint != facts.name) continue;
    facts.was_evicted = true;
    facts.misled_until_ns = kNeverNs;
    Await([&] { return fusefs::MarkEvicted(operator_, session.first, clock_).has_value(); });
    for (size_t slot = 0; slot < parts_.groups.size(); ++slot) {
      EvictLeasesIn(SlotId(static_cast<uint16_t>(slot)), session.second.lease_session);
    }
    Await([&] {
      const Result<uint64_t> locks = fusefs::EvictSession(operator_, session.first);
      return locks || locks.error().code == ErrorCode::kNotFound;
    });
    LogDebug("sim", "{} us: {} is evicted", Now() / 1000, facts.name);
    facts.misled_until_ns = Now() + 2 * term_ns();
  }
  disturbed_until_ns_ = std::max(disturbed_until_ns_, Now());
  --busy_;
}

// Only the slot's leader succeeds.
void MountLoad::EvictLeasesIn(SlotId slot, uint64_t session) {
  const auto is_done = std::make_shared<bool>(false);
  Await([&] {
    for (const auto& [id, node] : parts_.cluster.nodes) {
      const std::shared_ptr<SimServer> server = keyspace_.At(id);
      if (server == nullptr || *is_done) continue;
      node->InReader(0, [server, slot, session, is_done] {
        server->Serve([&serving = *server, slot, session, is_done] {
          if (server::EvictLeases(serving.lease_tables(), serving.kv(), slot, session))
            *is_done = true;
        });
      });
    }
    return *is_done;
  });
}

// --- the end -------------------------------------------------------------------------------------

void MountLoad::Heal() {
  phase_ = Phase::kRecovery;
  healed_ns_ = Now();
  keyspace_.Heal();
  keyspace_.SweepLocksSoon();
  for (const auto& mount : mounts_) mount->Heal();
  fibers_.Spawn([this] { WriteToEverySlot(); });
  fibers_.Spawn([this] {
    Recover();
    if (phase_ != Phase::kEnd) StayCalm();
  });
}

// The simulation waits for a new entry in each group.
void MountLoad::WriteToEverySlot() {
  for (int i = 0; phase_ != Phase::kEnd && !is_stopped_; ++i) {
    client::Transaction nothing;
    client::Op& op = nothing.then_ops.emplace_back();
    op.kind = client::Op::Kind::kDelete;
    op.key = fmt::format("missing{}/", i);
    (void)operator_.Transact(nothing);
    Rest(parts_.lease_ns / 2);
  }
}

void MountLoad::Recover() {
  const auto is_mounted = [](const Machine& machine) {
    return machine.running > 0 && !machine.mount->facts().is_killed;
  };
  Await([&] {
    return busy_ == 0 &&
           Now() >= std::max(healed_ns_ + kRecoveryTerms * term_ns(),
                             disturbed_until_ns_ + 2 * term_ns()) &&
           std::ranges::all_of(machines_, is_mounted);
  });
  for (Machine& machine : machines_) {
    for (size_t i = 0; i < machine.writable.size() && phase_ != Phase::kEnd; ++i) {
      ++machine.running;  // so that it does not unmount meanwhile
      machine.programs[i].SyncAll();
      --machine.running;
    }
  }
}

void MountLoad::StayCalm() {
  LogDebug("sim", "{} us: calm", Now() / 1000);
  std::vector<uint64_t> late_flushes;
  for (const Machine& machine : machines_) late_flushes.push_back(machine.mount->late_flushes());
  phase_ = Phase::kCalm;
  ledger_.BeginCalm();
  const int64_t until_ns = Now() + kCalmTerms * term_ns();
  Await([&] { return is_stopped_ && Now() >= until_ns; });
  phase_ = Phase::kEnd;
  if (guest_) guest_->Stop();
  for (size_t i = 0; i < machines_.size(); ++i) {
    MountProcess& mount = *machines_[i].mount;
    if (mount.late_flushes() == late_flushes[i]) continue;
    parts_.invariants.Fail(mount.facts().name + " flushes late in a healthy cluster");
  }
}

Status MountLoad::JudgeVolume() {
  for (const LedgerFile& file : files_) {
    const std::string path = fmt::format("/{}/{}", file.path.directory, file.path.name);
    ASSIGN_OR_RETURN(JobTree found, ReadJobTree(ctx_, path));
    ledger_.CheckStored(file, found[path].content);
  }
  ASSIGN_OR_RETURN(const fusefs::CheckReport report, fusefs::CheckVolume(ctx_, {}));
  for (const fusefs::Finding& finding : report.findings) parts_.invariants.Fail(finding.what);
  return {};
}

}  // namespace

std::unique_ptr<Load> NewMountLoad(LoadParts parts, Random& random) {
  return std::make_unique<MountLoad>(std::move(parts), random);
}

}  // namespace metaring::sim
