// SPDX-License-Identifier: Apache-2.0
//
// The values of lease/protocol.h as the structs of kv.thrift and lease.thrift, and back. As in
// wire.h, FromWire trusts nothing, and its errors are kInvalidArgument and name the field.
#ifndef METARING_KVNODE_CLIENT_WIRE_WIRE_LEASE_H_
#define METARING_KVNODE_CLIENT_WIRE_WIRE_LEASE_H_

#include <lease_types.h>

#include <cstdint>

#include "kvnode/base/result.h"
#include "kvnode/lease/protocol.h"

namespace metaring::client {

wire::LeaseClaim ToWire(const lease::Claim& claim);
Result<lease::Claim> FromWire(const wire::LeaseClaim& from, uint64_t owner);

wire::LeaseReport ToWire(const lease::Report& report);
Result<lease::Report> FromWire(const wire::LeaseReport& from, uint32_t ring_size);

wire::LeaseAnswer ToWire(const lease::Answer& answer);
Result<lease::Answer> FromWire(const wire::LeaseAnswer& from);

wire::LeaseNotice ToWire(const lease::Notice& notice);
Result<lease::Notice> FromWire(const wire::LeaseNotice& from);

Result<SlotId> LeaseSlotOf(int32_t slot, uint32_t ring_size);

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_WIRE_WIRE_LEASE_H_
