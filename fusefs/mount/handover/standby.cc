// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/handover/standby.h"

#include <sys/eventfd.h>
#include <sys/socket.h>

#include "fusefs/mount/admin/admin_socket.h"
#include "fusefs/mount/kernel/ending_signals.h"
#include "fusefs/mount/setup/local_socket.h"
#include "kvnode/base/logging.h"

namespace metaring::fusefs::mount {

Standby::Standby(const Connection& connection, After after,
                 std::optional<std::chrono::milliseconds> patience)
    : connection_(connection),
      after_(after),
      patience_(patience),
      calls_(connection.fuse),
      stop_(::eventfd(0, EFD_CLOEXEC)) {
  if (stop_) thread_ = std::thread(&Standby::Run, this);
}

UnansweredRequests Standby::Stop() {
  ::eventfd_write(stop_.get(), 1);
  if (thread_.joinable()) thread_.join();
  return calls_.TakeKept();
}

bool Standby::HasFailed() {
  const MutexLock lock(mutex_);
  return !last_failure_.empty();
}

void Standby::NoteFailure(const Error& error) {
  const MutexLock lock(mutex_);
  last_failure_ = ": " + error.message;
}

void Standby::Refuse(const Descriptor& client) {
  if (!PeerIsRootOr(client, ::geteuid()) || !AwaitReadable(client, std::chrono::seconds(1))) return;
  // An unread request would reset the connection.
  char request = 0;
  ::recv(client.get(), &request, 1, 0);
  const std::string cause = after_ == After::kCrash ? "the daemon has restarted after a crash"
                                                    : "the daemon goes on after a failed upgrade";
  const MutexLock lock(mutex_);
  AnswerAdmin(client,
              Fail(ErrorCode::kUnavailable,
                   cause + ", and programs wait until it has opened the volume" + last_failure_));
}

void Standby::Run() {
  pthread_setname_np(pthread_self(), "standby");
  auto waiting_since = std::chrono::steady_clock::now();
  if (AwaitReadable(stop_, std::chrono::seconds(2))) return;
  const Descriptor listener = ListenForMount(kAdminSocket, connection_.record.device);
  while (!AwaitReadable(stop_, std::chrono::milliseconds(20))) {
    // This daemon has served no request, so it has nothing to store. The supervisor unmounts.
    if (after_ == After::kCrash && (IsEndingSignalPending() || connection_.HasEnded()) &&
        connection_.lifeline.Send(MessageKind::kEnded)) {
      LogWarn("mount", "the mount ends before the volume could be opened again");
      std::_Exit(1);
    }
    const auto now = std::chrono::steady_clock::now();
    if (patience_ && now - waiting_since >= *patience_ && HasFailed()) {
      calls_.FailAll();
      waiting_since = now;
    }
    const Descriptor client(
        ::accept4(listener.get(), nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK));
    if (client) Refuse(client);
  }
}

}  // namespace metaring::fusefs::mount
