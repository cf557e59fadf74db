// SPDX-License-Identifier: Apache-2.0
//
// HardLinks makes an import reproduce the hard links of its source. The first name of a file is
// imported as the file, and the others as links to it.
//
// Names that are linked in the volume may have become separate files in the source. So each linked
// inode of the volume is given to the first source file that has one of its names.
//
// It remembers a file only until all its names have been seen.
#ifndef METARING_FUSEFS_PATH_HARD_LINKS_H_
#define METARING_FUSEFS_PATH_HARD_LINKS_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "fusefs/path/import_sender.h"

namespace metaring::fusefs {

// One caller.
class HardLinks {
 public:
  // Sets `link_to` unless this is the file's first name.
  void Note(LocalEntry& local);
  // Call it before sending a batch that has no directories. Entries whose inode belongs to another
  // file get nlink 1, which makes the volume give them a new inode.
  Status Separate(ImportSender& sender, ImportBatch& batch);

 private:
  struct FirstName {
    std::string path;
    uint32_t names_left = 0;
    // These show when a new file has taken the inode number of a deleted one.
    uint32_t mode = 0;
    int64_t size = 0;
    Time mtime = {};
  };
  struct Claim {
    std::optional<LocalId> owner;
    uint32_t names_left = 0;  // in the volume
  };

  bool MayKeep(const Inode& stored, const ImportEntry& entry, LocalId id);

  std::map<LocalId, FirstName> first_names_;
  std::map<Ino, Claim> claims_;
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_PATH_HARD_LINKS_H_
