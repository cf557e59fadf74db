// SPDX-License-Identifier: Apache-2.0
//
// The methods of thrift/snapshot.thrift.
#ifndef METARING_KVNODE_SERVER_API_SNAPSHOT_SERVICE_H_
#define METARING_KVNODE_SERVER_API_SNAPSHOT_SERVICE_H_

#include <string>

#include "kvnode/cluster/cluster_state.h"
#include "kvnode/server/api/front.h"

namespace metaring::server {

class Member;
class Membership;

void AddSnapshotMethods(Front& front, rpc::Dispatcher& dispatcher, Membership& membership);

// Call it before the keyspace is dropped from `state`, so that it gets no new snapshot. kConflict
// if it has any, or has had any and the slot of their list does not answer.
Status CloseToSnapshots(Member& member, const cluster::ClusterState& state,
                        const std::string& name);

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_API_SNAPSHOT_SERVICE_H_
