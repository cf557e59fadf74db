// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/admin/admin_socket.h"

#include <fmt/format.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>

#include <algorithm>

#include "fusefs/mount/setup/local_socket.h"
#include "kvnode/base/logging.h"

namespace metaring::fusefs::mount {

bool AnswerAdmin(const Descriptor& client, const Result<std::string>& answer) {
  const std::string text = answer ? '0' + *answer : '1' + answer.error().message;
  return ::send(client.get(), text.data(), text.size(), MSG_NOSIGNAL) > 0;
}

AdminServer::AdminServer(uint64_t device, Tracer& tracer, std::function<std::string()> status)
    : tracer_(tracer), status_(std::move(status)), stop_(::eventfd(0, EFD_CLOEXEC)) {
  Descriptor listener = ListenForMount(kAdminSocket, device);
  if (listener && stop_) {
    thread_ = std::thread(&AdminServer::Run, this, std::move(listener));
  } else {
    LogWarn("mount", "cannot open the socket for `fusefs status`, `trace` and `upgrade`");
  }
}

AdminServer::~AdminServer() {
  BeginStop();
  if (thread_.joinable()) thread_.join();
}

void AdminServer::BeginStop() const {
  ::eventfd_write(stop_.get(), 1);
}

std::optional<UpgradeRequest> AdminServer::TakeUpgrade() {
  const MutexLock lock(mutex_);
  return std::exchange(upgrade_, std::nullopt);
}

void AdminServer::Serve(Client& client) {
  constexpr long kSecondsMax = 3600;
  std::array<char, 16> request{};
  Descriptor socket = std::move(client.socket);
  if (::recv(socket.get(), request.data(), request.size() - 1, 0) <= 0) return;
  if (request[0] == 'T') {
    tracer_.set_on(true);
    AnswerAdmin(socket, "");
    client = {std::move(socket), /*traces=*/true};
  } else if (request[0] == 'S') {
    AnswerAdmin(socket, status_());
  } else if (request[0] != 'U') {
    AnswerAdmin(socket, Fail(ErrorCode::kUnsupported, "the daemon does not know this command"));
  } else if (is_upgrading_.exchange(true)) {
    AnswerAdmin(socket, Fail(ErrorCode::kBusy, "another upgrade is running"));
  } else {
    const std::chrono::seconds timeout(
        std::clamp(std::strtol(&request[1], nullptr, 10), 1L, kSecondsMax));
    const MutexLock lock(mutex_);
    upgrade_ = UpgradeRequest{std::move(socket), timeout};
  }
}

void AdminServer::SendTrace() {
  const Tracer::Batch batch = tracer_.Take();
  for (Client& client : clients_) {
    if (!client.traces) continue;
    for (size_t next = 0; next < batch.lines.size() || client.dropped > 0;) {
      const size_t first = next;
      std::string text =
          client.dropped == 0 ? "" : fmt::format("{{\"dropped\":{}}}\n", client.dropped);
      while (next < batch.lines.size() && text.size() < kAdminAnswerBytesMax / 4)
        text += batch.lines[next++] + '\n';
      if (!AnswerAdmin(client.socket, text)) {
        client.dropped += batch.lines.size() - first;
        break;
      }
      client.dropped = 0;
    }
    client.dropped += batch.dropped;
  }
}

void AdminServer::Run(Descriptor listener) {
  constexpr size_t kClientsMax = 16;
  constexpr int kTraceEveryMs = 10;
  pthread_setname_np(pthread_self(), "admin");
  for (;;) {
    const bool traces = std::ranges::any_of(clients_, &Client::traces);
    tracer_.set_on(traces);
    std::vector<pollfd> wanted{{stop_.get(), POLLIN, 0}, {listener.get(), POLLIN, 0}};
    for (const Client& client : clients_) wanted.push_back({client.socket.get(), POLLIN, 0});
    ::poll(wanted.data(), wanted.size(), traces ? kTraceEveryMs : -1);
    SendTrace();
    if (wanted.front().revents != 0) return;
    for (size_t i = 0; i < clients_.size(); ++i) {
      if (wanted[i + 2].revents != 0) Serve(clients_[i]);
    }
    std::erase_if(clients_, [](const Client& client) { return !client.socket; });
    Descriptor socket(::accept4(listener.get(), nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK));
    if (socket && clients_.size() < kClientsMax && PeerIsRootOr(socket, ::geteuid()))
      clients_.push_back({std::move(socket)});
  }
}

}  // namespace metaring::fusefs::mount
