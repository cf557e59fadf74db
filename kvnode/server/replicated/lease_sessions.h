// SPDX-License-Identifier: Apache-2.0
//
// The requests of lease sessions to a node: renewals and evictions. Both wait as a fiber or a
// thread does.
#ifndef METARING_KVNODE_SERVER_REPLICATED_LEASE_SESSIONS_H_
#define METARING_KVNODE_SERVER_REPLICATED_LEASE_SESSIONS_H_

#include <cstdint>
#include <span>
#include <vector>

#include "kvnode/server/replicated/lease_tables.h"
#include "kvnode/server/replicated/replicated_kv.h"

namespace metaring::server {

// One answer for each report. Their slots are in the ring, and all different.
std::vector<lease::Answer> RenewLeases(LeaseTables& tables, const ReplicatedKv& keyspace,
                                       const lease::Applicant& applicant,
                                       std::span<const lease::Report> reports);

// Returns whether the session was registered in the slot, once its removal is committed.
// kUnavailable: another node leads the slot. kBusy: the removal is not committed yet.
Result<bool> EvictLeases(LeaseTables& tables, const ReplicatedKv& keyspace, SlotId slot,
                         uint64_t session);

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_REPLICATED_LEASE_SESSIONS_H_
