// SPDX-License-Identifier: Apache-2.0
//
// Access: the keys that a request reads and writes in one slot, and how they overlap prefixes.
#ifndef METARING_KVNODE_LEASE_ACCESS_H_
#define METARING_KVNODE_LEASE_ACCESS_H_

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <utility>
#include <vector>

#include "kvnode/lease/protocol.h"
#include "kvnode/state/command.h"

namespace metaring::lease {

struct Span {
  enum class Kind : uint8_t { kKey, kPrefix, kRange };
  Kind kind = Kind::kKey;
  Bytes begin = {};
  Bytes end = {};  // kRange: exclusive

  static Span Key(ByteView key) { return {Kind::kKey, Bytes(key), {}}; }
  // As in scans, an empty `end` means the keys that start with `begin`.
  static Span Range(ByteView begin, ByteView end) {
    return {end.empty() ? Kind::kPrefix : Kind::kRange, Bytes(begin), Bytes(end)};
  }

  // Whether `key` is in it and is not its first key.
  bool ContainsLater(ByteView key) const {
    if (kind == Kind::kKey || key <= begin) return false;
    return kind == Kind::kPrefix ? key.starts_with(begin) : key < end;
  }
  bool Overlaps(ByteView prefix) const {
    return begin.starts_with(prefix) || ContainsLater(prefix);
  }
  friend bool operator==(const Span&, const Span&) = default;
};

struct Access {
  Claim claim = {};
  std::vector<Span> reads = {};
  std::vector<Span> writes = {};
};

// Compares count as reads.
inline Access AccessOf(const state::Transaction& transaction, Claim claim) {
  Access access{std::move(claim), {}, {}};
  for (const state::Compare& compare : transaction.compares) {
    const bool is_range = compare.kind == state::Compare::Kind::kRangeEmpty;
    access.reads.push_back(is_range ? Span::Range(compare.key, compare.end)
                                    : Span::Key(compare.key));
  }
  for (const Bytes& key : transaction.else_reads) access.reads.push_back(Span::Key(key));
  for (const state::Op& op : transaction.then_ops) access.writes.push_back(Span::Key(op.key));
  return access;
}

// Calls `visit` for each element of an ordered map or multimap whose key is a prefix of `key`.
template <typename Map, typename Visit>
void ForEachPrefixOf(Map& map, ByteView key, const Visit& visit) {
  for (auto after = map.upper_bound(key); after != map.begin();) {
    const auto at = std::prev(after);
    const ByteView found = at->first;
    if (key.starts_with(found)) {
      visit(*at);
      after = at;
      continue;
    }
    // Any earlier prefix of the key is also a prefix of what was found.
    key = key.substr(0, static_cast<size_t>(std::ranges::mismatch(key, found).in1 - key.begin()));
    after = map.upper_bound(key);
  }
}

// The same for each element whose key, as a prefix, overlaps `span`.
template <typename Map, typename Visit>
void ForEachOverlap(Map& map, const Span& span, const Visit& visit) {
  if (map.empty()) return;
  ForEachPrefixOf(map, span.begin, visit);
  if (span.kind == Span::Kind::kKey) return;
  for (auto at = map.upper_bound(span.begin); at != map.end() && span.ContainsLater(at->first);
       ++at) {
    visit(*at);
  }
}

}  // namespace metaring::lease

#endif  // METARING_KVNODE_LEASE_ACCESS_H_
