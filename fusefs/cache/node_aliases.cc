// SPDX-License-Identifier: Apache-2.0
#include "fusefs/cache/node_aliases.h"

namespace metaring::fusefs {

void NodeAliases::Add(Ino ino) {
  const MutexLock lock(mutex_);
  aliases_[ino].push_back(next_);
  files_.emplace(next_++, ino);
  is_empty_ = false;
}

void NodeAliases::Forget(Ino ino) {
  if (is_empty_) return;
  const MutexLock lock(mutex_);
  const auto file = aliases_.find(ino);
  if (file == aliases_.end()) return;
  for (const uint64_t alias : file->second) files_.erase(alias);
  aliases_.erase(file);
  is_empty_ = aliases_.empty();
}

uint64_t NodeAliases::NodeIdOf(Ino ino) const {
  if (is_empty_) return ino.value();
  const MutexLock lock(mutex_);
  const auto file = aliases_.find(ino);
  return file == aliases_.end() ? ino.value() : file->second.back();
}

Ino NodeAliases::InoOf(uint64_t node_id) const {
  if (node_id < kFirstAlias) return Ino{node_id};
  const MutexLock lock(mutex_);
  const auto alias = files_.find(node_id);
  return alias == files_.end() ? Ino{node_id} : alias->second;
}

void NodeAliases::Save(SavedInodes& to) const {
  const MutexLock lock(mutex_);
  to.aliases.assign(aliases_.begin(), aliases_.end());
  to.aliases_used = next_ - kFirstAlias;
}

void NodeAliases::Restore(const SavedInodes& from) {
  const MutexLock lock(mutex_);
  for (const auto& [ino, aliases] : from.aliases) {
    for (const uint64_t alias : aliases) {
      aliases_[ino].push_back(alias);
      files_.emplace(alias, ino);
    }
  }
  next_ = kFirstAlias + from.aliases_used;
  is_empty_ = aliases_.empty();
}

}  // namespace metaring::fusefs
