// SPDX-License-Identifier: Apache-2.0
#include "fusefs/ops/ops.h"
#include "fusefs/ops/stored.h"

namespace metaring::fusefs {

Result<Node> Lookup(const Context& ctx, Ino parent, std::string_view name) {
  ASSIGN_OR_RETURN(Stored stored, LoadByName(ctx, parent, name));
  return Node{std::move(stored.inode), std::move(stored.place), stored.version};
}

Result<std::optional<Ino>> Recall(const Context& ctx, Ino parent, std::string_view name) {
  RETURN_IF_ERROR(CheckName(name));
  const auto look = [&](const Context& by) -> Result<std::optional<Ino>> {
    ASSIGN_OR_RETURN(const auto entry, LoadEntry(by, parent, name));
    if (!entry) return std::nullopt;
    return entry->record.ino;
  };
  if (ctx.recent == nullptr) return look(ctx);
  RecentRecords::Guess guess(*ctx.recent);
  return look(ctx.By(guess));
}

}  // namespace metaring::fusefs
