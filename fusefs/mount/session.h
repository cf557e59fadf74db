// SPDX-License-Identifier: Apache-2.0
//
// Session: one libfuse session, on a mount that exists already (kernel_mount.h).
#ifndef METARING_FUSEFS_MOUNT_SESSION_H_
#define METARING_FUSEFS_MOUNT_SESSION_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "fusefs/mount/handlers/handlers.h"
#include "fusefs/mount/kernel/fuse_api.h"
#include "fusefs/mount/kernel/request_loop.h"
#include "fusefs/mount/setup/options.h"

namespace metaring::fusefs::mount {

using LibfuseSession = std::unique_ptr<fuse_session, decltype(&fuse_session_destroy)>;
// libfuse's messages go to the log.
Result<LibfuseSession> NewLibfuseSession(const std::string& options, Served* served);

// One caller.
class Session {
 public:
  // One thread calls both, while requests are served.
  struct Events {
    std::function<void(RequestLoop&)> signalled;  // an ending signal has arrived
    std::function<void(RequestLoop&)> idle;       // several times a second; it may hand over
  };

  static Result<std::unique_ptr<Session>> Attach(Served& served, const Descriptor& fuse);

  // Serves requests until an unmount, an ending signal or a handover. `unanswered` has those of the
  // previous daemon, and afterwards those for the next. `threads` 0: as the machine suggests.
  Status Serve(ServeOptions options, const Events& events, ByteView init,
               UnansweredRequests& unanswered);
  // True once no further request can come, also if Serve has not noticed that yet. Thread-safe.
  bool IsUnmounted() const;
  // After Serve: fails the next request, if one arrives within a few milliseconds.
  void RefuseRequest();

 private:
  Session(LibfuseSession session, KernelIo& kernel_io)
      : session_(std::move(session)), kernel_io_(kernel_io) {}

  const LibfuseSession session_;
  KernelIo& kernel_io_;
};

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_SESSION_H_
