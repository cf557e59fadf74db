// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/service.h"

#include <fmt/format.h>

#include <nlohmann/json.hpp>

#include "fusefs/mount/kernel_mount.h"
#include "fusefs/ops/sessions.h"
#include "kvnode/base/logging.h"
#include "kvnode/base/utf8.h"

namespace metaring::fusefs::mount {
namespace {

// For giving up the session and the leases. Other clients find out by their expiry otherwise.
constexpr std::chrono::seconds kGoodbyeTime{3};

// A mount that ends, also a hard one, waits this long for its last requests, and then as long again
// for its changes to be stored.
std::chrono::milliseconds PatienceAtEnd(const MountOptions& options) {
  return std::max(std::chrono::milliseconds(10'000), OpTimeoutOf(options));
}

void EndRequestsWithin(const OpenedVolume& opened, std::chrono::nanoseconds time) {
  if (opened.cluster) opened.cluster->EndBy(std::chrono::steady_clock::now() + time);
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

// `told`: the losses before the unmount. They count only if no fsync of the root has reported them.
FlushAnswer AnswerOf(const Status& stored, vfs::Rescuer::Counts told, vfs::Rescuer::Counts all,
                     const std::string& rescue_directory) {
  if (all.unsaved > told.unsaved || (!stored && all.unsaved > 0)) {
    return {FlushAnswer::Outcome::kFailed,
            "some changes were neither stored nor saved; the log names the files or their inodes"};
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

// The paths in a rescue entry are relative to this.
std::string SourceWithSubdirectory(const MountPlan& plan) {
  std::string source = plan.source.ToString();
  const std::string& below = plan.options.subdirectory;
  if (below.empty() || !plan.source.subdirectory.empty()) return source;
  return fmt::format("{} (subdirectory {})", source, below);
}

// The addresses of the nodes that are likeliest to stay in the cluster.
std::vector<std::string> NewestNodesOf(const placement::ClusterMap& map) {
  constexpr size_t kNodesMax = 8;
  std::vector<std::string> addresses;
  for (auto node = map.nodes.rbegin(); node != map.nodes.rend(); ++node) {
    if (node->state == placement::NodeState::kRemoved || node->out) continue;
    addresses.push_back(node->address);
    if (addresses.size() == kNodesMax) break;
  }
  return addresses;
}

}  // namespace

Service::Service(MountPlan plan, Backend backend, Connection& connection, const Clock& clock)
    : plan_(std::move(plan)),
      connection_(connection),
      clock_(clock),
      backend_(std::move(backend)),
      rescue_({plan_.options.rescue_directory,
               plan_.options.rescue_bytes.value_or(rescue::kDefaultBytesMax),
               SourceWithSubdirectory(plan_), plan_.mountpoint},
              clock),
      daemon_lock_(plan_.options.rescue_directory, backend_.opened.volume.id, HostName()) {}

// --- opening -------------------------------------------------------------------------------------

Status Service::MakeCore() {
  const OpenedVolume& opened = backend_.opened;
  vfs::Options options = CoreOptionsOf(plan_, backend_);
  options.follows_crash = connection_.record.crashes > 0;
  if (connection_.journal) {
    ASSIGN_OR_RETURN(journal_, CrashJournal::Map(connection_.journal));
    journal_->NoteLeaseSession(options.session.lease_session);
    options.session.renewed = [this](SessionId id, int64_t /*sent_at*/) {
      journal_->NoteSession(id);
    };
    if (options.writeback) {
      options.directory_removed = [this](Ino ino) { journal_->NoteRemovedDirectory(ino); };
      options.name_removed = [this](Ino ino) { guard_->NoteRemovedName(ino); };
    }
  }
  if (options.shared && !options.read_only)
    ReplaceDeadMounts(daemon_lock_, options.session, *opened.kv);
  vfs::VolumeAccess volume{*opened.kv, opened.volume, clock_, std::move(backend_.leases)};
  // As a node does it for its only mount (kvnode/lease/space_grants.h).
  volume.granted_bytes = [store = opened.store.get()] {
    const store::Usage space = store->stats().store;
    return space.Full() ? 0 : space.bytes_reserve / 2;
  };
  filesystem_ = std::make_unique<vfs::Filesystem>(std::move(volume), std::move(options),
                                                  vfs::Environment{kernel_, scheduler_, rescue_});
  metrics_ = std::make_unique<MountMetrics>(
      MountMetrics::Parts{*filesystem_, kernel_.io(), opened.cluster.get(), plan_.source.ToString(),
                          plan_.mountpoint, plan_.options.rescue_directory});
  return {};
}

Status Service::Attach(const std::vector<uint64_t>& dead_nodes) {
  if (journal_) guard_ = std::make_unique<CrashGuard>(*journal_, *filesystem_, dead_nodes);
  kernel_.io().root = RootMapping(filesystem_->root());
  kernel_.set_own_files({plan_.mountpoint, connection_.record.device});
  served_ = std::make_unique<Served>(
      Served{*filesystem_, kernel_, plan_.source.directory, journal_.get()});
  ASSIGN_OR_RETURN(session_, Session::Attach(*served_, connection_.fuse));
  return {};
}

Status Service::OpenNew() {
  MountRecord& record = connection_.record;
  record.source = plan_.source.ToString();
  record.mountpoint = plan_.mountpoint;
  record.options = plan_.option_texts;
  record.volume_identity = backend_.identity;
  record.has_leases = backend_.leases != nullptr;
  if (const auto& cluster = backend_.opened.cluster) {
    record.cluster_id = cluster->nodes().hello().value_or(client::NodeHello()).cluster_id;
  }
  if (plan_.options.restart) {
    ASSIGN_OR_RETURN(connection_.journal, CrashJournal::CreateFile());
  }
  RETURN_IF_ERROR(MakeCore());
  RETURN_IF_ERROR(filesystem_->Open());
  record.root = filesystem_->root();
  if (!plan_.options.metrics.empty()) RETURN_IF_ERROR(metrics_->Start(plan_.options.metrics));
  RETURN_IF_ERROR(MountInKernel(plan_, connection_));
  return Attach({});
}

Status Service::OpenAfter(Handover handover) {
  unanswered_ = std::move(handover.unanswered);
  for (const UnansweredRequests::Request& each : unanswered_.requests) {
    if (each.device >= unanswered_.devices.size())
      return Fail(ErrorCode::kCorrupt, "a waiting request has no descriptor");
  }
  RETURN_IF_ERROR(MakeCore());
  RETURN_IF_ERROR(filesystem_->Resume(std::move(handover.core)));
  if (!plan_.options.metrics.empty()) {
    if (const Status started = metrics_->Start(plan_.options.metrics); !started)
      LogWarn("mount", "{}", started.error().message);
  }
  return Attach(handover.dead_nodes);
}

// Nothing may change while the kernel still caches what the crashed daemon told it.
Status Service::OpenAfterCrash(int64_t crashed_ns) {
  const std::chrono::nanoseconds since(clock_.MonotonicNanos() - crashed_ns -
                                       KernelGrants::kSlackNanos);
  std::this_thread::sleep_for(CoherentCacheTimeOf(plan_, backend_) - since);
  ASSIGN_OR_RETURN(const auto journal, CrashJournal::Map(connection_.journal));
  RETURN_IF_ERROR(EndCrashedSession(*journal, backend_.opened));
  RETURN_IF_ERROR(NoteStoredAncestors(*journal, *backend_.opened.kv, connection_.record.root));
  follows_crash_ = true;
  return OpenAfter(StateAfterCrash(*journal, connection_.record));
}

// --- serving -------------------------------------------------------------------------------------

std::string Service::DescribeStatus() const {
  const vfs::Statistics now = filesystem_->statistics();
  LeasedKv* const leases = filesystem_->volume().leases();
  nlohmann::ordered_json status;
  status["version"] = METARING_VERSION;
  status["program"] = EscapedUtf8(connection_.record.program);
  status["pid"] = ::getpid();
  status["source"] = EscapedUtf8(SourceWithSubdirectory(plan_));
  status["mountpoint"] = EscapedUtf8(plan_.mountpoint);
  status["writeback"] = now.buffer.has_value();
  status["restart"] = journal_ != nullptr;
  status["crashes"] = connection_.record.crashes;
  status["cached_inodes"] = filesystem_->inodes().size();
  status["open_files"] = now.open_files;
  status["buffered_bytes"] = now.dirty_bytes + (now.buffer ? now.buffer->dirty_bytes : 0);
  status["leases"] = leases != nullptr ? leases->session().stats().held : 0;
  status["rescued_files"] = now.rescued.saved;
  status["lost_files"] = now.rescued.unsaved;
  status["rescue_directory"] = EscapedUtf8(plan_.options.rescue_directory);
  return status.dump();
}

void Service::NoteEnd(bool is_by_signal) {
  std::call_once(end_.has_begun, [&] {
    end_.told = is_by_signal ? filesystem_->ReportedLosses() : filesystem_->statistics().rescued;
    end_.is_by_signal = is_by_signal;
  });
}

// Keeps MountRecord::nodes current, here and in the supervisor.
void Service::NoteNodes() {
  const auto& cluster = backend_.opened.cluster;
  if (!cluster || !cluster->router().epoch()) return;
  std::vector<std::string> nodes = NewestNodesOf(cluster->router().routes()->map);
  if (nodes == connection_.record.nodes) return;
  connection_.record.nodes = std::move(nodes);
  if (const Channel& supervisor = connection_.lifeline) {
    static_cast<void>(supervisor.Send(MessageKind::kRecord, EncodeMountRecord(connection_.record)));
  }
}

void Service::UpgradeIfAsked(AdminServer& admin, RequestLoop& loop) {
  std::optional<UpgradeRequest> request = admin.TakeUpgrade();
  if (!request) return;
  upgrade_ = std::make_unique<Upgrade>(plan_, connection_, *std::move(request));
  const Status begun = upgrade_->Begin(loop, *filesystem_, scheduler_);
  if (begun) return;
  admin.EndUpgrade();
  std::exchange(upgrade_, nullptr)->ReportFailure(begun.error());
}

Status Service::ServeRequests(ControlServer& control, AdminServer& admin, Tracer& tracer) {
  const auto patience = PatienceAtEnd(plan_.options);
  ServeOptions options = ServeOptionsOf(plan_, backend_.opened);
  // Those that wait for the cluster end first, with its error.
  options.drain_max = patience + std::chrono::seconds(1);
  options.ending = [&] {
    NoteEnd(/*is_by_signal=*/false);
    control.BeginStop();
    admin.BeginStop();
    EndRequestsWithin(backend_.opened, patience);
    filesystem_->BeginEnd(patience);
  };
  if (guard_)
    options.refuses = [this](const RequestExtras& request) { return guard_->Refuses(request); };
  options.replying = [&](const RequestExtras& request, ByteView bytes, int error) {
    if (guard_) guard_->NoteReply(request);
    tracer.NoteReply(request, bytes, error);
  };
  Session::Events events;
  events.signalled = [&](RequestLoop& loop) {
    NoteEnd(/*is_by_signal=*/true);
    end_.collected = filesystem_->CollectMappedPages(patience, [&loop] { loop.CancelAll(); });
  };
  events.idle = [&](RequestLoop& loop) {
    if (guard_) guard_->ForgetStoredChanges();
    NoteNodes();
    UpgradeIfAsked(admin, loop);
  };
  return session_->Serve(std::move(options), events, connection_.record.init, unanswered_);
}

Status Service::StoreAndLeave(ControlServer& control) {
  const auto patience = PatienceAtEnd(plan_.options);
  filesystem_->StopNotifying([this] { session_->RefuseRequest(); });
  control.Stop();
  EndRequestsWithin(backend_.opened, patience);
  const Status stored = filesystem_->Store(patience);
  EndRequestsWithin(backend_.opened, kGoodbyeTime);
  filesystem_->Leave();
  if (filesystem_->has_left_session_behind()) daemon_lock_.Abandon();
  const Status& collected = end_.collected;
  const FlushAnswer answer =
      collected ? AnswerOf(stored, end_.told, filesystem_->statistics().rescued,
                           plan_.options.rescue_directory)
                : FlushAnswer{FlushAnswer::Outcome::kFailed, collected.error().message};
  control.AnswerAll(answer);
  if (!collected) LogError("mount", "{}", collected.error().message);
  RETURN_IF_ERROR(collected);
  RETURN_IF_ERROR(stored);
  // Before an unmount, close(2) has reported the changes that are only saved.
  const bool is_reported = answer.outcome == FlushAnswer::Outcome::kSaved && !end_.is_by_signal;
  if (answer.outcome == FlushAnswer::Outcome::kStored || is_reported) return {};
  return Fail(ErrorCode::kIo, answer.message);
}

Result<std::optional<Departure>> Service::Run(const std::function<void()>& started) {
  const MountOptions& options = plan_.options;
  const uint64_t device = connection_.record.device;
  filesystem_->Start();
  if (follows_crash_) guard_->FenceOpenFiles(kernel_);
  ControlServer control(
      {device, [this] { return session_->IsUnmounted(); },
       [&] { return StoreWhileInUse(options, *filesystem_); }, PatienceAtEnd(options)},
      scheduler_);
  Tracer tracer(*filesystem_);
  AdminServer admin(device, tracer, [this] { return DescribeStatus(); });
  // Only now, so that a hard mount does not wait for ever before it has started.
  if (const auto& cluster = backend_.opened.cluster) {
    cluster->SetDeadline(OpTimeoutOf(options));
    if (options.hard.value_or(false)) cluster->Persist();
  }
  started();
  const Status served = ServeRequests(control, admin, tracer);
  if (upgrade_) {
    metrics_.reset();
    EndRequestsWithin(backend_.opened, kGoodbyeTime);
    control.Stop();
    return Departure{std::move(upgrade_),
                     {filesystem_->HandOver(kGoodbyeTime), std::move(unanswered_),
                      guard_ ? guard_->dead_nodes() : std::vector<uint64_t>()}};
  }
  const Status stored = StoreAndLeave(control);
  LogDebug("mount", "requests: {}", kernel_.io().DescribeCounts());
  LogInfo("mount", "unmounted from {}", Escaped(plan_.mountpoint));
  RETURN_IF_ERROR(served);
  RETURN_IF_ERROR(stored);
  return std::nullopt;
}

}  // namespace metaring::fusefs::mount
