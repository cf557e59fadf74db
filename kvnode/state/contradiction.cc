// SPDX-License-Identifier: Apache-2.0
#include "kvnode/state/contradiction.h"

#include <map>
#include <utility>

namespace metaring::state {
namespace {

// Both are of one key.
bool Contradict(const Compare& a, const Compare& b) {
  using Kind = Compare::Kind;
  if (a.kind != b.kind) return a.kind == Kind::kAbsent || b.kind == Kind::kAbsent;
  if (a.kind == Kind::kVersion) return a.version != b.version;
  return a.kind == Kind::kValue && a.value != b.value;
}

}  // namespace

std::optional<Contradiction> FindContradiction(const std::vector<Compare>& compares) {
  using Kind = Compare::Kind;
  if (compares.size() < 2) return std::nullopt;
  std::map<std::pair<ByteView, Kind>, size_t> firsts;
  for (size_t i = 0; i < compares.size(); ++i) {
    const Compare& next = compares[i];
    if (next.kind == Kind::kRangeEmpty) continue;
    auto at = firsts.lower_bound({next.key, Kind::kExists});
    for (; at != firsts.end() && at->first.first == next.key; ++at) {
      if (Contradict(compares[at->second], next)) return Contradiction{at->second, i};
    }
    firsts.try_emplace({next.key, next.kind}, i);
  }
  return std::nullopt;
}

}  // namespace metaring::state
