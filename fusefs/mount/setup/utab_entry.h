// SPDX-License-Identifier: Apache-2.0
//
// The mount's entry in /run/mount/utab. Without one, umount(8) takes the filesystem type from
// statfs, which has no subtype, and so does not run the helper that waits for the flush
// (libmount/src/context_umount.c, lookup_umount_fs_by_statfs). Only root can write that file.
#ifndef METARING_FUSEFS_MOUNT_SETUP_UTAB_ENTRY_H_
#define METARING_FUSEFS_MOUNT_SETUP_UTAB_ENTRY_H_

#include <cstdint>
#include <optional>
#include <string>

namespace metaring::fusefs::mount {

class UtabEntry {
 public:
  UtabEntry() = default;
  UtabEntry(const UtabEntry&) = delete;
  UtabEntry& operator=(const UtabEntry&) = delete;
  // Removes the entry, unless something is mounted there again.
  ~UtabEntry();

  struct Traits {
    bool needs_network = false;  // systemd stops the mount before the network
    bool is_writeback = false;
  };

  // A failure is only logged.
  void Add(const std::string& fsname, const std::string& mountpoint, Traits traits);
  // For an entry that another process has added.
  void Adopt(const std::string& mountpoint);

 private:
  std::string mountpoint_;
};

// Removes the entry of a mount that has been detached.
void RemoveUtabEntry(const std::string& mountpoint);

// Whether a mount is in write-back mode. `device` is that of DeviceAt. Nothing if it has no entry.
std::optional<bool> IsWritebackInUtab(uint64_t device);

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_SETUP_UTAB_ENTRY_H_
