// SPDX-License-Identifier: Apache-2.0
//
// Frontier: the directories that a walk has found and not finished. It is the whole state of the
// walk, and its encoding is the cursor that the client holds between pages.
//
// A directory is finished when it is listed and all its subdirectories are finished. Parents come
// before their children, so taking work from the end makes the walk depth-first.
//
//   cursor    = format(u8: 1) tag(u64 BE) began(u64 BE) directory+
//   directory = ino up name state(u8) bytes [after_hash after_name]
//
// Numbers are varints and names have a length prefix. `up` is the distance to the parent in the
// list. The first directory has the distance 0 and an empty name. Only an open directory has a
// position. A new root with the inode number 1 is 01 00 00 00 00.
#ifndef METARING_FUSEFS_SEARCH_FRONTIER_H_
#define METARING_FUSEFS_SEARCH_FRONTIER_H_

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "fusefs/search/scan.h"

namespace metaring::fusefs::search {

// Beyond this, a walk adds only one chain of directories, each below the one before.
inline constexpr size_t kFrontierWidthMax = 4096;
inline constexpr size_t kRelativePathBytesMax = 64 << 10;

// One caller.
class Frontier {
 public:
  enum class State : uint8_t { kNew, kOpen, kListed };
  struct Directory {
    Ino ino;
    size_t parent = 0;  // index; the root is its own parent
    std::string name = {};
    State state = State::kNew;
    Position after = {};  // kOpen: the last entry that has been handled
    int64_t bytes = 0;    // du: the sum so far, with that of its finished subdirectories
    uint32_t depth = 0;
    size_t path_bytes = 0;  // from the root
  };

  // `tag` identifies the volume and the kind of walk.
  Frontier(uint64_t tag, int64_t began_nanos, Ino root);
  // kInvalidArgument if it is not a cursor with this tag.
  static Result<Frontier> Decode(uint64_t tag, ByteView cursor);
  // Empty once the root is finished.
  Bytes Encode() const;

  int64_t began_nanos() const { return began_nanos_; }
  size_t size() const { return directories_.size(); }
  // Add and RemoveFinished invalidate references. RemoveFinished also invalidates indexes.
  Directory& at(size_t index) { return directories_[index]; }
  // `root` is the path of the first directory.
  std::string PathOf(size_t index, std::string_view root) const;

  // kNameTooLong beyond kRelativePathBytesMax.
  Status Add(size_t parent, Ino ino, std::string name);
  // The indexes of at most `count` directories that are not listed yet, the newest first.
  std::vector<size_t> Unlisted(size_t count) const;
  // Offers each finished directory to `take`, children first, and removes those that it accepts.
  void RemoveFinished(const std::function<bool(size_t index)>& take);

 private:
  uint64_t tag_;
  int64_t began_nanos_;
  std::vector<Directory> directories_;
};

// Appends a slash, unless `path` ends with one, and the name.
void AppendName(std::string& path, std::string_view name);

}  // namespace metaring::fusefs::search

#endif  // METARING_FUSEFS_SEARCH_FRONTIER_H_
