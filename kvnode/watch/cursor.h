// SPDX-License-Identifier: Apache-2.0
//
// Cursor: how far a watcher has read each slot of a keyspace. Users see it as opaque text, whose
// grammar is in cursor.cc. It does not depend on the filter, and nodes keep no state for it.
//
// A cursor also identifies the history that it came from, by the hash of each slot's position
// (state/change_list.h). To stay short, its text holds only the XOR of those hashes. A resumed
// cursor learns the single hashes from the nodes again, and is rejected if they do not add up.
#ifndef METARING_KVNODE_WATCH_CURSOR_H_
#define METARING_KVNODE_WATCH_CURSOR_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "kvnode/base/ids.h"
#include "kvnode/base/result.h"
#include "kvnode/watch/commit.h"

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
  // By slot: the hash of its position, once it is known. It is empty while none is.
  std::vector<std::optional<ChainHash>> hashes{};
  // The XOR of the hashes that are not known yet. Absent: any hashes are accepted.
  std::optional<ChainHash> expected{};
  // The hashes of commits after `positions` that were consumed in part or out of order. Never 0.
  std::map<std::pair<SlotId, uint64_t>, ChainHash> pins{};

  // Learns the hashes in a batch, before the batch is consumed. kTrimmed: the batch is from another
  // history. A resumed cursor may notice that only when every slot has been heard from.
  Status Check(const Batch& batch);
  // Moves one slot to the end of the commit at `position`.
  void Advance(SlotId slot, uint64_t position, ChainHash hash);
  // Notes that some changes of `commit` were consumed although its slot stands before it.
  void Pin(const Commit& commit);
  friend bool operator==(const Cursor&, const Cursor&) = default;
};

// Letters, digits, '-' and '_'. It starts with a letter.
std::string FormatCursor(const Cursor& cursor);
// kInvalidArgument, also for text that was cut short or mistyped.
Result<Cursor> ParseCursor(std::string_view text);

}  // namespace metaring::watch

#endif  // METARING_KVNODE_WATCH_CURSOR_H_
