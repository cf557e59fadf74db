// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/setup/local_socket.h"

#include <fmt/format.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/un.h>

#include <thread>

namespace metaring::fusefs::mount {
namespace {

// `use` is bind(2) or connect(2).
template <typename Use>
Descriptor NamedSocket(std::string_view service, uint64_t device, Use use) {
  Descriptor socket(::socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  const size_t length = fmt::format("{}/{}", service, device)
                            .copy(&address.sun_path[1], sizeof(address.sun_path) - 1);
  const auto bytes = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + 1 + length);
  if (use(socket.get(), reinterpret_cast<const sockaddr*>(&address), bytes) != 0)
    return Descriptor();
  return socket;
}

}  // namespace

// The daemon that had this device number before may not have noticed its unmount yet.
Descriptor ListenForMount(std::string_view service, uint64_t device) {
  constexpr int kAttempts = 100;
  constexpr int kBacklog = 64;
  for (int attempt = 0; attempt < kAttempts; ++attempt) {
    Descriptor socket = NamedSocket(service, device, ::bind);
    if (socket && ::listen(socket.get(), kBacklog) == 0) return socket;
    if (errno != EADDRINUSE) break;
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
  }
  return Descriptor();
}

std::optional<Descriptor> ConnectForMount(std::string_view service, uint64_t device, uid_t owner) {
  Descriptor socket = NamedSocket(service, device, ::connect);
  if (!socket || !PeerIsRootOr(socket, owner)) return std::nullopt;
  return socket;
}

bool PeerIsRootOr(const Descriptor& socket, uid_t user) {
  ucred peer{};
  socklen_t bytes = sizeof(peer);
  return ::getsockopt(socket.get(), SOL_SOCKET, SO_PEERCRED, &peer, &bytes) == 0 &&
         (peer.uid == 0 || peer.uid == user);
}

bool AwaitReadable(const Descriptor& socket, std::chrono::milliseconds timeout) {
  pollfd wanted{socket.get(), POLLIN, 0};
  int ready = 0;
  do {
    ready = ::poll(&wanted, 1, static_cast<int>(timeout.count()));
  } while (ready < 0 && errno == EINTR);
  return ready > 0;
}

}  // namespace metaring::fusefs::mount
