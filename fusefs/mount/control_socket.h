// SPDX-License-Identifier: Apache-2.0
//
// The socket on which an unmount command waits for its mount's changes to be stored.
//
// The kernel neither waits for the daemon at unmount nor sends it syncfs. So the command connects
// first, then unmounts, and then sends one byte. The daemon answers when it has ended, or, if the
// filesystem is still mounted elsewhere or in use, when it has flushed.
//
//   answer = outcome message      outcome = "0" stored | "1" saved | "2" neither
//
// The socket is abstract and named after the mount's device number. Both sides check the other's
// user.
#ifndef METARING_FUSEFS_MOUNT_CONTROL_SOCKET_H_
#define METARING_FUSEFS_MOUNT_CONTROL_SOCKET_H_

#include <chrono>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "fusefs/vfs/base/scheduler.h"
#include "kvnode/base/descriptor.h"
#include "kvnode/base/result.h"

namespace metaring::fusefs::mount {

struct FlushAnswer {
  enum class Outcome : char { kStored = '0', kSaved = '1', kFailed = '2' };
  Outcome outcome = Outcome::kStored;
  std::string message = {};
};

// The daemon's side. One caller.
class ControlServer {
 public:
  struct Mount {
    uint64_t device = 0;
    std::function<bool()> is_unmounted;
    // Runs on a fiber, which is cancelled after `flush_wait_max`.
    std::function<FlushAnswer()> flush;
    std::chrono::nanoseconds flush_wait_max;
  };

  // `scheduler` outlives it. If the socket cannot be had, it logs a warning and does nothing.
  ControlServer(Mount mount, vfs::Scheduler& scheduler);
  ~ControlServer() { Stop(); }
  ControlServer(const ControlServer&) = delete;
  ControlServer& operator=(const ControlServer&) = delete;

  // The mount ends. Frees the socket's name for the next mount, and keeps the clients. Thread-safe.
  void BeginStop() const;
  // The same, and waits for it.
  void Stop();
  // After Stop. The clients return when this process has exited.
  void AnswerAll(const FlushAnswer& answer);

 private:
  static constexpr size_t kClientsMax = 64;

  void Run();
  void AcceptAll();
  // False: the mount ends, and the answer has to wait for that.
  bool Serve(Descriptor& client);
  FlushAnswer Flush();

  const Mount mount_;
  vfs::Scheduler& scheduler_;
  vfs::TaskGroup thread_;
  Descriptor stop_;  // an eventfd
  // The thread's, until Stop.
  Descriptor listener_;
  std::vector<Descriptor> clients_;
};

// The command's side. Nothing if no daemon of that user listens.
std::optional<Descriptor> ConnectToMount(uint64_t device, uid_t owner);
FlushAnswer AwaitFlush(const Descriptor& daemon, std::chrono::milliseconds timeout);

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_CONTROL_SOCKET_H_
