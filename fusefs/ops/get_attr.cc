// SPDX-License-Identifier: Apache-2.0
#include "fusefs/meta/keys.h"
#include "fusefs/ops/ops.h"
#include "fusefs/ops/stored.h"

namespace metaring::fusefs {

Result<Node> GetAttr(const Context& ctx, const InodeRef& ref) {
  ASSIGN_OR_RETURN(Stored stored, LoadByRef(ctx, ref));
  return Node{std::move(stored.inode), std::move(stored.place), stored.version};
}

std::optional<RecentDirectory> RecallAttr(const Context& ctx, Ino directory,
                                          int64_t age_max_nanos) {
  if (ctx.recent == nullptr) return std::nullopt;
  const auto seen = ctx.recent->FindDirectory(keys::Header(directory), age_max_nanos);
  if (!seen) return std::nullopt;
  auto stored = DirectoryFrom(directory, seen->items);
  // What is wrong with it is for a read to say.
  if (!stored || !*stored) return std::nullopt;
  return RecentDirectory{std::move((*stored)->inode), ctx.clock.MonotonicNanos() - seen->read_ns};
}

}  // namespace metaring::fusefs
