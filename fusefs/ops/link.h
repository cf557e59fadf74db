// SPDX-License-Identifier: Apache-2.0
//
// The rules for hard links that Link shares with Import.
#ifndef METARING_FUSEFS_OPS_LINK_H_
#define METARING_FUSEFS_OPS_LINK_H_

#include "fusefs/ops/stored.h"

namespace metaring::fusefs {

// kNotPermitted for a directory, kTooManyLinks.
Status CheckLinkable(const Stored& target);
// Moves the record and what lies beside it to a place of its own, with one more link. The caller
// adds the new entry.
Result<Node> MoveToOwnPlace(const Context& ctx, Batch& batch, const Stored& target, Time now);

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_OPS_LINK_H_
