// SPDX-License-Identifier: Apache-2.0
#include "kvnode/strong/group/restored_tails.h"

namespace metaring::strong {

void RestoredTails::Add(Group& group) {
  const raft::LogView& log = group.core.log();
  for (raft::LogIndex i = log.last_index(); i > group.core.commit_index(); i = raft::Previous(i)) {
    if (group.entries.Find(i)->entry.kind != EntryKind::kCommand) continue;
    last_commands_[group.id()] = {i, log.TermAt(i).value()};
    return;
  }
}

std::optional<EntryId> RestoredTails::Find(const Group& group) const {
  const auto at = last_commands_.find(group.id());
  if (at == last_commands_.end()) return std::nullopt;
  const auto [index, term] = at->second;
  const bool is_open = index > group.core.commit_index() && group.core.log().Matches(index, term);
  return is_open ? std::optional(at->second) : std::nullopt;
}

}  // namespace metaring::strong
