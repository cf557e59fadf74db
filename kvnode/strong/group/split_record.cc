// SPDX-License-Identifier: Apache-2.0
#include "kvnode/strong/group/split_record.h"

#include <cstdint>

#include "kvnode/strong/group/ids.h"
#include "kvnode/strong/group/record_codec.h"

namespace metaring::strong {

Bytes EncodeSplit(const SplitEntry& entry) {
  Bytes raw;
  AppendVarint(raw, entry.keyspace.value());
  AppendVarint(raw, entry.child.value());
  AppendVarint(raw, entry.damages.size());
  for (const raft::RepairId damage : entry.damages) AppendVarint(raw, damage.value());
  return raw.append(EncodeConfiguration(entry.configuration));
}

Result<SplitEntry> DecodeSplit(ByteView raw) {
  Reader reader(raw);
  const uint64_t keyspace = reader.Varint();
  const uint64_t child = reader.Varint();
  const uint64_t count = reader.Varint();
  SplitEntry entry;
  for (uint64_t i = 0; i < count && i < raft::kMembersMax; ++i) {
    entry.damages.emplace_back(reader.Varint());
  }
  if (!reader.ok() || keyspace > UINT32_MAX || child > UINT32_MAX) {
    return Fail(ErrorCode::kCorrupt, "cannot decode a split entry");
  }
  entry.keyspace = KeyspaceId(static_cast<uint32_t>(keyspace));
  entry.child = GroupId(static_cast<uint32_t>(child));
  ASSIGN_OR_RETURN(entry.configuration, DecodeConfiguration(reader.rest()));
  if (entry.configuration.members().size() != count) {
    return Fail(ErrorCode::kCorrupt, "a split entry needs one damage number per member");
  }
  return entry;
}

Bytes SplitMarkerPrefix(GroupId parent) {
  Bytes key(kSplitMarkerPrefix);
  AppendBigU32(key, parent.value());
  return key;
}

Bytes SplitMarkerKey(GroupId parent, KeyspaceId keyspace) {
  Bytes key = SplitMarkerPrefix(parent);
  AppendBigU32(key, keyspace.value());
  return key;
}

Bytes SplitMarkerValue(GroupId child) {
  Bytes value;
  AppendBigU32(value, child.value());
  return value;
}

Result<SplitMarker> DecodeSplitMarker(ByteView key, ByteView value) {
  if (key.starts_with(kSplitMarkerPrefix)) {
    Reader name(key.substr(kSplitMarkerPrefix.size()));
    Reader content(value);
    const GroupId parent(name.BigU32());
    const SplitMarker marker{KeyspaceId(name.BigU32()), GroupId(content.BigU32())};
    const bool related = marker.child != parent && SlotOf(marker.child) == SlotOf(parent);
    if (name.Done() && content.Done() && related) return marker;
  }
  return Fail(ErrorCode::kCorrupt, "cannot decode a split marker");
}

}  // namespace metaring::strong
