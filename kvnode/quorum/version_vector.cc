// SPDX-License-Identifier: Apache-2.0
#include "kvnode/quorum/version_vector.h"

#include <algorithm>
#include <utility>

namespace metaring::quorum {
namespace {

constexpr uint8_t kContextFormat = 1;

uint64_t ContextChecksum(KeyspaceId keyspace, ByteView key, ByteView body) {
  return Xxh3(body, Xxh3(key, keyspace.value()));
}

}  // namespace

Stamp VersionVector::Of(Actor actor) const {
  const auto entry = entries_.find(actor);
  return entry == entries_.end() ? 0 : entry->second;
}

Stamp VersionVector::Highest() const {
  Stamp highest = 0;
  for (const auto& [actor, stamp] : entries_) highest = std::max(highest, stamp);
  return highest;
}

void VersionVector::Raise(Actor actor, Stamp stamp) {
  if (stamp > Of(actor)) entries_[actor] = stamp;
}

void VersionVector::Lower(Actor actor, Stamp stamp) {
  if (stamp == 0) {
    entries_.erase(actor);
  } else if (stamp < Of(actor)) {
    entries_[actor] = stamp;
  }
}

void VersionVector::Join(const VersionVector& other) {
  for (const auto& [actor, stamp] : other.entries_) Raise(actor, stamp);
}

void VersionVector::AppendTo(Bytes& out) const {
  AppendVarint(out, entries_.size());
  for (const auto& [actor, stamp] : entries_) {
    AppendLittleU64(out, actor);
    AppendVarint(out, stamp);
  }
}

std::optional<VersionVector> VersionVector::Parse(Reader& reader) {
  VersionVector vector;
  for (uint64_t left = reader.Varint(); left > 0; --left) {
    const Actor actor = reader.LittleU64();
    const Stamp stamp = reader.Varint();
    if (!reader.ok() || stamp == 0) return std::nullopt;
    if (!vector.entries_.empty() && actor <= vector.entries_.rbegin()->first) return std::nullopt;
    vector.entries_.emplace_hint(vector.entries_.end(), actor, stamp);
  }
  if (!reader.ok()) return std::nullopt;
  return vector;
}

Bytes EncodeContext(KeyspaceId keyspace, ByteView key, const VersionVector& vector) {
  Bytes context;
  if (vector.entries().empty()) return context;
  AppendU8(context, kContextFormat);
  vector.AppendTo(context);
  AppendLittleU64(context, ContextChecksum(keyspace, key, context));
  return context;
}

Result<VersionVector> DecodeContext(KeyspaceId keyspace, ByteView key, ByteView context) {
  if (context.empty()) return VersionVector();
  if (context.size() > sizeof(uint64_t) && context.size() <= kContextBytesMax) {
    const ByteView body = context.substr(0, context.size() - sizeof(uint64_t));
    Reader reader(body);
    if (Reader(context.substr(body.size())).LittleU64() == ContextChecksum(keyspace, key, body) &&
        reader.U8() == kContextFormat) {
      std::optional<VersionVector> vector = VersionVector::Parse(reader);
      if (vector && reader.Done()) return std::move(*vector);
    }
  }
  return Fail(ErrorCode::kInvalidArgument,
              "the context is damaged or belongs to another key; read the key again and pass the "
              "context unchanged");
}

}  // namespace metaring::quorum
