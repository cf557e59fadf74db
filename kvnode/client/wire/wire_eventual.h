// SPDX-License-Identifier: Apache-2.0
//
// The fields of kv.thrift that belong to eventual keyspaces, as plain values and back, and the
// errors that nodes and clients share. The rules of wire.h apply. Records need nothing from here:
// the functions of wire.h convert Record::versions too.
#ifndef METARING_KVNODE_CLIENT_WIRE_WIRE_EVENTUAL_H_
#define METARING_KVNODE_CLIENT_WIRE_WIRE_EVENTUAL_H_

#include <kv_types.h>

#include <cstdint>
#include <string_view>

#include "kvnode/base/result.h"
#include "kvnode/placement/keyspace.h"
#include "kvnode/state/versions.h"

namespace metaring::client {

inline constexpr size_t kContextBytesMax = 64 << 10;

wire::WriteOrder ToWire(state::WriteOrder order);
// The `order` of a put or a delete. An absent one gives the defaults.
Result<state::WriteOrder> FromWire(wire::WriteOrder&& from);

wire::PutReply ToPutReply(state::Written written);
wire::DeleteReply ToDeleteReply(state::Written written);
Result<state::Written> WrittenOf(wire::PutReply&& from);
Result<state::Written> WrittenOf(wire::DeleteReply&& from);

// For wire.cc. TakeVersions leaves `to` unchanged if the record is of a strong keyspace.
void SetVersions(wire::Record& to, const state::Versions& versions);
Status TakeVersions(wire::Record& from, state::Record& to);

// Too few replicas answered. kUnknownOutcome if a write may have been applied, else kUnavailable.
Error LevelUnmet(placement::Consistency level, uint32_t needed, uint32_t alive, bool maybe_applied);
bool IsLevelUnmet(const Error& error);
// The same error, restated for a read, and for a write whose earlier attempt may have been applied.
Error UnmetByRead(Error unmet);
Error UnmetAfterAttempt(Error unmet);
// For wire.cc: carry the two counts between Error::ask and KvError.
void SetReplicaCounts(wire::KvError& to, const Error& error);
void TakeReplicaCounts(const wire::KvError& from, Error& to);

// kUnsupported for `what` ("transactions", "volumes") on an eventual keyspace, with advice.
Error NeedsStrong(std::string_view keyspace, std::string_view what);

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_WIRE_WIRE_EVENTUAL_H_
