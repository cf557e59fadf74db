// SPDX-License-Identifier: Apache-2.0
#include "fusefs/path/hard_links.h"

#include <vector>

namespace metaring::fusefs {

void HardLinks::Note(LocalEntry& local) {
  ImportEntry& entry = local.entry;
  if (entry.nlink < 2) return;
  const auto first = first_names_.find(local.id);
  if (first == first_names_.end() || first->second.mode != entry.mode ||
      first->second.size != entry.size || first->second.mtime != entry.mtime) {
    first_names_[local.id] = {entry.path, entry.nlink - 1, entry.mode, entry.size, entry.mtime};
    return;
  }
  entry.link_to = first->second.path;
  if (--first->second.names_left == 0) first_names_.erase(first);
}

bool HardLinks::MayKeep(const Inode& stored, const ImportEntry& entry, LocalId id) {
  if (stored.IsDirectory()) return true;
  auto claim = claims_.find(stored.ino);
  if (claim == claims_.end() && stored.nlink < 2) return true;
  if (claim == claims_.end()) claim = claims_.emplace(stored.ino, Claim{{}, stored.nlink}).first;
  std::optional<LocalId>& owner = claim->second.owner;
  if (!owner && entry.link_to.empty()) owner = id;
  const bool may_keep = owner.value_or(id) == id;
  if (--claim->second.names_left == 0) claims_.erase(claim);
  return may_keep;
}

Status HardLinks::Separate(ImportSender& sender, ImportBatch& batch) {
  std::vector<size_t> linked;
  std::vector<ImportEntry> entries;
  for (size_t i = 0; i < batch.entries.size(); ++i) {
    if (batch.entries[i].nlink < 2) continue;
    linked.push_back(i);
    entries.push_back(batch.entries[i]);
  }
  ASSIGN_OR_RETURN(const std::vector<Result<Node>> nodes, sender.Stat(entries));
  for (size_t i = 0; i < nodes.size(); ++i) {
    ImportEntry& entry = batch.entries[linked[i]];
    const bool may_keep = nodes[i] ? MayKeep(nodes[i]->inode, entry, batch.ids[linked[i]])
                                   : nodes[i].error().code == ErrorCode::kNotFound;
    if (!may_keep) entry.nlink = 1;
  }
  return {};
}

}  // namespace metaring::fusefs
