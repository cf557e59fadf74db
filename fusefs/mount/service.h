// SPDX-License-Identifier: Apache-2.0
//
// Service: one daemon's time on a mount. It puts the core together with the kernel's side, serves
// requests, and then stores what is left or hands over.
#ifndef METARING_FUSEFS_MOUNT_SERVICE_H_
#define METARING_FUSEFS_MOUNT_SERVICE_H_

#include "fusefs/mount/backend.h"
#include "fusefs/mount/control_socket.h"
#include "fusefs/mount/handover/crash_guard.h"
#include "fusefs/mount/handover/upgrade.h"
#include "fusefs/mount/kernel/thread_scheduler.h"
#include "fusefs/mount/mount_metrics.h"
#include "fusefs/mount/session.h"
#include "fusefs/rescue/daemon_lock.h"
#include "fusefs/rescue/rescue_directory.h"

namespace metaring::fusefs::mount {

// An upgrade that waits for Upgrade::Complete.
struct Departure {
  std::unique_ptr<Upgrade> upgrade;
  Handover handover;
};

// One caller. `connection` and `clock` outlive it.
class Service {
 public:
  Service(MountPlan plan, Backend backend, Connection& connection, const Clock& clock);

  // Call one of these three. The first also mounts, and completes the connection.
  Status OpenNew();
  Status OpenAfter(Handover handover);
  Status OpenAfterCrash(int64_t crashed_ns);
  // After OpenAfterCrash: requests that were read meanwhile.
  void Inherit(UnansweredRequests requests) { unanswered_ = std::move(requests); }

  // `started` is called just before the first request. Nothing: the mount has ended.
  Result<std::optional<Departure>> Run(const std::function<void()>& started);
  bool is_embedded() const { return plan_.source.embedded(); }

 private:
  // What is known of the mount's end while its last requests run.
  struct End {
    std::once_flag has_begun;
    vfs::Rescuer::Counts told;  // the losses that were reported before
    bool is_by_signal = false;
    Status collected;  // of the pages of mappings
  };

  Status MakeCore();
  Status Attach(const std::vector<uint64_t>& dead_nodes);
  std::string DescribeStatus() const;
  Status ServeRequests(ControlServer& control, AdminServer& admin, Tracer& tracer);
  void NoteEnd(bool is_by_signal);
  void NoteNodes();
  void UpgradeIfAsked(AdminServer& admin, RequestLoop& loop);
  Status StoreAndLeave(ControlServer& control);

  const MountPlan plan_;
  Connection& connection_;
  const Clock& clock_;
  Backend backend_;  // the core takes its leases
  FuseKernel kernel_;
  ThreadScheduler scheduler_;
  rescue::RescueDirectory rescue_;
  rescue::DaemonLock daemon_lock_;
  std::unique_ptr<CrashJournal> journal_;  // only with -o restart, as guard_
  std::unique_ptr<vfs::Filesystem> filesystem_;
  std::unique_ptr<CrashGuard> guard_;
  std::unique_ptr<MountMetrics> metrics_;
  std::unique_ptr<Served> served_;
  std::unique_ptr<Session> session_;
  UnansweredRequests unanswered_;
  bool follows_crash_ = false;  // directly
  End end_;
  std::unique_ptr<Upgrade> upgrade_;
};

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_SERVICE_H_
