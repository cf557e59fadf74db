// SPDX-License-Identifier: Apache-2.0
//
// ByKeyspace maps keyspaces to sets of slots. Keyspaces with the same replication factor nearly
// always have equal sets, so each distinct set is stored and sent once.
#ifndef METARING_KVNODE_PLACEMENT_BY_KEYSPACE_H_
#define METARING_KVNODE_PLACEMENT_BY_KEYSPACE_H_

#include <algorithm>
#include <map>
#include <set>
#include <vector>

#include "kvnode/base/ids.h"

namespace metaring::placement {

using SlotSet = std::set<SlotId>;
using SlotNodes = std::map<SlotId, std::vector<NodeId>>;

// `Slots` is one of the two types above.
template <typename Slots>
struct ByKeyspace {
  struct Group {
    std::set<KeyspaceId> keyspaces{};
    Slots slots{};
    friend bool operator==(const Group&, const Group&) = default;
  };
  std::vector<Group> groups{};

  bool empty() const { return groups.empty(); }

  // Null if the keyspace has no slots here. The keyspaces of one group get the same pointer.
  const Slots* Find(KeyspaceId keyspace) const {
    for (const Group& group : groups) {
      if (group.keyspaces.contains(keyspace)) return &group.slots;
    }
    return nullptr;
  }

  bool Contains(KeyspaceId keyspace, SlotId slot) const {
    const Slots* const slots = Find(keyspace);
    return slots != nullptr && slots->contains(slot);
  }

  // The keyspace must not be present yet. Add keyspaces in ascending order, so that equal contents
  // compare as equal.
  void Add(KeyspaceId keyspace, const Slots& slots) {
    if (slots.empty()) return;
    const auto same = std::ranges::find(groups, slots, &Group::slots);
    if (same == groups.end()) {
      groups.push_back({{keyspace}, slots});
    } else {
      same->keyspaces.insert(keyspace);
    }
  }

  friend bool operator==(const ByKeyspace&, const ByKeyspace&) = default;
};

}  // namespace metaring::placement

#endif  // METARING_KVNODE_PLACEMENT_BY_KEYSPACE_H_
