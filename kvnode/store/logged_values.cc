// SPDX-License-Identifier: Apache-2.0
#include "kvnode/store/logged_values.h"

namespace metaring::store {

uint64_t LoggedValues::HashOf(ByteView value) const {
  return Xxh3(value.substr(value.size() - value_bytes_min_));
}

void LoggedValues::Add(ByteView logged, FilePlace place) {
  if (logged.size() < value_bytes_min_) return;
  const uint64_t hash = HashOf(logged);
  const MutexLock lock(mutex_);
  const std::pair id(hash, ++added_);
  hints_.emplace(id, LoggedValue{std::move(place), logged.size(), id});
}

std::vector<LoggedValue> LoggedValues::Find(ByteView stored) const {
  constexpr size_t kHintsMax = 8;
  std::vector<LoggedValue> found;
  if (stored.size() < value_bytes_min_) return found;
  const uint64_t hash = HashOf(stored);
  const MutexLock lock(mutex_);
  for (auto at = hints_.lower_bound({hash, 0});
       at != hints_.end() && at->first.first == hash && found.size() < kHintsMax; ++at) {
    if (at->second.length <= stored.size()) found.push_back(at->second);
  }
  return found;
}

void LoggedValues::Remove(const LoggedValue& hint) {
  const MutexLock lock(mutex_);
  hints_.erase(hint.id);
}

void LoggedValues::Age() {
  // A transaction that is prepared in the active overlay can be committed in the one after it.
  constexpr size_t kFlushesKept = 2;
  const MutexLock lock(mutex_);
  added_at_flush_.push_back(added_);
  if (added_at_flush_.size() <= kFlushesKept) return;
  const uint64_t last_old = added_at_flush_.front();
  added_at_flush_.erase(added_at_flush_.begin());
  std::erase_if(hints_, [&](const auto& hint) { return hint.first.second <= last_old; });
}

}  // namespace metaring::store
