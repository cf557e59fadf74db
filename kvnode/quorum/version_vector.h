// SPDX-License-Identifier: Apache-2.0
//
// A version vector says which writes of one key are known: for each actor, all up to a stamp. An
// actor is one incarnation of one replica of a slot. It gets a new random id whenever it may have
// lost records, so it never issues a stamp that covers a write it no longer knows.
//
//   vector  = count(varint) entry...
//   entry   = actor(u64 LE) stamp(varint)      actors ascend; no stamp is 0
//   context = 01 vector checksum(u64 LE)       checksum = xxh3(01 vector, seed of keyspace and key)
//
// Example: {actor 7: 300} is 01 | 07 00 00 00 00 00 00 00 | ac 02.
#ifndef METARING_KVNODE_QUORUM_VERSION_VECTOR_H_
#define METARING_KVNODE_QUORUM_VERSION_VECTOR_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>

#include "kvnode/base/bytes.h"
#include "kvnode/base/ids.h"
#include "kvnode/base/result.h"
#include "kvnode/quorum/hybrid_clock.h"

namespace metaring::quorum {

using Actor = uint64_t;

inline constexpr size_t kContextBytesMax = 64 << 10;

class VersionVector {
 public:
  // 0 for an actor without an entry.
  Stamp Of(Actor actor) const;
  bool Covers(Actor actor, Stamp stamp) const { return stamp <= Of(actor); }
  Stamp Highest() const;
  const std::map<Actor, Stamp>& entries() const { return entries_; }

  void Raise(Actor actor, Stamp stamp);
  void Lower(Actor actor, Stamp stamp);
  void Join(const VersionVector& other);

  void AppendTo(Bytes& out) const;
  // Nothing unless the bytes are exactly as AppendTo writes them.
  static std::optional<VersionVector> Parse(Reader& reader);

  bool operator==(const VersionVector&) const = default;

 private:
  std::map<Actor, Stamp> entries_;
};

// The form that clients hold. It is valid for this key only. An empty vector gives no bytes.
Bytes EncodeContext(KeyspaceId keyspace, ByteView key, const VersionVector& vector);
// kInvalidArgument if the context is damaged or belongs to another key.
Result<VersionVector> DecodeContext(KeyspaceId keyspace, ByteView key, ByteView context);

}  // namespace metaring::quorum

#endif  // METARING_KVNODE_QUORUM_VERSION_VECTOR_H_
