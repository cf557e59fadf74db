// SPDX-License-Identifier: Apache-2.0
//
// A listing for callers that must not take a part of a directory for the whole.
#ifndef METARING_FUSEFS_OPS_READ_DIR_H_
#define METARING_FUSEFS_OPS_READ_DIR_H_

#include "fusefs/ops/ops.h"

namespace metaring::fusefs {

// As ReadDir, but a damaged entry is kCorrupt instead of being skipped.
Result<ReadDirReply> ReadDirStrictly(const Context& ctx, const ReadDirRequest& request);

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_OPS_READ_DIR_H_
