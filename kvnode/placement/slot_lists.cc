// SPDX-License-Identifier: Apache-2.0
#include "kvnode/placement/slot_lists.h"

#include <fmt/format.h>

#include "kvnode/placement/cluster_map.h"

namespace metaring::placement {
namespace {

void AppendSlot(Bytes& out, SlotId slot) {
  AppendVarint(out, slot.value());
}

void AppendSlot(Bytes& out, const SlotNodes::value_type& entry) {
  AppendVarint(out, entry.first.value());
  AppendVarint(out, entry.second.size());
  for (const NodeId node : entry.second) AppendVarint(out, node.value());
}

template <typename Slots>
Bytes EncodeGroups(const ByKeyspace<Slots>& list) {
  Bytes out;
  for (const auto& group : list.groups) {
    AppendVarint(out, group.keyspaces.size());
    for (const KeyspaceId keyspace : group.keyspaces) AppendVarint(out, keyspace.value());
    AppendVarint(out, group.slots.size());
    for (const auto& slot : group.slots) AppendSlot(out, slot);
  }
  return out;
}

class SlotListParser {
 public:
  explicit SlotListParser(ByteView bytes) : reader_(bytes) {}

  template <typename Slots>
  Result<ByKeyspace<Slots>> Parse(std::string_view field) {
    ByKeyspace<Slots> list;
    std::set<KeyspaceId> listed;
    while (ok_ && !reader_.Done()) {
      auto& group = list.groups.emplace_back();
      for (uint64_t left = Number(1, kKeyspacesMax - listed.size()); left > 0 && ok_; --left) {
        const KeyspaceId keyspace(static_cast<uint32_t>(Number(0, UINT32_MAX)));
        Require(listed.insert(keyspace).second);
        group.keyspaces.insert(keyspace);
      }
      for (uint64_t left = Number(1, kRingSizeMax); left > 0 && ok_; --left) {
        AddSlot(SlotId(static_cast<uint16_t>(Number(0, kRingSizeMax - 1))), group.slots);
      }
    }
    if (ok_) return list;
    return Fail(ErrorCode::kInvalidArgument, fmt::format("{}: malformed list of slots", field));
  }

 private:
  void Require(bool condition) { ok_ = ok_ && condition; }

  uint64_t Number(uint64_t min, uint64_t max) {
    const uint64_t number = reader_.Varint();
    Require(reader_.ok() && number >= min && number <= max);
    return ok_ ? number : 0;
  }

  void AddSlot(SlotId slot, SlotSet& slots) { Require(slots.insert(slot).second); }

  void AddSlot(SlotId slot, SlotNodes& slots) {
    Require(!slots.contains(slot));
    std::vector<NodeId>& nodes = slots[slot];
    for (uint64_t left = Number(0, kNodesMax); left > 0 && ok_; --left) {
      nodes.emplace_back(Number(1, INT64_MAX));
    }
  }

  Reader reader_;
  bool ok_ = true;
};

}  // namespace

Bytes EncodeSlotList(const ByKeyspace<SlotSet>& list) {
  return EncodeGroups(list);
}

Bytes EncodeSlotList(const ByKeyspace<SlotNodes>& list) {
  return EncodeGroups(list);
}

Result<ByKeyspace<SlotSet>> DecodeSlotSets(std::string_view field, ByteView bytes) {
  return SlotListParser(bytes).Parse<SlotSet>(field);
}

Result<ByKeyspace<SlotNodes>> DecodeSlotNodes(std::string_view field, ByteView bytes) {
  return SlotListParser(bytes).Parse<SlotNodes>(field);
}

}  // namespace metaring::placement
