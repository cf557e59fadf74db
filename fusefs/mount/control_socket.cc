// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/control_socket.h"

#include <fmt/format.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <sys/un.h>

#include <array>
#include <cerrno>
#include <cstddef>
#include <thread>

#include "kvnode/base/logging.h"

namespace metaring::fusefs::mount {
namespace {

constexpr size_t kAnswerBytesMax = 4096;

// Calls bind(2) or connect(2).
template <typename Use>
bool UseSocketName(const Descriptor& socket, uint64_t device, Use use) {
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  const size_t length = fmt::format("metaring-mount/{}", device)
                            .copy(&address.sun_path[1], sizeof(address.sun_path) - 1);
  const auto bytes = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + 1 + length);
  return use(socket.get(), reinterpret_cast<const sockaddr*>(&address), bytes) == 0;
}

Descriptor NewControlSocket() {
  return Descriptor(::socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
}

bool PeerIsRootOr(const Descriptor& socket, uid_t user) {
  ucred peer{};
  socklen_t bytes = sizeof(peer);
  return ::getsockopt(socket.get(), SOL_SOCKET, SO_PEERCRED, &peer, &bytes) == 0 &&
         (peer.uid == 0 || peer.uid == user);
}

void SendAnswer(const Descriptor& client, const FlushAnswer& answer) {
  const std::string text =
      static_cast<char>(answer.outcome) + answer.message.substr(0, kAnswerBytesMax - 1);
  ::send(client.get(), text.data(), text.size(), MSG_NOSIGNAL);
}

bool AwaitReadable(const Descriptor& socket, std::chrono::milliseconds timeout) {
  pollfd wanted{socket.get(), POLLIN, 0};
  int ready = 0;
  do {
    ready = ::poll(&wanted, 1, static_cast<int>(timeout.count()));
  } while (ready < 0 && errno == EINTR);
  return ready > 0;
}

}  // namespace

// --- the daemon ----------------------------------------------------------------------------------

ControlServer::ControlServer(Mount mount, vfs::Scheduler& scheduler)
    : mount_(std::move(mount)),
      scheduler_(scheduler),
      thread_(scheduler),
      stop_(::eventfd(0, EFD_CLOEXEC)) {
  Listen();
  if (listener_ && stop_) {
    thread_.StartThread("control", [this] { Run(); });
  } else {
    LogWarn("mount", "cannot open the control socket; run `sync MOUNTPOINT` before umount");
  }
}

// The daemon that had this device number before may not have noticed its unmount yet.
void ControlServer::Listen() {
  constexpr int kAttempts = 100;
  constexpr std::chrono::milliseconds kAgainAfter{10};
  for (int attempt = 0; attempt < kAttempts; ++attempt) {
    Descriptor socket = NewControlSocket();
    if (UseSocketName(socket, mount_.device, ::bind) && ::listen(socket.get(), kClientsMax) == 0) {
      listener_ = std::move(socket);
      return;
    }
    if (errno != EADDRINUSE) return;
    std::this_thread::sleep_for(kAgainAfter);
  }
}

void ControlServer::AcceptAll() {
  while (Descriptor client{
      ::accept4(listener_.get(), nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK)}) {
    if (clients_.size() < kClientsMax && PeerIsRootOr(client, ::geteuid()))
      clients_.push_back(std::move(client));
  }
}

FlushAnswer ControlServer::Flush() {
  Mutex mutex;
  fiber::CondVar ended;
  std::optional<FlushAnswer> flushed;
  vfs::TaskGroup task(scheduler_);
  task.SpawnCancellable([&] {
    FlushAnswer answer = mount_.flush();
    const MutexLock lock(mutex);
    flushed = std::move(answer);
    ended.NotifyAll();
  });
  {
    const auto deadline = std::chrono::steady_clock::now() + mount_.flush_wait_max;
    const MutexLock lock(mutex);
    while (!flushed && ended.WaitFor(mutex, deadline - std::chrono::steady_clock::now())) {
    }
  }
  task.Cancel();
  task.Join();
  return flushed.value_or(FlushAnswer{FlushAnswer::Outcome::kFailed, "the flush did not run"});
}

bool ControlServer::Serve(Descriptor& client) {
  char request = 0;
  if (::recv(client.get(), &request, 1, 0) == 1) {
    const FlushAnswer answer = mount_.is_unmounted() ? FlushAnswer{} : Flush();
    if (mount_.is_unmounted()) return false;
    SendAnswer(client, answer);
  }
  client = Descriptor();
  return true;
}

void ControlServer::Run() {
  for (bool goes_on = true; goes_on;) {
    std::vector<pollfd> wanted{{stop_.get(), POLLIN, 0}, {listener_.get(), POLLIN, 0}};
    for (const Descriptor& client : clients_) wanted.push_back({client.get(), POLLIN, 0});
    ::poll(wanted.data(), wanted.size(), -1);
    goes_on = wanted.front().revents == 0;
    for (size_t i = 0; goes_on && i < clients_.size(); ++i) {
      if (wanted[i + 2].revents != 0) goes_on = Serve(clients_[i]);
    }
    std::erase_if(clients_, [](const Descriptor& client) { return !client; });
    AcceptAll();
  }
  AcceptAll();
  listener_ = Descriptor();
}

void ControlServer::BeginStop() const {
  ::eventfd_write(stop_.get(), 1);
}

void ControlServer::Stop() {
  BeginStop();
  thread_.Join();
}

void ControlServer::AnswerAll(const FlushAnswer& answer) {
  for (Descriptor& client : clients_) {
    char request = 0;
    // A socket that is closed with unread data resets its peer.
    ::shutdown(client.get(), SHUT_RD);
    ::recv(client.get(), &request, 1, 0);
    SendAnswer(client, answer);
    // The copy is closed when the process exits, after an embedded store has been released.
    static_cast<void>(::dup(client.get()));
  }
  clients_.clear();
}

// --- the command ---------------------------------------------------------------------------------

std::optional<Descriptor> ConnectToMount(uint64_t device, uid_t owner) {
  Descriptor socket = NewControlSocket();
  if (!UseSocketName(socket, device, ::connect) || !PeerIsRootOr(socket, owner))
    return std::nullopt;
  return socket;
}

FlushAnswer AwaitFlush(const Descriptor& daemon, std::chrono::milliseconds timeout) {
  using enum FlushAnswer::Outcome;
  const char request = 'F';
  ::send(daemon.get(), &request, 1, MSG_NOSIGNAL);
  if (!AwaitReadable(daemon, timeout)) return {kFailed, "the daemon does not answer"};
  std::array<char, kAnswerBytesMax> text{};
  const ssize_t length = ::recv(daemon.get(), text.data(), text.size(), 0);
  if (length <= 0) return {kFailed, "the daemon ended before it had stored all changes"};
  AwaitReadable(daemon, timeout);  // until it is closed
  const auto outcome = static_cast<FlushAnswer::Outcome>(text.front());
  return {outcome == kStored || outcome == kSaved ? outcome : kFailed,
          std::string(&text[1], static_cast<size_t>(length - 1))};
}

}  // namespace metaring::fusefs::mount
