// SPDX-License-Identifier: Apache-2.0
//
// What a mount must know about SeekContent (ops.h) to report a file's blocks.
#ifndef METARING_FUSEFS_OPS_SEEK_CONTENT_H_
#define METARING_FUSEFS_OPS_SEEK_CONTENT_H_

#include "fusefs/ops/ops.h"

namespace metaring::fusefs {

// Whether the file is sparse, but stale reads may find no hole in it unless its leader answers.
// Makes at most two requests, and none for other files or read modes.
bool MayHideHoles(const Context& ctx, const Inode& inode);

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_OPS_SEEK_CONTENT_H_
