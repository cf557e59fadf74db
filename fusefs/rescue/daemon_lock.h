// SPDX-License-Identifier: Apache-2.0
//
// DaemonLock: lets a mount prove that earlier mounts of its volume on this machine are dead.
//
// Each daemon holds a flock on a file of its own in the rescue directory, and deletes the file when
// it exits. The kernel releases the lock of a process that dies, but not of one that is paused. So
// an unlocked file is that of a dead daemon, also after a reboot and across PID namespaces.
//
// That holds only for the original file on a local filesystem. So the file, which is empty, is
// named `.mount-HASH-INODE-ID`: a hash of the volume's id and the host name, its own inode number,
// and the daemon's id, all hexadecimal.
#ifndef METARING_FUSEFS_RESCUE_DAEMON_LOCK_H_
#define METARING_FUSEFS_RESCUE_DAEMON_LOCK_H_

#include <cstdint>
#include <filesystem>
#include <functional>
#include <set>
#include <string>
#include <string_view>

#include "kvnode/base/descriptor.h"
#include "kvnode/base/result.h"

namespace metaring::fusefs::rescue {

inline constexpr std::string_view kDaemonLockPrefix = ".mount-";

// One caller.
class DaemonLock {
 public:
  DaemonLock(std::filesystem::path directory, std::string_view volume_id, std::string_view host);
  ~DaemonLock();
  DaemonLock(const DaemonLock&) = delete;
  DaemonLock& operator=(const DaemonLock&) = delete;

  // Creates the directory if needed. `daemon` is random and not 0. Does nothing on a filesystem
  // whose locks can end while their holder lives, such as NFS and FUSE.
  Status Acquire(uint64_t daemon);
  // Calls `release` with the ids of the dead daemons, and returns its result: the ids that are
  // still needed. Deletes the files of the others.
  using Ids = std::set<uint64_t>;
  Result<Ids> ReleaseDead(const std::function<Result<Ids>(const Ids&)>& release) const;
  // Leaves the file behind, as a crash does, because the daemon could not end its session.
  void Abandon() { path_.clear(); }

 private:
  // The name of an open file, up to the daemon's id.
  std::string PrefixOf(const Descriptor& file) const;

  const std::filesystem::path directory_;
  const std::string prefix_;
  std::filesystem::path path_;  // empty: no file to delete
  Descriptor file_;
};

}  // namespace metaring::fusefs::rescue

#endif  // METARING_FUSEFS_RESCUE_DAEMON_LOCK_H_
