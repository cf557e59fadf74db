// SPDX-License-Identifier: Apache-2.0
//
// Cursor: how far a watcher has read each slot of a keyspace. Users see it as opaque text, whose
// grammar is in cursor.cc. It does not depend on the filter, and nodes keep no state for it.
#ifndef METARING_KVNODE_WATCH_CURSOR_H_
#define METARING_KVNODE_WATCH_CURSOR_H_

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "kvnode/base/ids.h"
#include "kvnode/base/result.h"

namespace metaring::watch {

inline constexpr size_t kCursorSlotsMax = 65'536;
inline constexpr size_t kCursorTextBytesMax = 2 << 20;
inline constexpr uint64_t kPositionMax = (uint64_t{1} << 60) - 1;

// The history that positions refer to.
struct Origin {
  uint32_t keyspace = 0;  // a hash of the cluster id and the keyspace id
  uint64_t recovery = 0;  // ClusterMap::recovery_epoch
  friend bool operator==(const Origin&, const Origin&) = default;
};

struct Cursor {
  Origin origin{};
  // By slot: the position of the last commit that was consumed. One entry for each slot of the
  // ring.
  std::vector<uint64_t> positions{};
  // Slots that stand between two events of their next commit: its changes with an index below this
  // one were consumed too. Never 0.
  std::map<SlotId, uint32_t> partial{};

  // Moves one slot to the end of the commit at `position`.
  void Advance(SlotId slot, uint64_t position);
  friend bool operator==(const Cursor&, const Cursor&) = default;
};

// Letters, digits, '-' and '_'. It starts with a letter.
std::string FormatCursor(const Cursor& cursor);
// kInvalidArgument, also for text that was cut short or mistyped.
Result<Cursor> ParseCursor(std::string_view text);

}  // namespace metaring::watch

#endif  // METARING_KVNODE_WATCH_CURSOR_H_
