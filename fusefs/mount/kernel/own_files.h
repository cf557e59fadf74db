// SPDX-License-Identifier: Apache-2.0
//
// OwnFiles: opens a file of this daemon's own mount with O_PATH, without help from a process that
// has it open. The kernel sends requests for that, so no thread that serves requests may call it.
//
// It uses open_by_handle_at(2). A lookup by path can deadlock: it takes the directory's lock
// (lookup_slow in fs/namei.c), and rename(2) holds that lock while it waits for the file's, which
// lseek(2) holds until the daemon replies.
#ifndef METARING_FUSEFS_MOUNT_KERNEL_OWN_FILES_H_
#define METARING_FUSEFS_MOUNT_KERNEL_OWN_FILES_H_

#include <cstdint>
#include <functional>
#include <string>
#include <utility>

namespace metaring::fusefs::mount {

// Immutable.
class OwnFiles {
 public:
  OwnFiles() = default;
  // `device` as DeviceOf returns it.
  OwnFiles(std::string mountpoint, uint64_t device)
      : mountpoint_(std::move(mountpoint)), device_(device) {}

  uint64_t device() const { return device_; }

  // Calls `use` with a descriptor of the file. Does nothing without CAP_DAC_READ_SEARCH, or if the
  // mountpoint no longer leads to this mount.
  void With(uint64_t node_id, const std::function<void(int)>& use) const;

 private:
  std::string mountpoint_;
  uint64_t device_ = 0;
};

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_KERNEL_OWN_FILES_H_
