// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/backend.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cmath>
#include <random>

#include "kvnode/base/logging.h"
#include "kvnode/client/remote/lease_session.h"
#include "kvnode/client/remote/remote_snapshots.h"

namespace metaring::fusefs::mount {
namespace {

std::chrono::milliseconds LeaseOf(const MountOptions& options) {
  return std::chrono::milliseconds(std::llround(options.lease_seconds * 1000));
}

// How long an operation on a cluster may take.
std::chrono::nanoseconds OperationTime(const MountOptions& options) {
  constexpr std::chrono::years kForever{10};
  if (options.hard.value_or(false)) return kForever;
  return OpTimeoutOf(options);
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

vfs::LockKeeper LockKeeperOf(const MountOptions& given, bool is_shared) {
  using vfs::LockKeeper;
  if (!is_shared || given.local_locks)
    return given.restart ? LockKeeper::kDaemon : LockKeeper::kKernel;
  return given.cluster_locks ? LockKeeper::kCluster : LockKeeper::kNobody;
}

uint64_t RandomNumber() {
  std::random_device device;
  return uint64_t{device()} << 32 | device();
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

}  // namespace

std::string HostName() {
  std::array<char, 256> host{};
  ::gethostname(host.data(), host.size() - 1);
  return host.data();
}

Result<Backend> OpenBackend(const MountPlan& plan, const Clock& clock) {
  ASSIGN_OR_RETURN(OpenedVolume opened, OpenVolume(plan.source, plan.options, clock));
  std::string identity = opened.volume.id;
  if (opened.cluster) {
    opened.cluster->nodes().NoteMountOn(plan.mountpoint);
    identity += fmt::format("/{}", opened.kv->slots().keyspace.id.value());
  }
  if (!plan.options.snapshot.empty()) {
    ASSIGN_OR_RETURN(const auto snapshots,
                     client::RemoteSnapshots::Of(*opened.cluster, plan.source.volume));
    ASSIGN_OR_RETURN(const client::SnapshotInfo found, snapshots.Find(plan.options.snapshot));
    identity += fmt::format("@{}", found.id.value());
  }
  ASSIGN_OR_RETURN(auto leases, OpenLeases(opened, plan.options, clock));
  return Backend{std::move(opened), std::move(leases), std::move(identity)};
}

vfs::Options CoreOptionsOf(const MountPlan& plan, const Backend& backend) {
  const OpenedVolume& opened = backend.opened;
  LeasedKv* const leases = backend.leases.get();
  constexpr double kLong = 86'400;
  const MountOptions& given = plan.options;
  vfs::Options options;
  options.shared = !plan.source.embedded();
  options.is_snapshot = !given.snapshot.empty();
  options.reads_stale = ReadsStale(opened);
  options.attr_timeout_seconds = given.attr_timeout_seconds.value_or(options.shared ? 1 : kLong);
  const double shared_entry_seconds = MustPollNames(options, leases != nullptr) ? 0 : 1;
  options.entry_timeout_seconds =
      given.entry_timeout_seconds.value_or(options.shared ? shared_entry_seconds : kLong);
  options.negative_timeout_seconds =
      given.negative_timeout_seconds.value_or(options.shared ? 0 : kLong);
  // After a crash, nobody knows which of the kernel's entries are wrong.
  if (given.restart && !options.shared) {
    for (double* const timeout : {&options.attr_timeout_seconds, &options.entry_timeout_seconds,
                                  &options.negative_timeout_seconds})
      *timeout = std::min(*timeout, 1.0);
  }
  options.atime = given.atime;
  options.strict_atime = given.strict_atime;
  options.directory_atime = given.directory_atime;
  options.sync = given.sync;
  options.read_only = given.read_only;
  options.lock_keeper = LockKeeperOf(given, options.shared);
  if (options.shared) options.wait_max = OperationTime(given);
  options.subdirectory = given.subdirectory;
  options.writeback = BufferOptionsOf(given, options.shared, leases != nullptr);
  options.session = SessionOptionsOf(plan, leases);
  options.page_bytes = ::sysconf(_SC_PAGESIZE);
  options.seed = RandomNumber();
  return options;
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

std::chrono::nanoseconds CoherentCacheTimeOf(const MountPlan& plan, const Backend& backend) {
  const MountOptions& given = plan.options;
  const double longest =
      std::max({given.attr_timeout_seconds.value_or(1), given.entry_timeout_seconds.value_or(1),
                given.negative_timeout_seconds.value_or(plan.source.embedded() ? 1 : 0)});
  return std::chrono::milliseconds(
      std::llround(std::min(longest, backend.leases ? given.lease_seconds : 1) * 1000));
}

}  // namespace metaring::fusefs::mount
