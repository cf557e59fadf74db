// SPDX-License-Identifier: Apache-2.0
//
// SplitTable: which slots of which keyspaces have left their shared group on this node. It mirrors
// the split markers in the store (split_record.h) for the threads that route and answer requests.
//
// A slot is added before the applied index of its split is published. A reader of the shared group
// that still finds no entry after its read has therefore seen the current data.
#ifndef METARING_KVNODE_STRONG_GROUP_SPLIT_TABLE_H_
#define METARING_KVNODE_STRONG_GROUP_SPLIT_TABLE_H_

#include <atomic>
#include <bitset>
#include <unordered_map>

#include "kvnode/base/mutex.h"
#include "kvnode/strong/group/ids.h"

namespace metaring::strong {

// Thread-safe. Entries are never removed.
class SplitTable {
 public:
  // The group that holds the keyspace's data in the slot of `group`: the dedicated group if the
  // slot was split, otherwise `group`.
  GroupId Owner(GroupId group, KeyspaceId keyspace) const {
    if (!any_.load(std::memory_order_acquire)) return group;
    const MutexLock lock(mutex_);
    const auto found = splits_.find(keyspace);
    if (found == splits_.end() || !found->second.slots[SlotOf(group).value()]) return group;
    return GroupOf(found->second.dedicated, SlotOf(group));
  }

  bool HasLeft(GroupId group, KeyspaceId keyspace) const { return Owner(group, keyspace) != group; }

  void Add(KeyspaceId keyspace, GroupId child) {
    const MutexLock lock(mutex_);
    Split& split = splits_[keyspace];
    split.dedicated = ClassOf(child);
    split.slots.set(SlotOf(child).value());
    any_.store(true, std::memory_order_release);
  }

 private:
  struct Split {
    ClassId dedicated;
    std::bitset<size_t{1} << 16> slots;
  };

  std::atomic<bool> any_{false};  // spares clusters without a split the lock
  mutable Mutex mutex_;
  std::unordered_map<KeyspaceId, Split> splits_ GUARDED_BY(mutex_);
};

}  // namespace metaring::strong

#endif  // METARING_KVNODE_STRONG_GROUP_SPLIT_TABLE_H_
