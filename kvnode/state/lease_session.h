// SPDX-License-Identifier: Apache-2.0
//
// The logged part of leases: which sessions use a slot, and marks that cover what each may hold.
// The leases themselves exist only in the leader's memory (kvnode/lease). Used from cluster version
// 2 on.
//
//   kind 'n' : rest = session(u64 BE); the sealed value is token(varint) fields
//              rest = session(u64 BE) mode prefix; a mark, whose sealed value is empty
//   fields   = serial(varint) owner(u64 LE) term_ms(varint) flags(u8) [remaining_ms(varint)]
//   flags    = 1 may_write, 2 remaining_ms follows, 4 has_marks, 8 is_update (in commands only)
//   mode     = 'r' or 'w'
//   command  = fields, and for an update: token(varint) marks(dropped) marks(added)
//   marks    = count(varint) (mode prefix(length-prefixed))*
#ifndef METARING_KVNODE_STATE_LEASE_SESSION_H_
#define METARING_KVNODE_STATE_LEASE_SESSION_H_

#include <cstddef>
#include <cstdint>
#include <vector>

#include "kvnode/state/layout.h"

namespace metaring::state {

inline constexpr size_t kLeaseMarkBytesMax = 64;

// The session may hold leases of that mode on prefixes that start with `prefix`.
struct LeaseMark {
  Bytes prefix = {};
  bool is_write = false;
  friend bool operator==(const LeaseMark&, const LeaseMark&) = default;
};

// As a command it replaces the session and its marks, or deletes both if `term_ms` is 0. An update
// instead keeps `token` and the existing marks, except for `dropped`.
struct LeaseSession {
  uint64_t id = 0;
  uint64_t serial = 0;  // chosen by the client; grows each time it joins the slot
  uint64_t owner = 0;   // hash of the identity in the client's certificate
  uint32_t term_ms = 0;
  bool may_write = false;
  uint64_t token = 0;      // the version of the command that registered it
  bool has_marks = false;  // false: it may hold any lease
  // Its leases end within this time after the command was proposed. 0: it may have been renewed.
  uint32_t remaining_ms = 0;
  bool is_update = false;
  std::vector<LeaseMark> marks = {};    // all that are stored, or those that an update adds
  std::vector<LeaseMark> dropped = {};  // by an update, before it adds
};

// A damaged record is returned as a writing session with token 0, which can only expire. A session
// with a damaged mark is returned with `has_marks` false.
Result<std::vector<LeaseSession>> ReadLeaseSessions(const store::View& view, Scope scope);

// The `command` of the grammar above.
void AppendLeaseFields(Bytes& raw, const LeaseSession& session);
// False if a field is out of range.
bool TakeLeaseFields(Reader& reader, LeaseSession& session);

}  // namespace metaring::state

#endif  // METARING_KVNODE_STATE_LEASE_SESSION_H_
