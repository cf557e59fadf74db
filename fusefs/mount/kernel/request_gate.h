// SPDX-License-Identifier: Apache-2.0
//
// RequestGate: pauses a request loop for an upgrade.
//
// While it is closed, workers stop before they read, and new requests wait in the kernel. A request
// that waits for a file lock may never end, so it stops here too and is handed over.
#ifndef METARING_FUSEFS_MOUNT_KERNEL_REQUEST_GATE_H_
#define METARING_FUSEFS_MOUNT_KERNEL_REQUEST_GATE_H_

#include <atomic>
#include <vector>

#include "kvnode/base/bytes.h"
#include "kvnode/base/descriptor.h"
#include "kvnode/base/mutex.h"
#include "kvnode/fiber/fiber.h"

namespace metaring::fusefs::mount {

// The kernel takes a reply only on the descriptor that the request was read from.
struct UnansweredRequests {
  struct Request {
    Bytes bytes;
    uint32_t device = 0;  // an index into `devices`
    bool is_interrupted = false;
  };
  std::vector<Request> requests;
  std::vector<Descriptor> devices;
};

// Thread-safe.
class RequestGate {
 public:
  enum class State : uint8_t { kOpen, kClosed, kHandedOver };

  void Set(State state);
  State state() const { return state_; }
  // Lets one worker read one request.
  void AdmitOne();
  // All of so many workers have stopped, and so has every request.
  bool IsQuiet(size_t workers) const;

  // For a worker. False: it must end.
  bool AwaitTurn();
  void NoteBegin() { ++running_; }
  void NoteEnd() { --running_; }
  // For a request that waits for a lock. Returns kClosed only if the request was cancelled.
  State Park();

 private:
  std::atomic<State> state_{State::kOpen};  // changes under mutex_
  std::atomic<size_t> running_{0};
  mutable Mutex mutex_;
  CondVar workers_may_go_;
  fiber::CondVar requests_may_go_;
  bool admits_one_ GUARDED_BY(mutex_) = false;
  size_t stopped_ GUARDED_BY(mutex_) = 0;
  size_t parked_ GUARDED_BY(mutex_) = 0;
};

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_KERNEL_REQUEST_GATE_H_
