// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/open_files.h"

#include <fmt/format.h>
#include <sys/resource.h>

#include <algorithm>
#include <cerrno>

#include "kvnode/base/logging.h"

namespace metaring::server {
namespace {

// The log, the store, snapshots in transit, certificates, the HTTP listener's 32 connections, and
// the connections of admin requests.
constexpr uint64_t kFilesReserved = 128;
// An event loop has an epoll instance, an eventfd and a timerfd.
constexpr uint64_t kFilesPerThread = 3;
constexpr uint64_t kConnectionsMin = 32;
// Peers get a quarter of the connections in each direction.
constexpr uint64_t kPeerShareDivisor = 4;

}  // namespace

void RaiseOpenFileLimit() {
  rlimit files{};
  if (::getrlimit(RLIMIT_NOFILE, &files) != 0 || files.rlim_cur == files.rlim_max) return;
  files.rlim_cur = files.rlim_max;
  if (::setrlimit(RLIMIT_NOFILE, &files) == 0) return;
  LogWarn("server", "{}", ErrnoError(errno, "cannot raise the open file limit").message);
}

uint64_t OpenFileLimit() {
  rlimit files{};
  return ::getrlimit(RLIMIT_NOFILE, &files) == 0 ? files.rlim_cur : RLIM_INFINITY;
}

Status FitConnectionLimits(uint64_t limit, rpc::ServerOptions& clients, rpc::ServerOptions& nodes) {
  constexpr char kAdvice[] = "raise it with LimitNOFILE= in the systemd unit, or with `ulimit -n`";
  const uint64_t reserved = kFilesReserved + kFilesPerThread * (clients.threads + nodes.threads);
  if (limit < reserved + kConnectionsMin) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("the open file limit is {}, but a node needs at least {}; {}", limit,
                            reserved + kConnectionsMin, kAdvice));
  }
  const uint64_t connections = limit - reserved;
  const uint64_t peer_share = connections / kPeerShareDivisor;
  if (peer_share < nodes.limits.connections_max) {
    nodes.limits.connections_max = peer_share;
    // Anybody with a certificate can connect here, but only nodes have a reason to.
    nodes.limits.connections_reserved_for_nodes = peer_share - peer_share / kPeerShareDivisor;
  }
  const uint64_t client_share = connections - 2 * nodes.limits.connections_max;
  if (client_share >= clients.limits.connections_max) return {};
  LogWarn("server",
          "the open file limit of {} allows only {} client connections, not the {} of "
          "limits.connections_max; {}",
          limit, client_share, clients.limits.connections_max, kAdvice);
  clients.limits.connections_max = client_share;
  clients.limits.connections_reserved_for_nodes = std::min<uint64_t>(
      clients.limits.connections_reserved_for_nodes, client_share / kPeerShareDivisor);
  return {};
}

}  // namespace metaring::server
