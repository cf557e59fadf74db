// SPDX-License-Identifier: Apache-2.0
//
// Reads and compares objects of two states of one volume, such as two snapshots. Inode numbers are
// never reused, so they tell which objects are the same.
#ifndef METARING_FUSEFS_PATH_FILE_COMPARE_H_
#define METARING_FUSEFS_PATH_FILE_COMPARE_H_

#include <cstddef>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "fusefs/ops/ops.h"

namespace metaring::fusefs {

// Lists a directory of a snapshot by cookie and name, with attributes. A missing directory is
// empty, and a damaged entry is kCorrupt. One caller; `ctx` outlives it.
class EntryReader {
 public:
  EntryReader(const Context& ctx, Ino directory) : ctx_(ctx), directory_(directory) {}

  // Null at the end. Valid until the next call.
  Result<const DirectoryEntry*> Next();

 private:
  const Context& ctx_;
  const Ino directory_;
  ReadDirReply page_;
  size_t next_ = 0;
};

using XattrList = std::vector<std::pair<std::string, Bytes>>;
// By name.
Result<XattrList> ReadXattrs(const Context& ctx, const Node& node);

// Whether the objects differ in type, content, mtime, mode, owner or xattrs. The entries
// and the mtime of a directory do not count.
Result<bool> HasChanged(const Context& from, const Node& before, const Context& to,
                        const Node& after);

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_PATH_FILE_COMPARE_H_
