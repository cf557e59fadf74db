// SPDX-License-Identifier: Apache-2.0
//
// The advisory locks of one file, as they are stored. fusefs/locks has the rules and the protocol.
#ifndef METARING_FUSEFS_META_LOCK_RECORD_H_
#define METARING_FUSEFS_META_LOCK_RECORD_H_

#include <cstddef>
#include <cstdint>
#include <limits>
#include <vector>

#include "fusefs/meta/records.h"

namespace metaring::fusefs {

// The last byte of a lock that extends to the end of the file, however it grows.
inline constexpr int64_t kLockOffsetMax = std::numeric_limits<int64_t>::max();
// Held and waiting locks of one file, over all mounts.
inline constexpr size_t kLocksPerFileMax = 4096;

// Locks of different families never conflict. Process and OFD locks are both kFcntl.
enum class LockFamily : uint8_t { kFcntl, kFlock };
enum class LockMode : uint8_t { kShared, kExclusive };

// A process or an open file description on one mount.
struct LockOwner {
  SessionId session = {};
  uint64_t id = 0;  // chosen by the mount's kernel
  LockFamily family = LockFamily::kFcntl;
  // NOLINTNEXTLINE(modernize-use-nullptr): version 14 takes the literal 0 of the default for one.
  friend auto operator<=>(const LockOwner&, const LockOwner&) = default;
};

struct FileLock {
  LockOwner owner = {};
  LockMode mode = LockMode::kShared;
  int64_t first = 0;              // 0 <= first <= last
  int64_t last = kLockOffsetMax;  // inclusive
  int32_t pid = 0;                // on the owner's host; 0: unknown
  uint64_t ticket = 0;            // of a waiting request, unique within its session; else 0
  bool operator==(const FileLock&) const = default;
};

struct LocksRecord {
  KeyspaceId keyspace = {};  // where it was written; in a copy of the volume the locks are void
  Place place = {};          // the file's name when it was last locked; only for display
  std::vector<FileLock> held = {};
  std::vector<FileLock> waiting = {};  // oldest first

  bool empty() const { return held.empty() && waiting.empty(); }
  size_t size() const { return held.size() + waiting.size(); }
  bool operator==(const LocksRecord&) const = default;
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_META_LOCK_RECORD_H_
