// SPDX-License-Identifier: Apache-2.0
//
// The rules for new objects that Make shares with Import.
#ifndef METARING_FUSEFS_OPS_MAKE_H_
#define METARING_FUSEFS_OPS_MAKE_H_

#include <cstdint>
#include <string_view>

#include "fusefs/ops/stored.h"

namespace metaring::fusefs {

// Checks the type and permission bits, and the target of a symbolic link.
Status CheckMode(uint32_t mode, std::string_view symlink_target);
// The inode number of a new directory, which decides its slot.
Result<Ino> NumberDirectory(const Context& ctx, Ino parent);
DirectoryHeader NewHeader(const Inode& inode, const Place& place);

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_OPS_MAKE_H_
