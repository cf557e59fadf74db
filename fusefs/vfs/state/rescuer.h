// SPDX-License-Identifier: Apache-2.0
//
// Rescuer: gives lost changes their paths, saves them, logs where they are, and counts them.
#ifndef METARING_FUSEFS_VFS_STATE_RESCUER_H_
#define METARING_FUSEFS_VFS_STATE_RESCUER_H_

#include <atomic>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "fusefs/cache/file_store.h"
#include "fusefs/cache/inode_table.h"
#include "fusefs/vfs/base/rescue.h"
#include "fusefs/vfs/state/locator.h"
#include "fusefs/vfs/state/lost_files.h"

namespace metaring::fusefs::vfs {

// Thread-safe. All that it refers to outlives it.
class Rescuer {
 public:
  struct Counts {
    uint64_t saved = 0;    // files
    uint64_t unsaved = 0;  // files that the rescue directory did not take
  };

  Rescuer(Rescue& rescue, const InodeTable& inodes, const Locator& locator, uint32_t block_bytes,
          std::function<bool()> uses_locks)
      : rescue_(rescue),
        inodes_(inodes),
        locator_(locator),
        block_bytes_(block_bytes),
        uses_locks_(std::move(uses_locks)) {}

  void Save(LostChanges changes, const Error& why);
  void Save(LostFiles& lost, const Error& why);

  Counts counts() const { return {saved_, unsaved_}; }
  void Restore(Counts counts) {
    saved_ = counts.saved;
    unsaved_ = counts.unsaved;
  }

 private:
  using Places = std::map<Ino, Place>;

  // `places` takes precedence over the inode table.
  std::string PathOf(Ino ino, Place place, const Places& places) const;
  void SaveAll(std::vector<RescuedFile>& files, const Error& why);

  Rescue& rescue_;
  const InodeTable& inodes_;
  const Locator& locator_;
  const uint32_t block_bytes_;
  const std::function<bool()> uses_locks_;
  std::atomic<uint64_t> saved_{0};
  std::atomic<uint64_t> unsaved_{0};
};

}  // namespace metaring::fusefs::vfs

#endif  // METARING_FUSEFS_VFS_STATE_RESCUER_H_
