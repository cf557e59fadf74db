// SPDX-License-Identifier: Apache-2.0
//
// DiffTrees lists what has changed between two snapshots of a volume. It compares each directory
// with the one of the same inode number, so a renamed directory is one change. It reads the entries
// of both trees, and keeps the directories and the changes in memory.
#ifndef METARING_FUSEFS_PATH_TREE_DIFF_H_
#define METARING_FUSEFS_PATH_TREE_DIFF_H_

#include <cstdint>
#include <string>
#include <vector>

#include "fusefs/ops/ops.h"

namespace metaring::fusefs {

struct TreeChange {
  // A path can have several: a replaced file is removed and created, and a renamed one can change.
  enum class Kind : uint8_t { kRemoved, kCreated, kRenamed, kChanged };
  Kind kind = Kind::kChanged;
  uint32_t type = 0;          // S_IFMT bits
  std::string path;           // in the new tree; for kRemoved, in the old one
  std::string old_path = {};  // for kRenamed
};

// By path, then kind.
Result<std::vector<TreeChange>> DiffTrees(const Context& from, const Context& to);

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_PATH_TREE_DIFF_H_
