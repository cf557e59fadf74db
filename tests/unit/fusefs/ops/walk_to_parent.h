// SPDX-License-Identifier: Apache-2.0
//
// For tests that run operations of fusefs/ops on plain paths.
#ifndef METARING_TESTS_UNIT_FUSEFS_OPS_WALK_TO_PARENT_H_
#define METARING_TESTS_UNIT_FUSEFS_OPS_WALK_TO_PARENT_H_

#include <string>
#include <string_view>

#include "fusefs/ops/ops.h"

namespace metaring::fusefs {

struct ParentAndName {
  Ino parent;
  std::string name;
};

// `path` ends in a name.
inline Result<ParentAndName> WalkToParent(const Context& ctx, std::string_view path) {
  const size_t name_begin = path.rfind('/') + 1;
  ASSIGN_OR_RETURN(const Node parent, Walk(ctx, path.substr(0, name_begin), Follow::kAll));
  return ParentAndName{parent.inode.ino, std::string(path.substr(name_begin))};
}

}  // namespace metaring::fusefs

#endif  // METARING_TESTS_UNIT_FUSEFS_OPS_WALK_TO_PARENT_H_
