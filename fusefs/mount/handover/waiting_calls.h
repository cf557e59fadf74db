// SPDX-License-Identifier: Apache-2.0
//
// WaitingCalls: fails the requests of a soft mount while no daemon can serve it after a crash.
#ifndef METARING_FUSEFS_MOUNT_HANDOVER_WAITING_CALLS_H_
#define METARING_FUSEFS_MOUNT_HANDOVER_WAITING_CALLS_H_

#include "fusefs/mount/kernel/request_gate.h"

namespace metaring::fusefs::mount {

// One caller.
class WaitingCalls {
 public:
  // `fuse` is the mount's descriptor, and outlives it.
  explicit WaitingCalls(const Descriptor& fuse) : fuse_(fuse) {}

  // Answers those that wait now with EIO.
  void FailAll();
  // The kernel does not repeat a release or a forget, so they are kept for the daemon.
  UnansweredRequests TakeKept();

 private:
  const Descriptor& fuse_;
  Descriptor device_;
  std::vector<UnansweredRequests::Request> kept_;
};

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_HANDOVER_WAITING_CALLS_H_
