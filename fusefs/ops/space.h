// SPDX-License-Identifier: Apache-2.0
//
// The volume's quota, as operations check it. meta/quota.h explains how mounts share it.
#ifndef METARING_FUSEFS_OPS_SPACE_H_
#define METARING_FUSEFS_OPS_SPACE_H_

#include "fusefs/meta/batch.h"
#include "fusefs/ops/ops.h"

namespace metaring::fusefs {

// Of inodes and bytes; 0: none.
Usage LimitsOf(const Context& ctx);
Usage LimitsOf(const VolumeOptions& options);

// kNoSpace if the quota forbids that growth. Costs one read if there is a quota.
Status CheckSpace(const Context& ctx, Usage change);

// CheckSpace, and counts the change for the inode at `place`. It may add compares to `batch`; if
// one of them fails, the operation starts again.
Status TakeSpace(const Context& ctx, Batch& batch, const Place& place, Usage change);

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_OPS_SPACE_H_
