// SPDX-License-Identifier: Apache-2.0
//
// The Thrift handlers for eventual keyspaces. Front has checked the grant and set
// Exchange::eventual. The driver checks keys and values. All but TryEventualGet run on a fiber.
#ifndef METARING_KVNODE_SERVER_API_EVENTUAL_SERVICE_H_
#define METARING_KVNODE_SERVER_API_EVENTUAL_SERVICE_H_

#include <optional>

#include "kvnode/server/api/front.h"

namespace metaring::server {

class Membership;

// Nothing if the get must ask other replicas.
std::optional<Result<wire::GetReply>> TryEventualGet(const Exchange& exchange,
                                                     const wire::GetRequest& request);
Result<wire::GetReply> EventualGet(const Exchange& exchange, wire::GetRequest& request);
Result<wire::MultiGetReply> EventualMultiGet(const Exchange& exchange,
                                             wire::MultiGetRequest& request);
Result<wire::ScanReply> EventualScan(const Exchange& exchange, wire::ScanRequest& request);
Result<wire::PutReply> EventualPut(const Exchange& exchange, wire::PutRequest& request);
Result<wire::DeleteReply> EventualDelete(const Exchange& exchange, wire::DeleteRequest& request);
Result<wire::SlotStatusReply> EventualSlotStatus(const Exchange& exchange,
                                                 const wire::SlotStatusRequest& request);

// keyspace_repair, for the clients' listener.
void AddKeyspaceRepair(Front& front, rpc::Dispatcher& dispatcher, Membership& membership);
// eventual_deliver, for the nodes' listener.
void AddEventualDeliver(Front& front, rpc::Dispatcher& dispatcher, Membership& membership);

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_API_EVENTUAL_SERVICE_H_
