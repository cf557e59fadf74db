// SPDX-License-Identifier: Apache-2.0
//
// DirectoryHistory: the parents that a directory has had, read from the changes of its header in
// the change list of its slot. A watch that lags needs it to tell where an event happened.
#ifndef METARING_FUSEFS_EVENTS_DIRECTORY_HISTORY_H_
#define METARING_FUSEFS_EVENTS_DIRECTORY_HISTORY_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "fusefs/ops/ops.h"
#include "kvnode/watch/watcher.h"

namespace metaring::fusefs {

// Whether the commit's transaction took effect at the commit's position, and not earlier.
inline bool IsDecision(const watch::Commit& commit) {
  return !commit.part || commit.part->home == commit.slot;
}

// One caller. Errors are those of Watcher::ReadSlot.
class DirectoryHistory {
 public:
  // `header` is the directory's present record, or nothing if it was removed. The caller knows that
  // it has not changed since `position` of `slot`, or else calls ReadBackTo.
  DirectoryHistory(Ino directory, SlotId slot, const std::optional<client::Record>& header,
                   uint64_t position = UINT64_MAX);

  // Of the header. The history is up to date while the header has this version. 0: it was removed.
  uint64_t version() const { return version_; }
  SlotId slot() const { return slot_; }
  // Its present place, or the last one before its removal. Nothing: it is not known.
  std::optional<Place> place() const;

  // Includes the changes after `position`.
  Status ReadBackTo(watch::Watcher& watcher, uint64_t position);
  // The parents that it had from position `from` to position `to`. Empty: they are not known.
  std::vector<Ino> Parents(uint64_t from, uint64_t to) const;
  // The position of its first move after `position`, or UINT64_MAX.
  uint64_t NextMove(uint64_t position) const;
  // The last position whose move may have been decided when the slot applied `position`. A move
  // that another slot decides takes effect before this slot lists it.
  uint64_t DecidedBy(uint64_t position) const;

 private:
  // A period under one parent. The first may have begun before its position.
  struct Stay {
    uint64_t position = 0;
    bool is_decided_here = true;
    Place place = {};  // with the last name
  };
  static void Append(std::vector<Stay>& stays, Stay stay);
  static void AppendHeader(std::vector<Stay>& stays, Stay stay, ByteView raw);

  Ino directory_;
  SlotId slot_;
  uint64_t version_;
  uint64_t from_;            // all changes after it are included; 0 once the creation is
  std::vector<Stay> stays_;  // oldest first
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_EVENTS_DIRECTORY_HISTORY_H_
