// SPDX-License-Identifier: Apache-2.0
//
// Derives file events from the records that one transaction changed. It relies on the key layout
// alone, so it works for every writer, and for a transaction of any number of operations.
#ifndef METARING_FUSEFS_EVENTS_DERIVE_EVENTS_H_
#define METARING_FUSEFS_EVENTS_DERIVE_EVENTS_H_

#include <cstdint>
#include <span>
#include <vector>

#include "fusefs/events/file_event.h"
#include "kvnode/watch/commit.h"

namespace metaring::fusefs {

// Every record of an entry, inode or directory is smaller.
inline constexpr int64_t kObjectRecordBytesMax = 8 << 10;

// Selects what the functions below need.
inline watch::Filter FileFilter() {
  return {.value_bytes_max = kObjectRecordBytesMax, .previous_values = true, .all_parts = true};
}

// Drops the changes and values that DeriveEvents does not use. Returns when the commit was made by
// its writer's clock, in nanoseconds since 1970, or 0 if it does not say.
int64_t SlimCommit(watch::Commit& commit);

// The net effect of the commits, without paths and cursors. The same commits give the same events.
// A name is vacated before it is taken, and a directory is created before its children and removed
// after them. Only names that are exchanged have no such order. Records that cannot be decoded
// count as absent. `is_split`: the transaction has further parts, which may have written blocks.
std::vector<FileEvent> DeriveEvents(std::span<const watch::Commit> commits, bool is_split = false);

// Whether the change list left out a previous value that DeriveEvents needs.
bool LacksOldRecords(const watch::Commit& commit);

struct DirectoryMove {
  Ino directory;
  Ino from;
  Ino to;
};

// The directories whose headers got another parent.
std::vector<DirectoryMove> DeriveMoves(std::span<const watch::Commit> commits);

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_EVENTS_DERIVE_EVENTS_H_
