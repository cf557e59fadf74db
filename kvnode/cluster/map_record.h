// SPDX-License-Identifier: Apache-2.0
//
// The cluster map and the grants as a stored record: in the file of a node that goes by them, and
// as the value of the map's own key.
//
//   record   = format(u8) checksum(u64 LE: xxh3 of body) body
//   body     = node.thrift's FetchMapReply in Thrift's binary protocol
//
// The format is the map's cluster version (placement/cluster_version.h), so a kvnode that does not
// support that version refuses the data directory. A field that has its default is not written. A
// field that version V introduces must keep its default below V: an older kvnode would drop it.
#ifndef METARING_KVNODE_CLUSTER_MAP_RECORD_H_
#define METARING_KVNODE_CLUSTER_MAP_RECORD_H_

#include "kvnode/base/bytes.h"
#include "kvnode/base/result.h"
#include "kvnode/cluster/cluster_state.h"

namespace metaring::cluster {

Bytes EncodeMap(const ClusterState& state);
// With a valid map. kCorrupt: damaged, or not a valid one; kFormatMismatch: of a newer format.
Result<ClusterState> DecodeMap(ByteView record);

}  // namespace metaring::cluster

#endif  // METARING_KVNODE_CLUSTER_MAP_RECORD_H_
