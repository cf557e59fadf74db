// SPDX-License-Identifier: Apache-2.0
//
// Session: one libfuse session, from mount to unmount.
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
#include "fusefs/mount/options.h"

namespace metaring::fusefs::mount {

// Blocks the signals that end a mount, in this thread and those it starts. Call before threads
// start.
void BlockEndingSignals();

// One caller.
class Session {
 public:
  // Mounts the filesystem on the absolute path `mountpoint`. libfuse's own message goes to the log.
  static Result<std::unique_ptr<Session>> Mount(Served& served, const MountOptions& options,
                                                const std::string& fsname,
                                                const std::string& mountpoint);
  // Unmounts, if the mountpoint still leads to this mount.
  ~Session();
  Session(const Session&) = delete;
  Session& operator=(const Session&) = delete;

  // Serves requests until the filesystem is unmounted or SIGTERM, SIGINT or SIGHUP arrives.
  // `threads` 0: as many as the machine suggests. After a signal, another thread calls `signalled`
  // while requests are still served.
  Status Serve(ServeOptions options, const std::function<void(RequestLoop&)>& signalled);

  uint64_t device() const { return device_.value_or(0); }
  // True once no further request can come, also if Serve has not noticed that yet. Thread-safe.
  bool IsUnmounted() const;
  // After Serve: fails the next request, if one arrives within a few milliseconds.
  void RefuseRequest();

 private:
  Session(fuse_session* session, KernelIo& kernel_io) : session_(session), kernel_io_(kernel_io) {}

  fuse_session* const session_;
  KernelIo& kernel_io_;
  std::string mountpoint_;          // empty: not mounted
  std::optional<uint64_t> device_;  // of this mount
};

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_SESSION_H_
