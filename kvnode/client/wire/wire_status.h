// SPDX-License-Identifier: Apache-2.0
//
// As wire_admin.h, for what a node says of itself and of a slot.
#ifndef METARING_KVNODE_CLIENT_WIRE_WIRE_STATUS_H_
#define METARING_KVNODE_CLIENT_WIRE_WIRE_STATUS_H_

#include <kv_types.h>

#include "kvnode/base/result.h"
#include "kvnode/client/node_status.h"

namespace metaring::client {

// Figures that are absent are 0. The node must be there.
wire::NodeStatusReply ToWire(const NodeStatus& status);
Result<NodeStatus> FromWire(wire::NodeStatusReply&& from);

// The slot and the role must be there.
wire::SlotStatusReply ToWire(const SlotStatus& status);
Result<SlotStatus> FromWire(wire::SlotStatusReply&& from);

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_WIRE_WIRE_STATUS_H_
