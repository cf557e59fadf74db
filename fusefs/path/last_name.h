// SPDX-License-Identifier: Apache-2.0
//
// What Linux refuses because of the last component of a path: the root, ".", ".." and a final
// slash. The errors are those of fs/namei.c.
#ifndef METARING_FUSEFS_PATH_LAST_NAME_H_
#define METARING_FUSEFS_PATH_LAST_NAME_H_

#include <cstdint>

#include "fusefs/ops/ops.h"
#include "fusefs/path/path_resolver.h"

namespace metaring::fusefs {

enum class Removable { kAny, kFile, kDirectory };

// kExists unless the name is free.
Status CheckIsFree(const Context& ctx, const LastName& last);
// `type` has the S_IFMT bits of what is created. They are 0 for a hard link.
Status CheckNewName(const Context& ctx, const LastName& last, uint32_t type);
// Returns the object that would be removed.
Result<Node> FindRemoved(const Context& ctx, const LastName& last, Removable what);
Status CheckRenamedNames(const Context& ctx, const LastName& from, const LastName& to,
                         bool no_replace);
// For a rename that has failed because of a type. If one name is above the other, Linux reports
// that instead.
Status CheckNeitherIsAbove(const Context& ctx, const LastName& from, const LastName& to);

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_PATH_LAST_NAME_H_
