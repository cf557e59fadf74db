// SPDX-License-Identifier: Apache-2.0
//
// The state of one key at one replica, and the function that merges two such states. Merge is
// commutative, associative and idempotent, so replicas that received the same writes in any order
// hold the same bytes. Writes, hints, read repair, anti-entropy and moves all use it.
//
// A record of an lww keyspace has one version and no vector. A record with siblings is a dotted
// version vector set (Preguiça et al., 2010): the live versions, and a vector of all known writes.
// A version that the vector covers but the record lacks was replaced or deleted.
//
//   record  = vector count(varint) version...          newest first; version_vector.h has vector
//   version = stamp(varint) actor(varint) kind(u8) length(varint) value
//   kind    = ff for a delete, else the codec of the value
//
// In an lww keyspace with history, the record also has the versions with the next highest stamps.
// The policy that limits them is part of the record, so that Merge depends on nothing else. Merge
// is associative among records of one policy; replicas converge under a changing one as well.
//
//   history = 00 kHistoryMark(varint) epoch keep_versions trimmed count version...   all varints
//
// Example: lww, "hi" written at stamp 5 by node 2, is 00 | 01 | 05 02 00 02 68 69.
#ifndef METARING_KVNODE_QUORUM_RECORD_H_
#define METARING_KVNODE_QUORUM_RECORD_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "kvnode/base/bytes.h"
#include "kvnode/base/result.h"
#include "kvnode/quorum/version_vector.h"

namespace metaring::quorum {

// A put fails if it would leave more siblings than this, or more bytes in them together. Puts that
// were accepted by different replicas can exceed both limits when they are merged.
inline constexpr size_t kSiblingsMax = 64;
inline constexpr size_t kSiblingBytesMax = 16 << 20;
// The limit on the count while a backup is restored: what the most replicas can merge into one key.
inline constexpr size_t kRestoredSiblingsMax = 100 * kSiblingsMax;
// A context may not extend the vector of a record beyond this many actors.
inline constexpr size_t kActorsMax = 1024;

// The older versions of an lww key are trimmed to this many bytes of values together.
inline constexpr size_t kOlderBytesMax = 16 << 20;
inline constexpr uint64_t kHistoryMark = 1 << 20;  // above any count of siblings

struct Version {
  Stamp stamp = 0;
  Actor actor = 0;       // lww: the node that coordinated the write
  bool deleted = false;  // lww only
  uint8_t codec = 0;
  Bytes value{};

  bool operator==(const Version&) const = default;
};

// What an lww record has besides its newest version.
struct History {
  uint32_t epoch = 0;            // HistoryPolicy::epoch; 0: the record has no history
  uint32_t keep_versions = 0;    // of that epoch
  Stamp trimmed = 0;             // versions up to this stamp are dropped; below the newest one
  std::vector<Version> older{};  // newest first, one for each stamp

  bool operator==(const History&) const = default;
};

struct Record {
  VersionVector seen{};
  std::vector<Version> versions{};  // newest first
  History history{};

  // No write of the key is known.
  bool IsAbsent() const { return versions.empty() && seen.entries().empty(); }
  bool HasValue() const { return !versions.empty() && !versions.front().deleted; }
  bool IsTombstone() const { return !IsAbsent() && !HasValue(); }
  // Of the newest write or delete; 0 if it is absent.
  Stamp stamp() const;
  size_t ValueBytes() const;  // with the history

  bool operator==(const Record&) const = default;
};

// Both records are of the same keyspace. Returns whether `into` changed.
bool Merge(Record& into, Record other);

// Applies a put or a delete to a record with siblings: it replaces the versions that `context`
// covers. `record` must contain every earlier write of the key by the same actor, and the stamp
// must be above those. On kTooBig the record is unchanged.
Status ApplyWithContext(Record& record, const VersionVector& context, Version write,
                        size_t siblings_max = kSiblingsMax);

// The largest context that covers none of the versions from `first` up to, not including, `last`.
VersionVector ContextWithout(const Record& record, size_t first, size_t last);

void AppendRecord(Bytes& out, const Record& record);
// Nothing if the bytes are malformed or break an invariant of Record.
std::optional<Record> ParseRecord(Reader& reader);

}  // namespace metaring::quorum

#endif  // METARING_KVNODE_QUORUM_RECORD_H_
