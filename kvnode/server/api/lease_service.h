// SPDX-License-Identifier: Apache-2.0
//
// The methods of lease.thrift, and the lease claims of reads and writes.
#ifndef METARING_KVNODE_SERVER_API_LEASE_SERVICE_H_
#define METARING_KVNODE_SERVER_API_LEASE_SERVICE_H_

#include <cstdint>

#include "kvnode/lease/protocol.h"
#include "kvnode/server/api/front.h"

namespace metaring::server {

class Membership;

// All outlive the dispatcher.
void AddLeaseMethods(Front& front, rpc::Dispatcher& dispatcher, Membership& membership,
                     const Grants& grants);

// A request without a claim gets one without a session.
Result<lease::Claim> LeaseClaimOf(const Exchange& exchange, const wire::Target& target);

template <typename Reply>
Reply WithLeaseGrant(Reply reply, const lease::Claim& claim) {
  if (claim.granted != 0) reply.__set_lease_granted(static_cast<int64_t>(claim.granted));
  return reply;
}

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_API_LEASE_SERVICE_H_
