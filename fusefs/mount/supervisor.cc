// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/supervisor.h"

#include <poll.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <sysexits.h>

#include "fusefs/mount/kernel/ending_signals.h"
#include "kvnode/base/clock.h"
#include "kvnode/base/logging.h"

namespace metaring::fusefs::mount {
namespace {

class Supervisor {
 public:
  Supervisor(Connection& connection, std::optional<MountOwner>& owner, pid_t daemon)
      : connection_(connection), owner_(owner), daemon_(daemon) {}

  int Run() {
    for (;;) {
      AwaitLastDaemon();
      const int64_t now_ns = SystemClock().MonotonicNanos();
      const auto status = AwaitExit(daemon_, std::chrono::milliseconds(has_ended_ ? 10'000 : 500));
      const int code = status && WIFEXITED(*status) ? WEXITSTATUS(*status) : 1;
      if (has_ended_) {
        owner_->Unmount();
        return code;
      }
      if (!status) unreaped_.push_back(daemon_);
      const Status restarted = Restart(now_ns, code);
      LogError("mount", "the daemon of {} {}; {}", Escaped(connection_.record.mountpoint),
               DescribeExit(status),
               restarted ? "starting a new one" : "the mount ends: " + restarted.error().message);
      if (restarted) continue;
      owner_->Abort();
      return std::max(code, 1);
    }
  }

 private:
  // The lifeline closes even if the process cannot exit yet (AwaitExit).
  void AwaitLastDaemon() {
    const sigset_t ending = EndingSignals();
    const Descriptor signals(::signalfd(-1, &ending, SFD_CLOEXEC | SFD_NONBLOCK));
    for (;;) {
      std::array<pollfd, 2> wanted{
          {{connection_.lifeline.get(), POLLIN, 0}, {signals.get(), POLLIN, 0}}};
      ::poll(wanted.data(), wanted.size(), unreaped_.empty() ? -1 : 1000);
      std::erase_if(unreaped_, [](pid_t each) { return AwaitExit(each, {}).has_value(); });
      if (signalfd_siginfo taken{}; ::read(signals.get(), &taken, sizeof(taken)) > 0) {
        is_ending_ = true;
        ::kill(daemon_, static_cast<int>(taken.ssi_signo));
      }
      if (wanted.front().revents == 0) continue;
      Result<Message> message = connection_.lifeline.Receive();
      if (!message && message.error().code == ErrorCode::kNotFound) return;
      if (message && message->kind == MessageKind::kEnded) has_ended_ = true;
      if (message && message->kind == MessageKind::kRecord) NoteNodes(message->payload);
      if (!message || message->kind != MessageKind::kUpgraded) continue;
      message->descriptors.emplace_back();
      NoteUpgrade(static_cast<pid_t>(message->number), message->descriptors.front());
    }
  }

  void NoteNodes(ByteView payload) {
    if (auto record = DecodeMountRecord(payload)) connection_.record.nodes = record->nodes;
  }

  void NoteUpgrade(pid_t daemon, const Descriptor& program) {
    if (const pid_t old = std::exchange(daemon_, daemon); old != daemon)
      AwaitExit(old, std::chrono::seconds(10));
    if (is_ending_) {
      ::kill(daemon_, SIGTERM);
      return;
    }
    owner_.reset();
    LogWarn("mount", "the supervisor keeps its old program: {}",
            BecomeNewProgram(program).error().message);
    owner_.emplace(connection_, nullptr);
  }

  // Returns only on error.
  Status BecomeNewProgram(const Descriptor& program) const {
    ASSIGN_OR_RETURN(const auto ends, Channel::Pair());
    RETURN_IF_ERROR(connection_.SendTo(ends.first, MessageKind::kSupervise, connection_.lifeline,
                                       static_cast<uint64_t>(daemon_)));
    return Fail(BecomeHeir(connection_.record, ends.second, program));
  }

  Status Restart(int64_t now_ns, int code) {
    constexpr size_t kRestartsMax = 4;
    constexpr std::chrono::nanoseconds kWindow = std::chrono::minutes(5);
    const auto refusal = [](const char* why) { return Fail(ErrorCode::kIo, why); };
    if (!connection_.journal) return refusal("it does not have the option restart");
    if (is_ending_ || connection_.HasEnded()) return refusal("it was being unmounted");
    if (code == EX_SOFTWARE) return refusal("its disk has failed");
    std::erase_if(restarts_ns_, [&](int64_t each) { return each < now_ns - kWindow.count(); });
    if (restarts_ns_.size() == kRestartsMax)
      return refusal("that was the fifth crash in five minutes");
    restarts_ns_.push_back(now_ns);
    ++connection_.record.crashes;
    Channel lifeline;
    ASSIGN_OR_RETURN(std::tie(connection_.lifeline, lifeline), Channel::Pair());
    ASSIGN_OR_RETURN(const auto ends, Channel::Pair());
    RETURN_IF_ERROR(connection_.SendTo(ends.first, MessageKind::kRestart, lifeline,
                                       static_cast<uint64_t>(now_ns)));
    // Its own program is known to work, and the installed one may be half replaced.
    Result<pid_t> daemon = SpawnHeir("/proc/self/exe", connection_.record, ends.second);
    if (!daemon) daemon = SpawnHeir(connection_.record.program, connection_.record, ends.second);
    ASSIGN_OR_RETURN(daemon_, std::move(daemon));
    return {};
  }

  Connection& connection_;
  std::optional<MountOwner>& owner_;
  pid_t daemon_;
  bool is_ending_ = false;  // by a signal
  bool has_ended_ = false;  // as the daemon says
  std::vector<pid_t> unreaped_;
  std::vector<int64_t> restarts_ns_;
};

}  // namespace

int Supervise(Connection& connection, std::optional<MountOwner>& owner, pid_t daemon) {
  return Supervisor(connection, owner, daemon).Run();
}

}  // namespace metaring::fusefs::mount
