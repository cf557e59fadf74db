// SPDX-License-Identifier: Apache-2.0
//
// DueTable: when each scope with timers next needs attention. The engine notes what it applies, on
// every replica, and the node's Expirer takes what is due. The table is only a hint, since the
// timers are in the store. A scope without timers has no entry.
#ifndef METARING_KVNODE_STRONG_GROUP_DUE_TABLE_H_
#define METARING_KVNODE_STRONG_GROUP_DUE_TABLE_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <utility>
#include <vector>

#include "kvnode/base/mutex.h"
#include "kvnode/state/layout.h"

namespace metaring::strong {

// Thread-safe.
class DueTable {
 public:
  // `due_ms` is a wall-clock time. The earliest one for a scope counts.
  void Note(state::Scope scope, int64_t due_ms) {
    const MutexLock lock(mutex_);
    int64_t& known = due_ms_.try_emplace({scope.keyspace, scope.slot}, due_ms).first->second;
    known = std::min(known, due_ms);
    earliest_ms_ = std::min(earliest_ms_, due_ms);
  }

  // Removes and returns the scopes that are due.
  std::vector<state::Scope> Take(int64_t now_ms) {
    std::vector<state::Scope> due;
    const MutexLock lock(mutex_);
    if (now_ms < earliest_ms_) return due;
    earliest_ms_ = INT64_MAX;
    for (auto each = due_ms_.begin(); each != due_ms_.end();) {
      if (each->second <= now_ms) {
        due.push_back({each->first.second, each->first.first});
        each = due_ms_.erase(each);
      } else {
        earliest_ms_ = std::min(earliest_ms_, each->second);
        ++each;
      }
    }
    return due;
  }

 private:
  Mutex mutex_;
  std::map<std::pair<KeyspaceId, SlotId>, int64_t> due_ms_ GUARDED_BY(mutex_);
  int64_t earliest_ms_ GUARDED_BY(mutex_) = INT64_MAX;
};

}  // namespace metaring::strong

#endif  // METARING_KVNODE_STRONG_GROUP_DUE_TABLE_H_
