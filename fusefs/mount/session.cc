// SPDX-License-Identifier: Apache-2.0
//
// libfuse's session, its multi-threaded loop, and a thread that waits for the ending signals.
#include "fusefs/mount/session.h"

#include <fcntl.h>
#include <linux/fuse.h>
#include <poll.h>
#include <pthread.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <csignal>
#include <cstdarg>
#include <cstdio>
#include <cstring>
#include <ctime>
#include <thread>
#include <vector>

#include "fusefs/mount/handlers/handlers.h"
#include "fusefs/mount/kernel/ending_signals.h"
#include "kvnode/base/logging.h"

namespace metaring::fusefs::mount {
namespace {

void LogFromLibfuse(fuse_log_level level, const char* format, va_list arguments) {
  char line[512];
  std::vsnprintf(line, sizeof(line), format, arguments);
  std::string_view text(line);
  while (!text.empty() && text.back() == '\n') text.remove_suffix(1);
  LogLine(level <= FUSE_LOG_ERR ? LogLevel::kError : LogLevel::kInfo, "libfuse", text);
}

// libfuse wants one; RequestLoop reads by itself.
ssize_t ReadRequest(int fd, void* buffer, size_t size, void* /*userdata*/) {
  return ::read(fd, buffer, size);
}

ssize_t WriteReply(int fd, iovec* parts, int count, void* /*userdata*/) {
  return RequestLoop::Write(fd, parts, count);
}

fuse_lowlevel_ops Handlers() {
  fuse_lowlevel_ops handlers{};
  AddInit(handlers);
  AddLookupHandlers(handlers);
  AddAttributeHandlers(handlers);
  AddNamespaceHandlers(handlers);
  AddDirectoryHandlers(handlers);
  AddXattrHandlers(handlers);
  AddOpenHandlers(handlers);
  AddContentHandlers(handlers);
  AddLockHandlers(handlers);
  return handlers;
}

// Waits for an ending signal in a thread of its own and ends the session. Its workers sleep in
// read(2): they are interrupted until they have noticed.
class SignalWaiter {
 public:
  SignalWaiter(fuse_session* session, RequestLoop& loop, const Session::Events& events)
      : session_(session), loop_(loop), events_(events), thread_([this] { Run(); }) {}
  ~SignalWaiter() {
    ended_ = true;
    thread_.join();
  }
  SignalWaiter(const SignalWaiter&) = delete;
  SignalWaiter& operator=(const SignalWaiter&) = delete;

 private:
  void Run() {
    pthread_setname_np(pthread_self(), "signals");
    const sigset_t signals = EndingSignals();
    while (!ended_) {
      const bool ending = fuse_session_exited(session_) != 0;
      if (ending) loop_.Interrupt();
      const timespec patience{0, ending ? 20'000'000 : 250'000'000};
      const int number = sigtimedwait(&signals, nullptr, &patience);
      if (number <= 0 && !ending) events_.idle(loop_);
      if (loop_.gate().state() == RequestGate::State::kHandedOver) return;
      if (number <= 0) continue;
      LogInfo("mount", "signal {}: unmounting", number);
      if (!ending) events_.signalled(loop_);
      fuse_session_exit(session_);
    }
  }

  fuse_session* const session_;
  RequestLoop& loop_;
  const Session::Events& events_;
  std::atomic<bool> ended_{false};
  std::thread thread_;
};

uint32_t DefaultThreads() {
  return std::clamp(2 * std::thread::hardware_concurrency(), 4U, 16U);
}

}  // namespace

Result<LibfuseSession> NewLibfuseSession(const std::string& options, Served* served) {
  fuse_set_log_func(LogFromLibfuse);
  std::array<std::string, 3> words{"fusefs", "-o", options};
  std::array<char*, 4> argv{words[0].data(), words[1].data(), words[2].data(), nullptr};
  fuse_args arguments = FUSE_ARGS_INIT(options.empty() ? 1 : 3, argv.data());
  const fuse_lowlevel_ops handlers = Handlers();
  LibfuseSession session(fuse_session_new(&arguments, &handlers, sizeof(handlers), served),
                         fuse_session_destroy);
  fuse_opt_free_args(&arguments);
  if (session) return session;
  return Fail(ErrorCode::kInvalidArgument,
              "libfuse rejected the mount options; see its message in the log");
}

Result<std::unique_ptr<Session>> Session::Attach(Served& served, const Descriptor& fuse) {
  ASSIGN_OR_RETURN(LibfuseSession session, NewLibfuseSession("", &served));
  served.kernel.Attach(session.get(), served.filesystem.aliases());
  fuse_custom_io io{};
  io.read = ReadRequest;
  io.writev = WriteReply;
  if (fuse_session_custom_io(session.get(), &io, ::fcntl(fuse.get(), F_DUPFD_CLOEXEC, 0)) != 0) {
    return Fail(ErrorCode::kInternal, "libfuse rejected the custom I/O handlers");
  }
  return std::unique_ptr<Session>(new Session(std::move(session), served.kernel.io()));
}

Status Session::Serve(ServeOptions options, const Events& events, ByteView init,
                      UnansweredRequests& unanswered) {
  if (options.threads == 0) options.threads = DefaultThreads();
  RequestLoop loop(session_.get(), kernel_io_, std::move(options));
  const SignalWaiter signals(session_.get(), loop, events);
  Status served = loop.Serve(init, unanswered);
  unanswered = loop.TakeUnanswered();
  return served;
}

bool Session::IsUnmounted() const {
  pollfd device{fuse_session_fd(session_.get()), 0, 0};
  return fuse_session_exited(session_.get()) != 0 || ::poll(&device, 1, 0) > 0;
}

void Session::RefuseRequest() {
  constexpr int kWaitMs = 5;
  pollfd device{fuse_session_fd(session_.get()), POLLIN, 0};
  if (::poll(&device, 1, kWaitMs) <= 0 || (device.revents & POLLIN) == 0) return;
  ::fcntl(device.fd, F_SETFL, ::fcntl(device.fd, F_GETFL) | O_NONBLOCK);
  std::vector<char> request(2 * size_t{kWriteBytesMax});
  fuse_in_header in{};
  if (::read(device.fd, request.data(), request.size()) < static_cast<ssize_t>(sizeof(in))) return;
  std::memcpy(&in, request.data(), sizeof(in));
  const fuse_out_header out{sizeof(fuse_out_header), -ENOTCONN, in.unique};
  // The kernel rejects this for requests that take no reply.
  if (::write(device.fd, &out, sizeof(out)) < 0) return;
}

}  // namespace metaring::fusefs::mount
