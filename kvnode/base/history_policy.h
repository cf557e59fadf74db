// SPDX-License-Identifier: Apache-2.0
//
// HistoryPolicy says which versions of a key a keyspace keeps. It is part of the cluster map, and
// travels with each write, so that replicas apply it without looking at their own copy of the map.
#ifndef METARING_KVNODE_BASE_HISTORY_POLICY_H_
#define METARING_KVNODE_BASE_HISTORY_POLICY_H_

#include <cstdint>

namespace metaring {

inline constexpr uint32_t kKeepVersionsMax = 1000;
// Of a TTL and of HistoryPolicy::keep_for_ms.
inline constexpr int64_t kLifetimeMillisMax = int64_t{3650} * 24 * 3600 * 1000;

struct HistoryPolicy {
  uint32_t keep_versions = 0;  // of each key, the newest included; 0: history is off
  int64_t keep_for_ms = 0;     // after a version was replaced; 0: no age limit
  // Grows with every change of the fields above; the higher one wins. 0: history was never on.
  // 1: it has been on, unchanged, since the keyspace was created empty.
  uint32_t epoch = 0;

  bool IsOn() const { return keep_versions != 0; }
  // Whether a key with fewer than keep_versions versions still has all that it ever had.
  bool TrimsByCountAlone() const { return epoch == 1 && keep_for_ms == 0; }
  // Whether a version that was replaced at `replaced_ms` is too old. A deletion that is the newest
  // version counts as replaced at its own time.
  bool HasAged(int64_t replaced_ms, int64_t now_ms) const {
    return keep_for_ms != 0 && replaced_ms + keep_for_ms <= now_ms;
  }

  bool operator==(const HistoryPolicy&) const = default;
};

}  // namespace metaring

#endif  // METARING_KVNODE_BASE_HISTORY_POLICY_H_
