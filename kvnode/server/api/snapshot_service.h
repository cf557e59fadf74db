// SPDX-License-Identifier: Apache-2.0
//
// The methods of thrift/snapshot.thrift.
#ifndef METARING_KVNODE_SERVER_API_SNAPSHOT_SERVICE_H_
#define METARING_KVNODE_SERVER_API_SNAPSHOT_SERVICE_H_

#include "kvnode/server/api/front.h"

namespace metaring::server {

class Membership;

void AddSnapshotMethods(Front& front, rpc::Dispatcher& dispatcher, Membership& membership);

// Call it before a keyspace is dropped, so that it gets no new snapshot. kConflict if it has any.
// It passes if no slot answers, because an operator must be able to drop a lost keyspace.
Status CloseToSnapshots(const ReplicatedKv& keyspace);

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_API_SNAPSHOT_SERVICE_H_
