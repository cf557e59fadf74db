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
#include "fusefs/mount/mountpoint.h"
#include "kvnode/base/logging.h"

namespace metaring::fusefs::mount {
namespace {

sigset_t EndingSignals() {
  sigset_t signals;
  sigemptyset(&signals);
  for (const int number : {SIGTERM, SIGINT, SIGHUP}) sigaddset(&signals, number);
  return signals;
}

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

ssize_t WriteReply(int fd, iovec* parts, int count, void* userdata) {
  static_cast<Served*>(userdata)->kernel.io().root.AmendNotification(parts, count);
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

std::string LibfuseOptions(const MountOptions& options, const std::string& fsname) {
  std::string text = "default_permissions,fsname=" + EscapedOption(fsname) +
                     ",subtype=" + EscapedOption(options.subtype);
  text += options.read_only ? ",ro" : ",rw";
  text += options.suid ? ",suid" : ",nosuid";
  text += options.dev ? ",dev" : ",nodev";
  if (!options.exec) text += ",noexec";
  if (!options.atime) text += ",noatime";
  if (options.sync) text += ",sync";
  if (options.dirsync) text += ",dirsync";
  for (const auto& [name, context] : options.selinux_contexts) {
    // The quotes keep the commas of a category list inside the value.
    if (SelinuxIsEnabled()) text += "," + name + "=" + EscapedOption('"' + context + '"');
  }
  if (options.allow_other) text += ",allow_other";
  return text;
}

// Waits for an ending signal in a thread of its own and ends the session. Its workers sleep in
// read(2): they are interrupted until they have noticed.
class SignalWaiter {
 public:
  SignalWaiter(fuse_session* session, RequestLoop& loop,
               const std::function<void(RequestLoop&)>& signalled)
      : session_(session), loop_(loop), signalled_(signalled), thread_([this] { Run(); }) {}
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
      if (number <= 0) continue;
      LogInfo("mount", "signal {}: unmounting", number);
      if (!ending) signalled_(loop_);
      fuse_session_exit(session_);
    }
  }

  fuse_session* const session_;
  RequestLoop& loop_;
  const std::function<void(RequestLoop&)>& signalled_;
  std::atomic<bool> ended_{false};
  std::thread thread_;
};

// Closes the connection to the kernel. libfuse then finds a descriptor that reports POLLERR, as
// after an unmount, and frees its state without unmounting any path.
bool Disconnect(fuse_session* session) {
  std::array<int, 2> ends{};
  if (::pipe2(ends.data(), O_CLOEXEC) != 0) return false;
  ::close(ends[0]);
  const bool replaced = ::dup3(ends[1], fuse_session_fd(session), O_CLOEXEC) >= 0;
  ::close(ends[1]);
  return replaced;
}

uint32_t DefaultThreads() {
  return std::clamp(2 * std::thread::hardware_concurrency(), 4U, 16U);
}

}  // namespace

void BlockEndingSignals() {
  const sigset_t signals = EndingSignals();
  pthread_sigmask(SIG_BLOCK, &signals, nullptr);
  struct sigaction ignore {};
  ignore.sa_handler = SIG_IGN;
  sigaction(SIGPIPE, &ignore, nullptr);
  struct sigaction wake {};
  wake.sa_handler = [](int) {};
  sigaction(kWakeSignal, &wake, nullptr);
}

Result<std::unique_ptr<Session>> Session::Mount(Served& served, const MountOptions& options,
                                                const std::string& fsname,
                                                const std::string& mountpoint) {
  fuse_set_log_func(LogFromLibfuse);
  std::vector<std::string> words = {"fusefs", "-o", LibfuseOptions(options, fsname)};
  std::vector<char*> argv;
  argv.reserve(words.size());
  for (std::string& word : words) argv.push_back(word.data());
  fuse_args arguments = FUSE_ARGS_INIT(static_cast<int>(argv.size()), argv.data());
  const fuse_lowlevel_ops handlers = Handlers();
  fuse_session* const raw = fuse_session_new(&arguments, &handlers, sizeof(handlers), &served);
  fuse_opt_free_args(&arguments);
  if (raw == nullptr)
    return Fail(ErrorCode::kInvalidArgument,
                "libfuse rejected the mount options; see its message in the log");
  std::unique_ptr<Session> session(new Session(raw, served.kernel.io()));
  served.kernel.Attach(raw, served.filesystem.aliases());
  if (fuse_session_mount(raw, mountpoint.c_str()) != 0) {
    return Fail(ErrorCode::kIo, "mounting on " + Escaped(mountpoint, 4096) +
                                    " failed; see libfuse's message in the log");
  }
  session->mountpoint_ = mountpoint;
  session->device_ = DeviceAt(mountpoint);
  served.kernel.set_own_files({mountpoint, session->device()});
  fuse_custom_io io{};
  io.read = ReadRequest;
  io.writev = WriteReply;
  if (fuse_session_custom_io(raw, &io, fuse_session_fd(raw)) != 0) {
    return Fail(ErrorCode::kInternal, "libfuse rejected the custom I/O handlers");
  }
  return session;
}

Session::~Session() {
  // libfuse unmounts by path. After a lazy unmount, or under a later mount, the path leads to
  // another filesystem, which must stay.
  if (!mountpoint_.empty() && (DeviceAt(mountpoint_) == device_ || Disconnect(session_))) {
    fuse_session_unmount(session_);
  }
  fuse_session_destroy(session_);
}

Status Session::Serve(ServeOptions options, const std::function<void(RequestLoop&)>& signalled) {
  if (options.threads == 0) options.threads = DefaultThreads();
  RequestLoop loop(session_, kernel_io_, std::move(options));
  const SignalWaiter signals(session_, loop, signalled);
  return loop.Serve();
}

bool Session::IsUnmounted() const {
  pollfd device{fuse_session_fd(session_), 0, 0};
  return fuse_session_exited(session_) != 0 || ::poll(&device, 1, 0) > 0;
}

void Session::RefuseRequest() {
  constexpr int kWaitMs = 5;
  pollfd device{fuse_session_fd(session_), POLLIN, 0};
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
