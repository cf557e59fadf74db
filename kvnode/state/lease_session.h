// SPDX-License-Identifier: Apache-2.0
//
// The logged part of leases: which sessions use a slot. The leases themselves exist only in the
// leader's memory (kvnode/lease). Used from cluster version 2 on.
//
//   kind 'n' : rest = session(u64 BE); the sealed value is token(varint) fields
//   fields   = serial(varint) owner(u64 LE) term_ms(varint) may_write(u8)
#ifndef METARING_KVNODE_STATE_LEASE_SESSION_H_
#define METARING_KVNODE_STATE_LEASE_SESSION_H_

#include <cstdint>
#include <vector>

#include "kvnode/state/layout.h"

namespace metaring::state {

// As a command it writes the record, or deletes it if `term_ms` is 0.
struct LeaseSession {
  uint64_t id = 0;
  uint64_t serial = 0;  // chosen by the client; grows each time it joins the slot
  uint64_t owner = 0;   // hash of the identity in the client's certificate
  uint32_t term_ms = 0;
  bool may_write = false;
  uint64_t token = 0;  // the version of the command that wrote it; not part of the command
};

// A damaged record is returned as a writing session with token 0, which can only expire.
Result<std::vector<LeaseSession>> ReadLeaseSessions(const store::View& view, Scope scope);

void AppendLeaseFields(Bytes& raw, const LeaseSession& session);
// False if a field is out of range.
bool TakeLeaseFields(Reader& reader, LeaseSession& session);

}  // namespace metaring::state

#endif  // METARING_KVNODE_STATE_LEASE_SESSION_H_
