// SPDX-License-Identifier: Apache-2.0
//
// Departures: the directories that have left the watched tree, while events from before their moves
// may still be undelivered. It is a plain value and part of the cursor.
//
// A fence is the end of every slot's change list, read after a move. A transaction that is decided
// beyond the fence follows the move, so a directory is forgotten once the cursor has passed its
// fence. There is one fence at a time. Directories that leave meanwhile wait for the next one.
#ifndef METARING_FUSEFS_EVENTS_DEPARTURES_H_
#define METARING_FUSEFS_EVENTS_DEPARTURES_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <span>

#include "fusefs/meta/inode.h"

namespace metaring::fusefs {

// A set takes this many directories, then as many of their new parents, and then the volume's root.
inline constexpr size_t kDeparturesExactMax = 64;
inline constexpr size_t kFenceSlotsMax = 256;

struct Departures {
  std::set<Ino> fenced = {};
  std::set<Ino> waiting = {};
  std::map<SlotId, uint64_t> fence = {};  // only the slots in which the cursor is before it
  bool has_any = false;                   // since the watch started, including forgotten ones

  void Add(Ino directory, Ino new_parent);
  // Forgets what a cursor at `positions` no longer needs.
  void Pass(std::span<const uint64_t> positions);
  bool NeedsFence() const { return fenced.empty() && !waiting.empty(); }
  // Requires NeedsFence. `ends` was read after the waiting directories moved. They go on waiting if
  // `positions` is behind in more than kFenceSlotsMax slots.
  void SetFence(std::span<const uint64_t> ends, std::span<const uint64_t> positions);

  // Of an undelivered commit.
  bool IsBeyondFence(SlotId slot, uint64_t position) const;
  // Whether a member may stand for directories below it.
  bool IsCoarse() const;

  friend bool operator==(const Departures&, const Departures&) = default;
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_EVENTS_DEPARTURES_H_
