// SPDX-License-Identifier: Apache-2.0
//
// What the requests and replies of an eventual keyspace carry in addition to those of a strong one,
// as plain values. thrift/kv.thrift defines the same fields for the wire.
//
// A stamp is a reading of a hybrid logical clock, in microseconds since 1970. Record::version is
// the stamp of the write.
#ifndef METARING_KVNODE_STATE_VERSIONS_H_
#define METARING_KVNODE_STATE_VERSIONS_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "kvnode/base/bytes.h"
#include "kvnode/state/command.h"

namespace metaring::state {

// One entry of a version vector: the writes of one key that `actor` coordinated, up to `counter`.
struct Dot {
  uint64_t actor = 0;
  uint64_t counter = 0;

  bool operator==(const Dot&) const = default;
};

// The state of a key at the replicas that were read, apart from its newest value.
struct Versions {
  // The key has no value. Record::version is the stamp of the delete, or 0 if none is stored. Such
  // records stay below client::Kv.
  bool deleted = false;
  std::vector<Record> others = {};  // siblings: the other concurrent values, newest first
  Bytes context = {};               // siblings: a write with it replaces all of these values
  std::vector<Dot> dots = {};       // siblings: the version vector
  // These replicas hold every write of the key whose stamp is not above this one. 0: unknown.
  uint64_t settled = 0;
};

// Of all values of a record, and its context.
inline size_t BytesOf(const Record& record) {
  size_t bytes = record.value.size();
  if (!record.versions) return bytes;
  for (const Record& other : record.versions->others) bytes += other.value.size();
  return bytes + record.versions->context.size();
}

// The coordinator stamps a write with max(its clock, stamp_min).
struct WriteOrder {
  uint64_t stamp_min = 0;
  // A write that would get a higher stamp is refused with kConflict. This stops a delayed request
  // from overwriting later writes.
  std::optional<uint64_t> stamp_max = std::nullopt;
  bool replay = false;  // a retry after a lost reply: the stamp is exactly stamp_min
  Bytes context = {};   // siblings: the values that this write replaces; empty: none
};

// The reply to a put or a delete.
struct Written {
  uint64_t stamp = 0;
  bool existed = false;                   // of a delete, as far as the coordinator knows
  Bytes context = {};                     // siblings: covers the write and its own context
  std::optional<Dot> dot = std::nullopt;  // siblings: identifies the write
};

}  // namespace metaring::state

#endif  // METARING_KVNODE_STATE_VERSIONS_H_
