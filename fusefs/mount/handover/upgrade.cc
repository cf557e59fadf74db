// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/handover/upgrade.h"

#include <fmt/format.h>
#include <sys/prctl.h>

#include <thread>

#include "fusefs/mount/kernel/ending_signals.h"
#include "fusefs/mount/setup/local_socket.h"
#include "fusefs/mount/setup/mountpoint.h"
#include "kvnode/base/logging.h"
#include "kvnode/store/reservation.h"

namespace metaring::fusefs::mount {
namespace {

using std::chrono::milliseconds;
using std::chrono::steady_clock;

// Nobody renews the session meanwhile, and it must outlast a successor that hangs.
milliseconds TakeoverMaxOf(const MountPlan& plan) {
  if (plan.source.embedded()) return std::chrono::seconds(20);
  return milliseconds(
      static_cast<int64_t>(std::clamp(plan.options.lease_seconds / 2, 1.0, 20.0) * 1000));
}

Status FlushUntil(vfs::Filesystem& filesystem, vfs::Scheduler& scheduler,
                  steady_clock::time_point end) {
  Status flushed;
  vfs::RunWithin(scheduler, end - steady_clock::now(), [&] {
    flushed = filesystem.succession().Flush();
    if (!flushed && fiber::Cancelled()) flushed.error().message = "the flush did not end in time";
  });
  return flushed;
}

// A running request can wait for a notification, and that for a request which is still unread.
// So can a flush, for the second part of an append.
bool TryToPause(RequestLoop& loop, vfs::Filesystem& filesystem, vfs::Scheduler& scheduler,
                steady_clock::time_point end) {
  constexpr std::chrono::microseconds kLookEvery{500};
  constexpr int kLooksPerAdmission = 2;
  loop.gate().Set(RequestGate::State::kClosed);
  for (int blocked = 0; steady_clock::now() < end; std::this_thread::sleep_for(kLookEvery)) {
    loop.Interrupt();
    filesystem.locks().WakeWaiters();
    if (filesystem.succession().IsNotifying() || filesystem.succession().AwaitsSecondPart()) {
      if (++blocked % kLooksPerAdmission == 0) loop.gate().AdmitOne();
    } else if (loop.IsQuiet()) {
      if (!FlushUntil(filesystem, scheduler, end)) break;
      if (filesystem.succession().TryFreeze()) return true;
    }
  }
  loop.gate().Set(RequestGate::State::kOpen);
  return false;
}

}  // namespace

Upgrade::Upgrade(const MountPlan& plan, Connection& connection, UpgradeRequest request)
    : connection_(connection),
      client_(std::move(request.client)),
      reservation_(store::ReserveDirectory(plan.source.directory)),
      deadline_(steady_clock::now() + request.timeout),
      takeover_max_(TakeoverMaxOf(plan)) {}

void Upgrade::KillSuccessor() {
  if (successor_ == 0) return;
  ::kill(successor_, SIGKILL);
  AwaitExit(std::exchange(successor_, 0), std::chrono::seconds(5));
}

Status Upgrade::CheckWanted(std::string_view what) const {
  if (IsMountEnding()) return Fail(ErrorCode::kCancelled, "the mount is ending");
  if (AwaitReadable(client_, {})) return Fail(ErrorCode::kCancelled, "the command was interrupted");
  if (steady_clock::now() < deadline_) return {};
  return Fail(ErrorCode::kDeadlineExceeded, fmt::format("timed out waiting for {}", what));
}

Result<Message> Upgrade::Expect(MessageKind kind, milliseconds timeout) {
  const auto failure = [this](const std::string& what) {
    return Fail(ErrorCode::kIo,
                fmt::format("the new program {} {}", connection_.record.program, what));
  };
  if (!channel_.Await(timeout)) return failure("did not take over in time");
  Result<Message> message = channel_.Receive();
  if (message && message->kind == kind) return message;
  if (message) return failure("cannot take over: " + message->payload);
  const auto status =
      successor_ != 0 ? AwaitExit(successor_, std::chrono::seconds(1)) : std::nullopt;
  if (status) successor_ = 0;
  return failure(DescribeExit(status));
}

Status Upgrade::Tell(MessageKind kind, ByteView payload, std::vector<int> descriptors) {
  Status sent = channel_.Send(kind, payload, std::move(descriptors));
  // How the successor ended says more than EPIPE.
  if (!sent && channel_.Await(std::chrono::seconds(1)))
    RETURN_IF_ERROR(Expect(MessageKind::kReady, {}));
  return sent;
}

bool Upgrade::IsMountEnding() const {
  return IsEndingSignalPending() || connection_.HasEnded();
}

Status Upgrade::StartSuccessor() {
  const MountRecord& record = connection_.record;
  if (DeviceAt(record.program) == record.device) {
    return Fail(ErrorCode::kInvalidArgument, record.program + " is on the mount itself");
  }
  Channel lifeline;
  if (!connection_.lifeline) {
    ASSIGN_OR_RETURN(std::tie(new_lifeline_, lifeline), Channel::Pair());
    ::prctl(PR_SET_CHILD_SUBREAPER, 1);
  }
  Channel theirs;
  ASSIGN_OR_RETURN(std::tie(channel_, theirs), Channel::Pair());
  RETURN_IF_ERROR(connection_.SendTo(channel_, MessageKind::kUpgrade,
                                     lifeline ? lifeline : connection_.lifeline));
  ASSIGN_OR_RETURN(successor_, SpawnHeir(record.program, record, theirs));
  theirs = {};
  while (!channel_.Await(milliseconds(50)))
    RETURN_IF_ERROR(CheckWanted("the new program to open the volume"));
  RETURN_IF_ERROR(Expect(MessageKind::kPrepared, {}));
  return {};
}

// Most of the flush happens before the pause. After a pause that was too short, programs run for as
// long, and the next one may take twice the time.
Status Upgrade::Quiesce(RequestLoop& loop, vfs::Filesystem& filesystem, vfs::Scheduler& scheduler) {
  TimePoint not_before = steady_clock::now() + filesystem.succession().SuspendCaching();
  const char* awaited = "the kernel's caches to expire";
  for (milliseconds pause(500);; pause = std::min(2 * pause, milliseconds(4000))) {
    do {
      std::this_thread::sleep_for(milliseconds(10));
      RETURN_IF_ERROR(CheckWanted(awaited));
    } while (steady_clock::now() < not_before);
    if (const Status flushed = FlushUntil(filesystem, scheduler, deadline_); !flushed) {
      return Fail(flushed.error().code,
                  "cannot store the buffered changes: " + flushed.error().message);
    }
    paused_at_ = steady_clock::now();
    if (TryToPause(loop, filesystem, scheduler, paused_at_ + pause)) return {};
    not_before = steady_clock::now() + pause;
    awaited = "running requests and their flush";
  }
}

Status Upgrade::Begin(RequestLoop& loop, vfs::Filesystem& filesystem, vfs::Scheduler& scheduler) {
  RETURN_IF_ERROR(StartSuccessor());
  Status quiet = Quiesce(loop, filesystem, scheduler);
  if (quiet) {
    LogDebug("mount", "upgrade: requests have stopped after {} ms",
             (steady_clock::now() - paused_at_) / milliseconds(1));
    loop.gate().Set(RequestGate::State::kHandedOver);
  } else {
    filesystem.succession().ResumeCaching();
  }
  return quiet;
}

Result<pid_t> Upgrade::Complete(const Handover& handover) {
  LogDebug("mount", "upgrade: the core has stopped after {} ms",
           (steady_clock::now() - paused_at_) / milliseconds(1));
  std::vector<int> devices;
  devices.reserve(handover.unanswered.devices.size());
  for (const Descriptor& each : handover.unanswered.devices) devices.push_back(each.get());
  const auto hand_over = [&]() -> Status {
    RETURN_IF_ERROR(Tell(MessageKind::kState, EncodeHandover(handover), devices));
    RETURN_IF_ERROR(Expect(MessageKind::kReady, takeover_max_));
    return Tell(MessageKind::kGo, {}, {});
  };
  if (const Status taken = hand_over(); !taken) {
    KillSuccessor();
    return Fail(taken.error());
  }
  const pid_t daemon = std::exchange(successor_, 0);
  if (new_lifeline_) connection_.lifeline = std::move(new_lifeline_);
  const auto await_start = [this]() -> Result<std::string> {
    ASSIGN_OR_RETURN(const Message started,
                     Expect(MessageKind::kUpgraded, std::chrono::seconds(10)));
    return fmt::format("upgraded from {} to {}; programs were paused for {} ms", METARING_VERSION,
                       started.payload, (steady_clock::now() - paused_at_) / milliseconds(1));
  };
  AnswerAdmin(client_, await_start());
  return daemon;
}

void Upgrade::ReportFailure(const Error& error) {
  KillSuccessor();
  const std::string text = IsMountEnding()
                               ? "the upgrade was abandoned, because the mount is ending"
                               : "the upgrade failed, and the old daemon goes on: " + error.message;
  LogWarn("mount", "{}", text);
  AnswerAdmin(client_, Fail(error.code, text));
}

}  // namespace metaring::fusefs::mount
