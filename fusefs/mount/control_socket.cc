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

#include "fusefs/mount/setup/local_socket.h"
#include "kvnode/base/logging.h"

namespace metaring::fusefs::mount {
namespace {

constexpr size_t kAnswerBytesMax = 4096;
constexpr char kControlSocket[] = "metaring-mount";

void SendAnswer(const Descriptor& client, const FlushAnswer& answer) {
  const std::string text =
      static_cast<char>(answer.outcome) + answer.message.substr(0, kAnswerBytesMax - 1);
  ::send(client.get(), text.data(), text.size(), MSG_NOSIGNAL);
}

}  // namespace

// --- the daemon ----------------------------------------------------------------------------------

ControlServer::ControlServer(Mount mount, vfs::Scheduler& scheduler)
    : mount_(std::move(mount)),
      scheduler_(scheduler),
      thread_(scheduler),
      stop_(::eventfd(0, EFD_CLOEXEC)) {
  listener_ = ListenForMount(kControlSocket, mount_.device);
  if (listener_ && stop_) {
    thread_.StartThread("control", [this] { Run(); });
  } else {
    LogWarn("mount", "cannot open the control socket; run `sync MOUNTPOINT` before umount");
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
  FlushAnswer answer{FlushAnswer::Outcome::kFailed, "the flush did not run"};
  vfs::RunWithin(scheduler_, mount_.flush_wait_max, [&] { answer = mount_.flush(); });
  return answer;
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
  return ConnectForMount(kControlSocket, device, owner);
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
