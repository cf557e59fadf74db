// SPDX-License-Identifier: Apache-2.0
//
// The values of kvnode/watch as the structs of watch.thrift, and back. As in wire.h, FromWire
// trusts nothing, and its errors are kInvalidArgument and name the field.
#ifndef METARING_KVNODE_CLIENT_WIRE_WIRE_WATCH_H_
#define METARING_KVNODE_CLIENT_WIRE_WIRE_WATCH_H_

#include <watch_types.h>

#include <chrono>
#include <cstdint>

#include "kvnode/base/result.h"
#include "kvnode/watch/poll.h"

namespace metaring::client {

Result<watch::Filter> FromWire(wire::WatchFilter&& from);
Result<std::chrono::milliseconds> WatchWaitOf(int32_t wait_ms);

// Without `cursor` and `index`.
wire::WatchEvent ToWire(watch::Change&& change);

wire::WatchSlotsRequest ToWire(const watch::PollRequest& request);  // but `target`
Result<watch::PollRequest> FromWire(wire::WatchSlotsRequest&& from, uint32_t ring_size);

wire::WatchSlotsReply ToWire(watch::PollReply&& reply);
Result<watch::PollReply> FromWire(wire::WatchSlotsReply&& from);

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_WIRE_WIRE_WATCH_H_
