// SPDX-License-Identifier: Apache-2.0
//
// Standby: stands in for a daemon that cannot open its volume again yet. It tells the admin
// commands why. After a crash it also fails the calls of a soft mount, and ends the process when
// the mount is to end.
#ifndef METARING_FUSEFS_MOUNT_HANDOVER_STANDBY_H_
#define METARING_FUSEFS_MOUNT_HANDOVER_STANDBY_H_

#include <chrono>
#include <optional>
#include <thread>

#include "fusefs/mount/handover/connection.h"
#include "fusefs/mount/handover/waiting_calls.h"
#include "kvnode/base/mutex.h"

namespace metaring::fusefs::mount {

// Thread-safe. `connection` outlives it. It does nothing in the time that a normal restart takes.
class Standby {
 public:
  enum class After { kCrash, kFailedUpgrade };

  // Once the volume has failed to open, calls wait for at most `patience`, if there is one.
  Standby(const Connection& connection, After after,
          std::optional<std::chrono::milliseconds> patience = std::nullopt);
  ~Standby() { Stop(); }
  Standby(const Standby&) = delete;
  Standby& operator=(const Standby&) = delete;

  void NoteFailure(const Error& error);
  // One caller. Returns the requests that it has left for the daemon.
  UnansweredRequests Stop();

 private:
  void Run();
  bool HasFailed();
  void Refuse(const Descriptor& client);

  const Connection& connection_;
  const After after_;
  const std::optional<std::chrono::milliseconds> patience_;
  WaitingCalls calls_;     // the thread's, until Stop
  const Descriptor stop_;  // an eventfd
  Mutex mutex_;
  std::string last_failure_ GUARDED_BY(mutex_);
  std::thread thread_;
};

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_HANDOVER_STANDBY_H_
