// SPDX-License-Identifier: Apache-2.0
//
// The bytes of a split (strong/group/split.h). Both forms need cluster version 2.
//
//   split entry   = keyspace(varint) child(varint) count(varint) damage(varint)* configuration
//   marker key    = 0xff 0xff 'o' parent(u32 BE) keyspace(u32 BE)
//   marker value  = child(u32 BE)
//
// The entry has one damage number for each member of the configuration (record_codec.h). A marker
// says that the parent group must never touch the keyspace on this node again. Markers travel in
// the parent's snapshots, and they stay when its replica is destroyed.
//
// Example, keyspace 5 leaves group 0x30007 for group 0x1000007:
//   key    ff ff 6f 00 03 00 07 00 00 00 05
//   value  01 00 00 07
#ifndef METARING_KVNODE_STRONG_GROUP_SPLIT_RECORD_H_
#define METARING_KVNODE_STRONG_GROUP_SPLIT_RECORD_H_

#include <vector>

#include "kvnode/base/bytes.h"
#include "kvnode/base/ids.h"
#include "kvnode/raft/configuration.h"
#include "kvnode/raft/ids.h"

namespace metaring::strong {

struct SplitEntry {
  KeyspaceId keyspace;
  GroupId child;
  raft::Configuration configuration;    // of the child; empty: discard the data, create no child
  std::vector<raft::RepairId> damages;  // of each member's parent replica, as the leader knew them
};

Bytes EncodeSplit(const SplitEntry& entry);
Result<SplitEntry> DecodeSplit(ByteView raw);  // kCorrupt

struct SplitMarker {
  KeyspaceId keyspace;
  GroupId child;
};

inline constexpr ByteView kSplitMarkerPrefix = "\xff\xffo";
Bytes SplitMarkerPrefix(GroupId parent);
Bytes SplitMarkerKey(GroupId parent, KeyspaceId keyspace);
Bytes SplitMarkerValue(GroupId child);
Result<SplitMarker> DecodeSplitMarker(ByteView key, ByteView value);  // kCorrupt

}  // namespace metaring::strong

#endif  // METARING_KVNODE_STRONG_GROUP_SPLIT_RECORD_H_
