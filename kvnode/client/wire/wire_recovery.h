// SPDX-License-Identifier: Apache-2.0
//
// The values of client/recovery.h on the wire. Decoding fails with kInvalidArgument, naming the
// field.
#ifndef METARING_KVNODE_CLIENT_WIRE_WIRE_RECOVERY_H_
#define METARING_KVNODE_CLIENT_WIRE_WIRE_RECOVERY_H_

#include <kv_types.h>

#include "kvnode/base/result.h"
#include "kvnode/client/recovery.h"

namespace metaring::client {

wire::ReplicaListReply ToWire(const ReplicaList& list);
Result<ReplicaList> FromWire(const wire::ReplicaListReply& from);

wire::ClusterRecoverRequest ToWire(const RecoveryStep& step);
Result<RecoveryStep> FromWire(const wire::ClusterRecoverRequest& from);

Result<GroupId> GroupIdFromWire(const char* field, int64_t group);

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_WIRE_WIRE_RECOVERY_H_
