// SPDX-License-Identifier: Apache-2.0
//
// Turns the steps that a write-back buffer has lost into files: their names, attributes and data.
#ifndef METARING_FUSEFS_VFS_STATE_LOST_FILES_H_
#define METARING_FUSEFS_VFS_STATE_LOST_FILES_H_

#include <map>
#include <span>
#include <unordered_set>
#include <vector>

#include "fusefs/vfs/base/rescue.h"
#include "fusefs/writeback/step.h"

namespace metaring::fusefs::vfs {

struct LostFiles {
  struct File {
    Place place = {};               // own(): unknown
    RescuedFile content = {};       // without a path
    std::vector<Place> links = {};  // its new names besides `place`
  };

  std::map<Ino, File> changed = {};         // as the last step has left them
  std::map<Ino, Place> stored_places = {};  // of the inodes whose names the steps replace
  std::vector<File> removed = {};           // names that existed before the steps, and still do
  // All inodes and names whose records the steps would have written, also in the background.
  std::unordered_set<Ino> inodes = {};
  std::vector<Place> names = {};
  std::unordered_set<Ino> requested = {};  // the inodes among them that programs have changed
  std::unordered_set<Ino> counted = {};    // directories whose usage counters they would have moved
};

LostFiles LostFilesOf(std::span<const writeback::Step> steps, uint32_t block_bytes);

}  // namespace metaring::fusefs::vfs

#endif  // METARING_FUSEFS_VFS_STATE_LOST_FILES_H_
