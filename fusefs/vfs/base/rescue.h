// SPDX-License-Identifier: Apache-2.0
//
// Rescue: where a mount saves acknowledged changes that it cannot store. The daemon keeps them in a
// directory (fusefs/rescue).
#ifndef METARING_FUSEFS_VFS_BASE_RESCUE_H_
#define METARING_FUSEFS_VFS_BASE_RESCUE_H_

#include <span>
#include <string>
#include <vector>

#include "fusefs/meta/inode.h"
#include "kvnode/base/result.h"

namespace metaring::fusefs::vfs {

struct ByteSpan {
  int64_t begin = 0;
  int64_t end = 0;
};

// What a recovery needs to know besides the changes.
struct RescueNotes {
  std::string old_path = {};  // where the stored file is, if a rename of it was lost
  // The changes build on this many bytes of the stored file. A lost truncation removed the rest.
  int64_t base_bytes = kFileBytesMax;
  // The mount used locks. A file such as a database's journal must not appear without them.
  bool was_under_locks = false;
  std::vector<std::string> links = {};  // the paths of further hard links that were lost
  std::vector<ByteSpan> zeroed = {};    // stored bytes that were punched out, zeroed or cut off
  // Refused pages of a mapping. Their path and attributes lack the changes that were lost before.
  bool is_pages_only = false;
};

struct RescuedFile {
  struct Range {
    int64_t offset = 0;
    Bytes data;
  };

  std::string path;                // below the mount's root, without a leading slash
  Inode inode;                     // as the changes would have left it
  std::vector<Range> ranges = {};  // ascending
  Bytes appended = {};             // belongs at the end of the file, after the ranges
  bool is_removal = false;         // the change that is lost removed this path
  RescueNotes notes = {};
};

// Thread-safe.
class Rescue {
 public:
  virtual ~Rescue() = default;
  // Returns where the files are, once they are durable. It may block its thread.
  virtual Result<std::string> Save(std::span<const RescuedFile> files,
                                   const std::string& reason) = 0;
};

}  // namespace metaring::fusefs::vfs

#endif  // METARING_FUSEFS_VFS_BASE_RESCUE_H_
