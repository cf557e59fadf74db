// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/serve.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/prctl.h>
#include <sys/wait.h>

#include <filesystem>

#include "fusefs/mount/handover/standby.h"
#include "fusefs/mount/kernel/ending_signals.h"
#include "fusefs/mount/service.h"
#include "fusefs/mount/setup/mountpoint.h"
#include "fusefs/mount/supervisor.h"
#include "fusefs/ops/retry.h"
#include "kvnode/base/logging.h"
#include "kvnode/store/reservation.h"

namespace metaring::fusefs::mount {
namespace {

// For a successor. It neither creates a volume nor changes its limits.
Result<MountPlan> PlanOf(const MountRecord& record) {
  ASSIGN_OR_RETURN(MountPlan plan, ParsePlan(record.source, record.options, Unknown::kSkipped));
  plan.mountpoint = record.mountpoint;
  plan.source.cluster_id = record.cluster_id;
  for (const std::string& address : record.nodes) {
    if (auto node = client::ParseEndpoint(address)) plan.source.known_nodes.push_back(*node);
  }
  plan.options.may_create = false;
  plan.options.bytes_max = plan.options.inodes_max = std::nullopt;
  plan.options.delegation = record.has_leases;
  return plan;
}

void Announce(const MountPlan& plan, const OpenedVolume& opened) {
  if (opened.created) {
    // Not a log line: a mistyped name must be noticed whatever log_file and log_level say.
    fmt::print(stderr, "fusefs: volume '{}' did not exist; created it empty ({})\n",
               Escaped(VolumeOf(plan.source, plan.options)), Escaped(plan.source.ToString(), 4096));
  }
  if (!plan.options.selinux_contexts.empty() && !SelinuxIsEnabled()) {
    LogInfo("mount", "SELinux is disabled, so the context options have no effect");
  }
}

Handover CopyOf(const Handover& handover) {
  Handover copy{handover.core, {handover.unanswered.requests, {}}, handover.dead_nodes};
  for (const Descriptor& each : handover.unanswered.devices)
    copy.unanswered.devices.emplace_back(::fcntl(each.get(), F_DUPFD_CLOEXEC, 0));
  return copy;
}

// One caller. The public functions return the exit status.
class MountProcess {
 public:
  explicit MountProcess(Connection connection) : connection_(std::move(connection)) {}

  Result<int> RunFirstDaemon(const MountPlan& plan, const std::function<void()>& ready);
  Result<int> RunSuccessor(const Channel& predecessor);
  Result<int> RunAfterCrash(int64_t crashed_ns);
  // `plan` as for MountOwner.
  int RunSupervisor(pid_t daemon, const MountPlan* plan, const std::function<void()>& ready) {
    owner_.emplace(connection_, plan);
    ready();
    return Supervise(connection_, owner_, daemon);
  }

 private:
  Status MakeService();
  Status TakeOver(const Channel& predecessor);
  // Nobody else can serve the mount, so this outlasts an outage.
  Status InsistOnService(const std::function<Status()>& open);
  Result<int> Serve(std::function<void()> started);
  void EndMount();

  const SystemClock clock_{};
  Connection connection_;
  std::optional<MountOwner> owner_;  // only in the first process
  std::unique_ptr<Service> service_;
  std::optional<Standby> standby_;  // from a crash or a failed upgrade until the volume is open
};

Status MountProcess::MakeService() {
  service_.reset();
  ASSIGN_OR_RETURN(MountPlan plan, PlanOf(connection_.record));
  ASSIGN_OR_RETURN(Backend backend, OpenBackend(plan, clock_));
  if (backend.identity != connection_.record.volume_identity) {
    return Fail(ErrorCode::kStale,
                "the source now names another volume or snapshot than the mounted one");
  }
  service_ = std::make_unique<Service>(std::move(plan), std::move(backend), connection_, clock_);
  return {};
}

Status MountProcess::InsistOnService(const std::function<Status()>& open) {
  // Another fault may be brief too, for example while certificates are replaced.
  const auto faults_end = std::chrono::steady_clock::now() + std::chrono::seconds(5);
  const auto may_pass = [&](ErrorCode code) {
    return IsTransient(code) ||
           (code != ErrorCode::kStale && std::chrono::steady_clock::now() < faults_end);
  };
  for (std::chrono::milliseconds pause(20);;
       pause = std::min(2 * pause, std::chrono::milliseconds(2000))) {
    Status opened = MakeService();
    if (opened) opened = open();
    if (opened || !may_pass(opened.error().code)) return opened;
    if (IsEndingSignalPending() || connection_.HasEnded()) {
      EndMount();
      return opened;
    }
    if (standby_) standby_->NoteFailure(opened.error());
    LogWarn("mount", "programs wait until the volume can be opened again: {}",
            opened.error().message);
    std::this_thread::sleep_for(pause);
  }
}

void MountProcess::EndMount() {
  standby_.reset();
  service_.reset();
  if (owner_) return owner_->Unmount();
  if (connection_.lifeline.Send(MessageKind::kEnded)) return;
  MountOwner(connection_, nullptr).Unmount();  // the supervisor was killed
}

Result<int> MountProcess::Serve(std::function<void()> started) {
  for (;;) {
    Result<std::optional<Departure>> departure = service_->Run(started);
    if (!departure || !*departure) {
      EndMount();
      if (!departure) return Fail(departure.error());
      return 0;
    }
    Departure& leaving = **departure;
    if (service_->is_embedded()) service_.reset();  // the successor needs the store
    const Result<pid_t> successor = leaving.upgrade->Complete(leaving.handover);
    if (successor) {
      service_.reset();
      departure->reset();
      if (owner_) return Supervise(connection_, owner_, *successor);
      if (IsEndingSignalPending()) ::kill(*successor, SIGTERM);
      return 0;
    }
    standby_.emplace(connection_, Standby::After::kFailedUpgrade);
    RETURN_IF_ERROR(InsistOnService([&] { return service_->OpenAfter(CopyOf(leaving.handover)); }));
    standby_.reset();
    started = [upgrade = std::shared_ptr(std::move(leaving.upgrade)),
               error = successor.error()]() mutable {
      std::exchange(upgrade, nullptr)->ReportFailure(error);
    };
  }
}

Result<int> MountProcess::RunFirstDaemon(const MountPlan& plan,
                                         const std::function<void()>& ready) {
  ASSIGN_OR_RETURN(Backend backend, OpenBackend(plan, clock_));
  Announce(plan, backend.opened);
  connection_.record.program = plan.program;
  service_ = std::make_unique<Service>(plan, std::move(backend), connection_, clock_);
  RETURN_IF_ERROR(service_->OpenNew());
  if (const Channel& supervisor = connection_.lifeline) {
    RETURN_IF_ERROR(connection_.SendTo(supervisor, MessageKind::kMounted, supervisor));
  } else {
    owner_.emplace(connection_, &plan);
  }
  return Serve([&] {
    ready();
    LogInfo("mount", "{} is mounted on {}", Escaped(plan.source.ToString()),
            Escaped(plan.mountpoint));
  });
}

// It connects to a cluster while the old daemon still serves. An embedded store has only one user.
Status MountProcess::TakeOver(const Channel& predecessor) {
  ASSIGN_OR_RETURN(const MountPlan plan, PlanOf(connection_.record));
  const Descriptor reservation = store::ReserveDirectory(plan.source.directory);
  RETURN_IF_ERROR(plan.source.embedded() ? CheckStoreIsInUse(plan.source.directory)
                                         : MakeService());
  RETURN_IF_ERROR(predecessor.Send(MessageKind::kPrepared));
  ASSIGN_OR_RETURN(Message state, predecessor.Receive());
  ASSIGN_OR_RETURN(Handover handover, DecodeHandover(state.payload));
  handover.unanswered.devices = std::move(state.descriptors);
  if (plan.source.embedded()) RETURN_IF_ERROR(MakeService());
  RETURN_IF_ERROR(service_->OpenAfter(std::move(handover)));
  // An old daemon that gives up kills this process. One that has died leaves the mount to it.
  if (predecessor.Send(MessageKind::kReady)) static_cast<void>(predecessor.Receive());
  return {};
}

Result<int> MountProcess::RunSuccessor(const Channel& predecessor) {
  RETURN_IF_ERROR(TakeOver(predecessor));
  return Serve([&] {
    const Descriptor program(::open("/proc/self/exe", O_RDONLY | O_CLOEXEC));
    for (const Channel* const each : {&std::as_const(connection_.lifeline), &predecessor}) {
      static_cast<void>(each->Send(MessageKind::kUpgraded, METARING_VERSION,
                                   program ? std::vector{program.get()} : std::vector<int>(),
                                   static_cast<uint64_t>(::getpid())));
    }
    LogInfo("mount", "fusefs {} has taken over {}", METARING_VERSION,
            Escaped(connection_.record.mountpoint));
  });
}

Result<int> MountProcess::RunAfterCrash(int64_t crashed_ns) {
  ASSIGN_OR_RETURN(const MountPlan plan, PlanOf(connection_.record));
  const bool is_hard = plan.options.hard.value_or(false);
  standby_.emplace(connection_, Standby::After::kCrash,
                   is_hard ? std::nullopt : std::optional(OpTimeoutOf(plan.options)));
  RETURN_IF_ERROR(InsistOnService([&] { return service_->OpenAfterCrash(crashed_ns); }));
  service_->Inherit(standby_->Stop());
  standby_.reset();
  return Serve(
      [&] { LogInfo("mount", "{} is served again", Escaped(connection_.record.mountpoint)); });
}

Result<int> SuperviseNewMount(const MountPlan& plan, Channel lifeline, pid_t daemon,
                              const std::function<void()>& ready) {
  Result<Message> mounted = lifeline.Receive();
  if (!mounted) {
    const auto status = AwaitExit(daemon, std::chrono::minutes(1));
    if (status && WIFEXITED(*status)) return WEXITSTATUS(*status);  // it has said why
    return Fail(ErrorCode::kIo, "the daemon " + DescribeExit(status));
  }
  ASSIGN_OR_RETURN(Connection connection, Connection::From(*mounted));
  // Its copy of the daemon's end must be closed.
  std::swap(connection.lifeline, lifeline);
  lifeline = {};
  return MountProcess(std::move(connection)).RunSupervisor(daemon, &plan, ready);
}

Result<int> Inherit(const Channel& channel) {
  ASSIGN_OR_RETURN(Message message, channel.Receive());
  ASSIGN_OR_RETURN(Connection connection, Connection::From(message));
  ASSIGN_OR_RETURN(const MountPlan plan, PlanOf(connection.record));
  ::prctl(PR_SET_NAME, std::filesystem::path(connection.record.program).filename().c_str());
  if (const Status logs = InitLogging(plan.options.log_file, plan.options.log_level); !logs) {
    if (message.kind == MessageKind::kUpgrade) return Fail(logs.error());
  }
  MountProcess process(std::move(connection));
  if (message.kind == MessageKind::kUpgrade) return process.RunSuccessor(channel);
  if (message.kind == MessageKind::kRestart)
    return process.RunAfterCrash(static_cast<int64_t>(message.number));
  if (message.kind != MessageKind::kSupervise)
    return Fail(ErrorCode::kUnsupported, "unknown kind of handover");
  return process.RunSupervisor(static_cast<pid_t>(message.number), nullptr, [] {});
}

}  // namespace

Result<int> MountAndServe(const MountPlan& plan, std::optional<Daemon>& background) {
  RETURN_IF_ERROR(InitLogging(plan.options.log_file, plan.options.log_level));
  BlockEndingSignals();
  const auto ready = [&background] {
    if (background) background->Ready();
  };
  Connection connection;
  if (!plan.options.restart) return MountProcess(std::move(connection)).RunFirstDaemon(plan, ready);
  Channel lifeline;
  ASSIGN_OR_RETURN(std::tie(lifeline, connection.lifeline), Channel::Pair());
  ::prctl(PR_SET_CHILD_SUBREAPER, 1);
  std::fflush(nullptr);
  const pid_t daemon = ::fork();
  if (daemon < 0) return Fail(ErrnoError(errno, "fork"));
  if (daemon > 0) {
    connection.lifeline = {};
    return SuperviseNewMount(plan, std::move(lifeline), daemon, ready);
  }
  lifeline = {};
  const bool detaches = background.has_value();
  background.reset();
  return MountProcess(std::move(connection)).RunFirstDaemon(plan, [detaches] {
    if (detaches) Daemon::Detach();
  });
}

std::optional<int> InheritIfAsked(std::string_view argument) {
  if (!argument.starts_with(kInheritOption)) return std::nullopt;
  BlockEndingSignals();
  const std::string number(argument.substr(kInheritOption.size()));
  const Channel channel(Descriptor(static_cast<int>(std::strtol(number.c_str(), nullptr, 10))));
  ::fcntl(channel.get(), F_SETFD, FD_CLOEXEC);
  const Result<int> status = Inherit(channel);
  if (status) return *status;
  if (!channel.Send(MessageKind::kFailed, status.error().message))
    LogError("mount", "{}", status.error().message);
  return 1;
}

}  // namespace metaring::fusefs::mount
