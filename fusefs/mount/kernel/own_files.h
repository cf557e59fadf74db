// SPDX-License-Identifier: Apache-2.0
//
// OwnFiles: opens a file of this daemon's own mount with O_PATH, without help from a process that
// has it open. The kernel sends requests for that, so no thread that serves requests may call it.
#ifndef METARING_FUSEFS_MOUNT_KERNEL_OWN_FILES_H_
#define METARING_FUSEFS_MOUNT_KERNEL_OWN_FILES_H_

#include <cstdint>
#include <string>
#include <utility>

#include "fusefs/meta/inode.h"
#include "kvnode/base/descriptor.h"

namespace metaring::fusefs::mount {

// Immutable.
class OwnFiles {
 public:
  OwnFiles() = default;
  // `device` as DeviceOf returns it.
  OwnFiles(std::string mountpoint, uint64_t device)
      : mountpoint_(std::move(mountpoint)), device_(device) {}

  uint64_t device() const { return device_; }

  // Tries open_by_handle_at(2), which needs CAP_DAC_READ_SEARCH, and then `path`, which is relative
  // to the mount's root and may be empty or outdated. No descriptor if neither leads to `file`, or
  // if the mountpoint no longer leads to this mount.
  Descriptor Open(Ino file, uint64_t node_id, const std::string& path) const;

 private:
  std::string mountpoint_;
  uint64_t device_ = 0;
};

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_KERNEL_OWN_FILES_H_
