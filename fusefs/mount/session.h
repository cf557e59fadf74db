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

#include "fusefs/mount/filesystem/filesystem.h"
#include "fusefs/mount/kernel/fuse_api.h"
#include "fusefs/mount/kernel/notifier.h"
#include "fusefs/mount/kernel/request_loop.h"
#include "fusefs/mount/options.h"

namespace metaring::fusefs::mount {

// Blocks the signals that end a mount, in this thread and those it starts. Call before threads
// start.
void BlockEndingSignals();

// One caller.
class Session final : public Notifier {
 public:
  // Mounts `filesystem` on the absolute path `mountpoint`. libfuse's own message goes to the log.
  static Result<std::unique_ptr<Session>> Mount(Filesystem& filesystem, const MountOptions& options,
                                                const std::string& fsname,
                                                const std::string& mountpoint);
  // Unmounts, if the mountpoint still leads to this mount.
  ~Session() override;
  Session(const Session&) = delete;
  Session& operator=(const Session&) = delete;

  // Serves requests until the filesystem is unmounted or SIGTERM, SIGINT or SIGHUP arrives.
  // `threads` 0: as many as the machine suggests.
  Status Serve(ServeOptions options);

  // Makes the kernel ask for what is stale of an inode again. Not from a request handler.
  void Invalidate(Ino ino, Stale what);
  bool DropAttributes(Ino ino) override;
  void DropPages(Ino ino) override { Invalidate(ino, Stale::kContent); }
  void RaiseSize(Ino ino, int64_t size) override;
  void ExpireEntry(const Place& name) override;
  // For each thread that sends notifications. Such a thread can be blocked by a request, where no
  // signal ends it. It gives up the workers' descriptors, so that the kernel fails their requests
  // when this process is killed.
  void DetachThread();
  // After Serve: fails the next request, if one arrives within a few milliseconds.
  void RefuseRequest();

 private:
  Session(fuse_session* session, Filesystem& filesystem)
      : session_(session), filesystem_(filesystem) {}

  fuse_session* const session_;
  Filesystem& filesystem_;
  std::string mountpoint_;          // empty: not mounted
  std::optional<uint64_t> device_;  // of this mount
};

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_SESSION_H_
