// SPDX-License-Identifier: Apache-2.0
//
// The options of a mount, as far as they concern its core.
#ifndef METARING_FUSEFS_VFS_BASE_OPTIONS_H_
#define METARING_FUSEFS_VFS_BASE_OPTIONS_H_

#include <chrono>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "fusefs/session/volume_session.h"
#include "fusefs/writeback/buffer.h"

namespace metaring::fusefs::vfs {

// Who keeps the flock and fcntl locks of regular files.
enum class LockKeeper {
  kKernel,
  // They hold within the mount, as the kernel's do. This is for a mount that survives crashes: the
  // kernel would go on granting locks on a dead inode, and those exclude nobody.
  kDaemon,
  kCluster,  // they hold across mounts
  kNobody,   // they fail
};

struct Options {
  double attr_timeout_seconds = 0;
  double entry_timeout_seconds = 0;
  double negative_timeout_seconds = 0;
  bool atime = true;            // relatime; otherwise access times are never updated
  bool strict_atime = false;    // every access updates them
  bool directory_atime = true;  // listing a directory is an access
  bool sync = false;            // every write is stored before it is acknowledged
  bool read_only = false;
  bool is_snapshot = false;
  bool follows_crash = false;  // the kernel has inodes and pages that a crashed daemon gave it
  bool reads_stale = false;    // it must start even if the cluster cannot commit
  bool shared = false;         // a cluster volume, which other clients may use at the same time
  LockKeeper lock_keeper = LockKeeper::kKernel;
  // How long a request waits for another one before it fails with ETIMEDOUT.
  std::chrono::nanoseconds wait_max = std::chrono::seconds(30);
  std::string subdirectory = {};  // the mount's root; empty: the volume's
  std::optional<writeback::BufferOptions> writeback = std::nullopt;
  SessionOptions session = {};  // of its callbacks, only `renewed` is used
  // Called after the removal of a directory, before the kernel gets the reply.
  std::function<void(Ino)> directory_removed = {};
  // Likewise for any inode that has lost a name, by a removal or a rename.
  std::function<void(Ino)> name_removed = {};
  int64_t page_bytes = 4096;  // of the kernel
  uint64_t seed = 0;          // random: the ids of the mount's requests are drawn from it
};

// The mount should see what other clients change, but no recall tells it when.
inline bool MustPollNames(const Options& options, bool has_leases) {
  return options.shared && !has_leases && !options.is_snapshot && !options.reads_stale;
}

}  // namespace metaring::fusefs::vfs

#endif  // METARING_FUSEFS_VFS_BASE_OPTIONS_H_
