// SPDX-License-Identifier: Apache-2.0
//
// Upgrade: the old daemon's side of `fusefs upgrade`.
//
// The successor is another process, so the old daemon can go on whatever becomes of it. It reads no
// request before kGo. Until then it may be killed at any time.
#ifndef METARING_FUSEFS_MOUNT_HANDOVER_UPGRADE_H_
#define METARING_FUSEFS_MOUNT_HANDOVER_UPGRADE_H_

#include "fusefs/mount/admin/admin_socket.h"
#include "fusefs/mount/handover/connection.h"
#include "fusefs/mount/kernel/request_loop.h"
#include "fusefs/mount/setup/mount_plan.h"

namespace metaring::fusefs::mount {

// One caller. `connection` outlives it.
class Upgrade {
 public:
  Upgrade(const MountPlan& plan, Connection& connection, UpgradeRequest request);
  ~Upgrade() { KillSuccessor(); }
  Upgrade(const Upgrade&) = delete;
  Upgrade& operator=(const Upgrade&) = delete;

  // Starts the successor, flushes, and makes `loop` hand over. After an error nothing has changed.
  Status Begin(RequestLoop& loop, vfs::Filesystem& filesystem, vfs::Scheduler& scheduler);
  // After the core has stopped. On success it answers the client. If there was no supervisor, the
  // connection then has the supervisor's end of the lifeline.
  Result<pid_t> Complete(const Handover& handover);
  void ReportFailure(const Error& error);

 private:
  using TimePoint = std::chrono::steady_clock::time_point;

  // Whether to go on waiting for `what`.
  Status CheckWanted(std::string_view what) const;
  bool IsMountEnding() const;
  Status StartSuccessor();
  Status Tell(MessageKind kind, ByteView payload, std::vector<int> descriptors);
  Result<Message> Expect(MessageKind kind, std::chrono::milliseconds timeout);
  Status Quiesce(RequestLoop& loop, vfs::Filesystem& filesystem, vfs::Scheduler& scheduler);
  void KillSuccessor();

  Connection& connection_;
  const Descriptor client_;
  const Descriptor reservation_;  // of an embedded store
  const TimePoint deadline_;
  const std::chrono::milliseconds takeover_max_;
  Channel channel_;
  Channel new_lifeline_;
  pid_t successor_ = 0;  // 0: none that may be killed
  TimePoint paused_at_;
};

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_HANDOVER_UPGRADE_H_
