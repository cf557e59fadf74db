// SPDX-License-Identifier: Apache-2.0
//
// Collects each replica's version of a key, for `kvctl ring`.
#ifndef METARING_KVNODE_EVENTUAL_INSPECTION_H_
#define METARING_KVNODE_EVENTUAL_INSPECTION_H_

#include <vector>

#include "kvnode/eventual/hints.h"

namespace metaring::eventual {

void InspectKey(Context& context, KeyspaceId keyspace, const Bytes& key,
                Done<std::vector<ReplicaVersion>> done);
void Serve(Context& context, Hints& hints, Caller caller, const InspectRequest& request);

}  // namespace metaring::eventual

#endif  // METARING_KVNODE_EVENTUAL_INSPECTION_H_
