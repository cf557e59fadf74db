// SPDX-License-Identifier: Apache-2.0
//
// Serves the requests that other nodes, and this node's own coordinators, send to a local replica.
// Each reply waits until what it reports is on disk.
#ifndef METARING_KVNODE_EVENTUAL_REPLICA_SERVICE_H_
#define METARING_KVNODE_EVENTUAL_REPLICA_SERVICE_H_

#include "kvnode/eventual/clock_witness.h"
#include "kvnode/eventual/peer_clocks.h"

namespace metaring::eventual {

void Serve(Context& context, const PeerClocks& clocks, const ClockWitness& witness, Caller caller,
           StoreRequest& request);
void Serve(Context& context, Caller caller, const ReadRequest& request);
void Serve(Context& context, Caller caller, const CompareRequest& request);
void Serve(Context& context, Caller caller, const RangesRequest& request);
void Serve(Context& context, Caller caller, const PurgeRequest& request);

}  // namespace metaring::eventual

#endif  // METARING_KVNODE_EVENTUAL_REPLICA_SERVICE_H_
