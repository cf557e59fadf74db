// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/serve.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cmath>
#include <memory>
#include <mutex>
#include <random>

#include "fusefs/mount/control_socket.h"
#include "fusefs/mount/kernel/thread_scheduler.h"
#include "fusefs/mount/mount_metrics.h"
#include "fusefs/mount/mountpoint.h"
#include "fusefs/mount/session.h"
#include "fusefs/mount/utab_entry.h"
#include "fusefs/mount/watchdog.h"
#include "fusefs/ops/sessions.h"
#include "fusefs/rescue/daemon_lock.h"
#include "fusefs/rescue/rescue_directory.h"
#include "kvnode/base/logging.h"
#include "kvnode/client/remote/lease_session.h"
#include "kvnode/fiber/fiber.h"

namespace metaring::fusefs::mount {
namespace {

// For giving up the session and the leases. Other clients find out by their expiry otherwise.
constexpr std::chrono::seconds kGoodbyeTime{3};

std::chrono::milliseconds LeaseOf(const MountOptions& options) {
  return std::chrono::milliseconds(std::llround(options.lease_seconds * 1000));
}

// How long an operation on a cluster may take.
std::chrono::nanoseconds OperationTime(const MountOptions& options) {
  constexpr std::chrono::years kForever{10};
  if (options.hard.value_or(false)) return kForever;
  return OpTimeoutOf(options);
}

// A mount that ends, also a hard one, waits this long for its last requests, and then as long again
// for its changes to be stored.
std::chrono::milliseconds PatienceAtEnd(const MountOptions& options) {
  return std::max(std::chrono::milliseconds(10'000), OpTimeoutOf(options));
}

void EndRequestsWithin(const OpenedVolume& opened, std::chrono::nanoseconds time) {
  if (opened.cluster) opened.cluster->EndBy(std::chrono::steady_clock::now() + time);
}

bool ReadsStale(const OpenedVolume& opened) {
  return opened.cluster && opened.cluster->options().read_mode == client::ReadMode::kStale;
}

bool WantsWriteback(const MountOptions& options) {
  return options.writeback && !options.read_only && !options.sync && !options.dirsync;
}

// Null for an embedded volume, with delegation=off or read_mode=stale, and below cluster version 2.
Result<std::unique_ptr<LeasedKv>> OpenLeases(const OpenedVolume& opened,
                                             const MountOptions& options, const Clock& clock) {
  if (!opened.cluster || !options.delegation || ReadsStale(opened)) return nullptr;
  client::LeaseOptions wanted;
  wanted.term = LeaseOf(options);
  wanted.may_write = !options.read_only;
  wanted.buffers = WantsWriteback(options);
  const auto open = [&opened](client::LeaseOptions complete) {
    return client::OpenLeaseSession(*opened.cluster, opened.kv->slots().keyspace,
                                    std::move(complete));
  };
  auto leases = LeasedKv::Open(open, std::move(wanted), clock);
  if (leases || leases.error().code != ErrorCode::kUnsupported) return leases;
  LogWarn("mount",
          "running without leases, so the changes of other mounts are seen late and metadata is "
          "not cached: {}; remount after `kvctl cluster upgrade`",
          leases.error().message);
  return nullptr;
}

// Nothing if the options do not ask for write-back, or if the mount cannot use it; it logs why.
std::optional<writeback::BufferOptions> BufferOptionsOf(const MountOptions& options, bool shared,
                                                        bool has_leases) {
  if (!options.writeback || options.read_only) return std::nullopt;
  if (!WantsWriteback(options)) {
    LogWarn("mount", "option writeback has no effect, because sync or dirsync overrides it");
    return std::nullopt;
  }
  if (shared && !has_leases) {
    LogWarn("mount",
            "option writeback has no effect without leases; they need cluster version 2 and "
            "delegation=on");
    return std::nullopt;
  }
  writeback::BufferOptions buffer;
  buffer.dirty_bytes_max = options.writeback_bytes.value_or(buffer.dirty_bytes_max);
  if (!shared) return buffer;
  // A recall has to be answered within one lease.
  buffer.age_max = std::min<std::chrono::nanoseconds>(buffer.age_max, LeaseOf(options) / 4);
  buffer.wait_max = OperationTime(options);
  return buffer;
}

std::string HostName() {
  std::array<char, 256> host{};
  ::gethostname(host.data(), host.size() - 1);
  return host.data();
}

uint64_t RandomNumber() {
  std::random_device device;
  return uint64_t{device()} << 32 | device();
}

// Ends the sessions of mounts that have crashed on this machine, and lets the next mount do the
// same for this one. After a failure their unnamed files stay until an operator evicts them.
void ReplaceDeadMounts(rescue::DaemonLock& lock, SessionOptions& session, client::Kv& kv) {
  auto unexpired =
      lock.ReleaseDead([&kv](const auto& dead) { return DeleteExpiredSessionsOf(kv, dead); });
  if (unexpired) {
    session.dead_daemons = *std::move(unexpired);
  } else {
    LogWarn("mount", "cannot end the session of a crashed mount: {}", unexpired.error().message);
  }
  if (const Status acquired = lock.Acquire(session.daemon); !acquired) {
    LogWarn("mount", "the rescue directory is not usable, see option rescue_dir: {}",
            acquired.error().message);
  }
}

SessionOptions SessionOptionsOf(const MountPlan& plan, LeasedKv* leases) {
  SessionOptions options;
  if (leases != nullptr) options.lease_session = leases->session().session_id();
  options.host = HostName();
  options.mountpoint = plan.mountpoint;
  options.lease = LeaseOf(plan.options);
  options.daemon = RandomNumber() | 1;
  return options;
}

vfs::Options CoreOptionsOf(const MountPlan& plan, const OpenedVolume& opened, LeasedKv* leases) {
  constexpr double kLong = 86'400;
  const MountOptions& given = plan.options;
  vfs::Options options;
  options.shared = !plan.source.embedded();
  options.attr_timeout_seconds = given.attr_timeout_seconds.value_or(options.shared ? 1 : kLong);
  options.entry_timeout_seconds = given.entry_timeout_seconds.value_or(options.shared ? 1 : kLong);
  options.negative_timeout_seconds =
      given.negative_timeout_seconds.value_or(options.shared ? 0 : kLong);
  options.atime = given.atime;
  options.strict_atime = given.strict_atime;
  options.directory_atime = given.directory_atime;
  options.sync = given.sync;
  options.read_only = given.read_only;
  options.is_snapshot = !given.snapshot.empty();
  options.reads_stale = ReadsStale(opened);
  options.local_locks = given.local_locks;
  options.cluster_locks = given.cluster_locks;
  if (options.shared) options.wait_max = OperationTime(given);
  options.subdirectory = given.subdirectory;
  options.writeback = BufferOptionsOf(given, options.shared, leases != nullptr);
  options.session = SessionOptionsOf(plan, leases);
  options.page_bytes = ::sysconf(_SC_PAGESIZE);
  options.seed = RandomNumber();
  return options;
}

Result<std::unique_ptr<vfs::Filesystem>> OpenCore(const MountPlan& plan, const OpenedVolume& opened,
                                                  const Clock& clock, rescue::DaemonLock& lock,
                                                  const vfs::Environment& environment) {
  ASSIGN_OR_RETURN(auto leases, OpenLeases(opened, plan.options, clock));
  vfs::Options options = CoreOptionsOf(plan, opened, leases.get());
  if (options.shared && !options.read_only) ReplaceDeadMounts(lock, options.session, *opened.kv);
  vfs::VolumeAccess volume{*opened.kv, opened.volume, clock, std::move(leases)};
  // As a node does it for its only mount (kvnode/lease/space_grants.h).
  volume.granted_bytes = [store = opened.store.get()] {
    const store::Usage space = store->stats().store;
    return space.Full() ? 0 : space.bytes_reserve / 2;
  };
  auto filesystem =
      std::make_unique<vfs::Filesystem>(std::move(volume), std::move(options), environment);
  RETURN_IF_ERROR(filesystem->Open());
  return filesystem;
}

ServeOptions ServeOptionsOf(const MountPlan& plan, const OpenedVolume& opened) {
  ServeOptions options;
  options.threads = plan.options.threads;
  if (!opened.cluster) return options;
  options.interrupts.exit_wait_max = opened.cluster->deadline();
  if (!plan.options.hard.value_or(false)) {
    options.interrupts.by = Interruptible::kByCaught;
    options.operation_max = OperationTime(plan.options);
  }
  return options;
}

// `told`: the losses before the unmount. They count only if no fsync of the root has reported them.
FlushAnswer AnswerOf(const Status& stored, vfs::Rescuer::Counts told, vfs::Rescuer::Counts all,
                     const std::string& rescue_directory) {
  if (all.unsaved > told.unsaved || (!stored && all.unsaved > 0)) {
    return {FlushAnswer::Outcome::kFailed,
            "some changes were neither stored nor saved; the log names the files"};
  }
  if (stored && all.saved == told.saved) return {};
  return {FlushAnswer::Outcome::kSaved,
          fmt::format("some changes could not be stored; they are saved in {}, see `fusefs rescue`",
                      rescue_directory)};
}

// For an unmount that leaves the filesystem in use.
FlushAnswer StoreWhileInUse(const MountOptions& options, vfs::Filesystem& filesystem) {
  const vfs::Rescuer::Counts told = filesystem.ReportedLosses();
  if (const Status stored = filesystem.Sync(PatienceAtEnd(options)); !stored) {
    return {FlushAnswer::Outcome::kFailed,
            "the filesystem is still in use, and its changes are not stored yet: " +
                (fiber::Cancelled() ? "the wait for them timed out" : stored.error().message)};
  }
  return AnswerOf({}, told, filesystem.statistics().rescued, options.rescue_directory);
}

Status ServeAndStore(const MountPlan& plan, const OpenedVolume& opened, vfs::Filesystem& filesystem,
                     Session& session, ControlServer& control) {
  const auto patience = PatienceAtEnd(plan.options);
  ServeOptions options = ServeOptionsOf(plan, opened);
  // Those that wait for the cluster end first, with its error.
  options.drain_max = patience + std::chrono::seconds(1);
  vfs::Rescuer::Counts told;
  bool ends_by_signal = false;
  std::once_flag has_begun;
  const auto note_end = [&](bool is_signalled) {
    told = is_signalled ? filesystem.ReportedLosses() : filesystem.statistics().rescued;
    ends_by_signal = is_signalled;
  };
  options.ending = [&] {
    std::call_once(has_begun, note_end, false);
    control.BeginStop();
    EndRequestsWithin(opened, patience);
    filesystem.BeginEnd(patience);
  };
  Status collected;
  const Status served = session.Serve(std::move(options), [&](RequestLoop& loop) {
    std::call_once(has_begun, note_end, true);
    collected = filesystem.CollectMappedPages(patience, [&loop] { loop.CancelAll(); });
  });
  filesystem.StopNotifying([&session] { session.RefuseRequest(); });
  control.Stop();
  EndRequestsWithin(opened, patience);
  const Status stored = filesystem.Store(patience);
  EndRequestsWithin(opened, kGoodbyeTime);
  filesystem.Leave();
  const FlushAnswer answer =
      collected
          ? AnswerOf(stored, told, filesystem.statistics().rescued, plan.options.rescue_directory)
          : FlushAnswer{FlushAnswer::Outcome::kFailed, collected.error().message};
  control.AnswerAll(answer);
  if (!collected) LogError("mount", "{}", collected.error().message);
  RETURN_IF_ERROR(served);
  RETURN_IF_ERROR(collected);
  RETURN_IF_ERROR(stored);
  // Before an unmount, close(2) has reported the changes that are only saved.
  const bool is_reported = answer.outcome == FlushAnswer::Outcome::kSaved && !ends_by_signal;
  if (answer.outcome == FlushAnswer::Outcome::kStored || is_reported) return {};
  return Fail(ErrorCode::kIo, answer.message);
}

// The paths in a rescue entry are relative to this.
std::string SourceWithSubdirectory(const MountPlan& plan) {
  std::string source = plan.source.ToString();
  const std::string& below = plan.options.subdirectory;
  if (below.empty() || !plan.source.subdirectory.empty()) return source;
  return fmt::format("{} (subdirectory {})", source, below);
}

void Announce(const MountPlan& plan, const OpenedVolume& opened) {
  if (opened.cluster) opened.cluster->nodes().NoteMountOn(plan.mountpoint);
  if (opened.created) {
    // Not a log line: a mistyped name must be noticed whatever log_file and log_level say.
    fmt::print(stderr, "fusefs: volume '{}' did not exist; created it empty ({})\n",
               Escaped(VolumeOf(plan.source, plan.options)), Escaped(plan.source.ToString(), 4096));
  }
  if (!plan.options.selinux_contexts.empty() && !SelinuxIsEnabled()) {
    LogInfo("mount", "SELinux is disabled, so the context options have no effect");
  }
}

}  // namespace

Status MountAndServe(const MountPlan& plan, const std::function<void()>& ready) {
  const MountOptions& options = plan.options;
  RETURN_IF_ERROR(InitLogging(options.log_file, options.log_level));
  BlockEndingSignals();
  const SystemClock clock;
  ASSIGN_OR_RETURN(const OpenedVolume opened, OpenVolume(plan.source, options, clock));
  Announce(plan, opened);

  FuseKernel kernel;
  ThreadScheduler scheduler;
  rescue::RescueDirectory rescue(
      {options.rescue_directory, options.rescue_bytes.value_or(rescue::kDefaultBytesMax),
       SourceWithSubdirectory(plan), plan.mountpoint},
      clock);
  rescue::DaemonLock daemon_lock(options.rescue_directory, opened.volume.id, HostName());
  ASSIGN_OR_RETURN(const auto filesystem,
                   OpenCore(plan, opened, clock, daemon_lock, {kernel, scheduler, rescue}));
  kernel.io().root = RootMapping(filesystem->root());
  MountMetrics metrics({*filesystem, kernel.io(), opened.cluster.get(), plan.source.ToString(),
                        plan.mountpoint, options.rescue_directory});
  if (!options.metrics.empty()) RETURN_IF_ERROR(metrics.Start(options.metrics));

  Served served{*filesystem, kernel, plan.source.directory};
  UtabEntry utab_entry;  // removed after the session has unmounted
  ASSIGN_OR_RETURN(const auto session,
                   Session::Mount(served, options, plan.fsname, plan.mountpoint));
  utab_entry.Add(plan.fsname, plan.mountpoint, {!plan.source.embedded(), options.writeback});
  const auto watchdog = Watchdog::Start(session->device());
  if (!watchdog) {
    LogWarn("mount",
            "cannot start the watchdog, so programs can hang until `umount -f` if this process is "
            "killed: {}",
            watchdog.error().message);
  }
  filesystem->Start();
  ControlServer control(
      {session->device(), [&session] { return session->IsUnmounted(); },
       [&] { return StoreWhileInUse(options, *filesystem); }, PatienceAtEnd(options)},
      scheduler);
  // Only from here on. What the mount needs to start is had in time or not at all.
  if (opened.cluster) opened.cluster->SetDeadline(OpTimeoutOf(options));
  if (options.hard.value_or(false)) opened.cluster->Persist();
  ready();
  LogInfo("mount", "{} is mounted on {}", Escaped(plan.source.ToString()),
          Escaped(plan.mountpoint));

  Status status = ServeAndStore(plan, opened, *filesystem, *session, control);
  if (filesystem->has_left_session_behind()) daemon_lock.Abandon();
  LogDebug("mount", "requests: {}", kernel.io().DescribeCounts());
  LogInfo("mount", "unmounted from {}", Escaped(plan.mountpoint));
  return status;
}

}  // namespace metaring::fusefs::mount
