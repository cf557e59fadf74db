// SPDX-License-Identifier: Apache-2.0
//
// RequestLoop: reads the kernel's requests and runs each on a fiber.
//
// A worker thread reads a request from its own descriptor of the connection (FUSE_DEV_IOC_CLONE)
// and gives it to a fiber; when that waits, for a log write say, the worker reads the next one, and
// the request is answered by whichever thread wakes it. Its buffer belongs to the request until
// then, and its answer must go to the descriptor that it came from, so both are in the task of the
// fiber. libfuse's own loop has neither: its threads answer what they read before they read again.
//
// FUSE_INTERRUPT does not reach libfuse: InterruptWatch (interrupts.h) decides whether the request
// that it names is cancelled.
#ifndef METARING_FUSEFS_MOUNT_KERNEL_REQUEST_LOOP_H_
#define METARING_FUSEFS_MOUNT_KERNEL_REQUEST_LOOP_H_

#include <sys/types.h>
#include <sys/uio.h>

#include <array>
#include <atomic>
#include <chrono>
#include <csignal>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <thread>
#include <vector>

#include "fusefs/mount/kernel/fuse_api.h"
#include "fusefs/mount/kernel/interrupts.h"
#include "fusefs/mount/kernel/kernel_io.h"
#include "fusefs/mount/kernel/request_gate.h"
#include "kvnode/base/bytes.h"
#include "kvnode/base/mutex.h"
#include "kvnode/base/result.h"
#include "kvnode/fiber/fiber.h"

namespace metaring::fusefs::mount {

// Requests that have begun and are not answered; over it nothing is read.
inline constexpr size_t kRequestsMax = 1024;
inline constexpr unsigned kWriteBytesMax = 1 << 20;  // of one write request
// What Interrupt sends. Its handler does nothing (BlockEndingSignals installs it).
inline constexpr int kWakeSignal = SIGUSR1;

class Request;

struct ServeOptions {
  uint32_t threads = 4;
  InterruptRules interrupts;
  // How long a request may wait for a cluster, all its calls together.
  std::chrono::nanoseconds operation_max = std::chrono::nanoseconds::max();
  // Called once, by a worker, as soon as one has seen that the session ends: what was read is
  // waited for.
  std::function<void()> ending = [] {};
  // Requests that still run this long after that are cancelled. One can wait for a notification,
  // and that for a request which nobody reads any more.
  std::chrono::nanoseconds drain_max = std::chrono::minutes(1);
  // Asked before a request runs. True: it fails with ESTALE.
  std::function<bool(const RequestExtras&)> refuses = [](const RequestExtras&) { return false; };
  // Called before each reply, with the request's bytes and the errno.
  std::function<void(const RequestExtras&, ByteView, int)> replying = [](const RequestExtras&,
                                                                         ByteView, int) {};
};

// For a request that may wait without limit: its operation_max begins anew. False once its caller
// has got a signal, or the request is handed over.
bool ProlongCurrentRequest();

// One caller, except for gate, IsQuiet, Interrupt and CancelAll.
class RequestLoop : private InterruptWatch::Requests {
 public:
  // Both outlive it.
  RequestLoop(fuse_session* session, KernelIo& kernel_io, ServeOptions options);
  ~RequestLoop() override;
  RequestLoop(const RequestLoop&) = delete;
  RequestLoop& operator=(const RequestLoop&) = delete;

  // Serves until the filesystem is unmounted, or the session was told to exit and Interrupt called,
  // and every request that was read is answered or handed over. It first runs `init`, because
  // libfuse cannot start without that request. The kernel ignores all replies to it but the first.
  Status Serve(ByteView init, const UnansweredRequests& inherited);
  RequestGate& gate() { return gate_; }
  bool IsQuiet() const { return gate_.IsQuiet(options_.threads); }
  // After Serve.
  UnansweredRequests TakeUnanswered();
  // Makes workers that wait, for the kernel or for one of kRequestsMax requests to be answered,
  // look whether the session ends. Thread-safe; repeated until Serve has returned, since a worker
  // may be about to wait.
  void Interrupt();
  // From now on no request waits: each ends as if its caller had been killed. Thread-safe.
  void CancelAll();

  // Writes an answer to where its request came from, a notification to `session_device`.
  static ssize_t Write(int session_device, iovec* parts, int count);

 private:
  static constexpr size_t kEarlyMax = 64;
  friend class Request;
  class Worker;

  int OpenDevice() const;
  void Replay(int device, ByteView bytes, bool is_interrupted);
  void KeepUnanswered(int device, UnansweredRequests::Request request);
  void AwaitWorkers();
  void NoteEnding();
  // Null: the session ends, and kRequestsMax requests are still unanswered.
  Request* TakeRequest();
  void GiveBack(Request* request);
  // What the kernel says of another request, which may not have been seen yet, or be answered.
  void NoteInterrupt(uint64_t unique);
  bool TakeEarlyInterrupt(uint64_t unique);
  std::vector<WaitingRequest> Watched() override;
  void Cancel(uint64_t unique) override;

  fuse_session* const session_;
  KernelIo& kernel_io_;
  const ServeOptions options_;
  fiber::Pool pool_;
  RequestGate gate_;
  std::atomic<int> error_number_{0};  // of the first worker that failed
  std::atomic<bool> cancels_all_{false};

  Mutex mutex_;
  metaring::CondVar fewer_;
  std::vector<std::unique_ptr<Worker>> workers_ GUARDED_BY(mutex_);
  std::vector<std::unique_ptr<Request>> requests_ GUARDED_BY(mutex_);
  std::vector<Request*> idle_ GUARDED_BY(mutex_);
  std::map<int, std::vector<UnansweredRequests::Request>> unanswered_
      GUARDED_BY(mutex_);  // by device
  size_t taken_ GUARDED_BY(mutex_) = 0;
  bool draining_ GUARDED_BY(mutex_) = false;  // from when the first worker has seen the end
  std::chrono::steady_clock::time_point draining_since_ GUARDED_BY(mutex_);
  // Interrupts that came before their requests; the oldest gives way. 0: none.
  std::array<uint64_t, kEarlyMax> early_ GUARDED_BY(mutex_){};
  size_t next_early_ GUARDED_BY(mutex_) = 0;
  std::atomic<size_t> early_count_{0};  // in early_

  InterruptWatch watch_;  // the last: it asks for requests
};

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_KERNEL_REQUEST_LOOP_H_
