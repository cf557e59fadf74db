// SPDX-License-Identifier: Apache-2.0
//
// FileCursor: which directory is watched, and which commits have been delivered. Its text is
//
//   cursor = 'f' root '.' path_hash '.' started_ms '.' partial_slot '.' partial_events
//            '.' has_split ('.' slot '.' position)* '.' check ':' keyspace
//
// with hexadecimal numbers. The pairs are `ahead`, `check` is 32 bits of xxh3 of the text before
// it, and `keyspace` is a cursor of kvnode/watch.
//
// A pair whose position is above watch::kPositionMax is a note. Release 0.2.0 takes it for a commit
// that never comes and passes it on, so its nodes accept these cursors. The top bits give the kind:
//
//   0001 partial_parts    001 departures.has_any    01 the fence's position in that slot
//   10   a fenced directory                         11 a waiting directory
//
// For example, ".0.8000000000000007.3.4000000000000009" fences directory 7 at position 9 of slot 3.
#ifndef METARING_FUSEFS_EVENTS_FILE_CURSOR_H_
#define METARING_FUSEFS_EVENTS_FILE_CURSOR_H_

#include <cstddef>
#include <cstdint>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "fusefs/events/departures.h"
#include "fusefs/meta/inode.h"
#include "kvnode/base/result.h"
#include "kvnode/watch/cursor.h"

namespace metaring::fusefs {

// The merger stops overtaking at the first number, and one transaction cannot pass the second.
inline constexpr size_t kCommitsAheadSoftMax = 1024;
inline constexpr size_t kCommitsAheadMax = 2048;

struct FileCursor {
  Ino root = {};            // zero once the watched directory has been removed
  uint32_t path_hash = 0;   // of the path by which the watch was started
  uint64_t started_ms = 0;  // wall clock
  watch::Cursor keyspace = {};
  // So many events of the transaction that is next in that slot have been delivered.
  SlotId partial_slot = {};
  uint32_t partial_events = 0;
  uint32_t partial_parts = 0;  // from how many parts they were derived, if not from all
  bool has_split = false;      // parts are delivered even if their home part is before the cursor
  // Commits after `keyspace` that have been delivered too, by slot and position.
  std::set<std::pair<SlotId, uint64_t>> ahead = {};
  Departures departures = {};
};

// Ignores repeated, leading and trailing slashes.
uint32_t HashWatchedPath(std::string_view path);

std::string FormatFileCursor(const FileCursor& cursor);
// kInvalidArgument.
Result<FileCursor> ParseFileCursor(std::string_view text);

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_EVENTS_FILE_CURSOR_H_
