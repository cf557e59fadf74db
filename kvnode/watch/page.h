// SPDX-License-Identifier: Apache-2.0
//
// Page: reads change lists into the batch of one reply. It filters the commits, and bounds both the
// size of the reply and the work spent on commits that do not match.
#ifndef METARING_KVNODE_WATCH_PAGE_H_
#define METARING_KVNODE_WATCH_PAGE_H_

#include <cstddef>
#include <cstdint>

#include "kvnode/state/change_list.h"
#include "kvnode/watch/commit.h"

namespace metaring::watch {

// kInvalidArgument, naming the field and its limit.
Status Validate(const Filter& filter);

// What one slot adds to a page.
struct SlotPage {
  std::vector<Commit> commits{};
  uint64_t position = 0;     // how far it was read
  ChainHash start_hash = 0;  // of the position that it was read from
  ChainHash hash = 0;        // of `position`
  size_t bytes = 0;          // about what the commits take in a reply
  size_t read_bytes = 0;     // of the list, matching or not
};

// How much a slot may add. With `at_least_one`, a commit larger than `bytes` is still read.
struct Room {
  size_t bytes = 0;
  size_t read_bytes = 0;
  bool at_least_one = false;
};

// The commits after `position`, which is at most list.last. `list` is the one in `view`.
// kTrimmed: some of them were dropped. kCorrupt, with its DamagedKey.
Result<SlotPage> ReadSlotPage(const store::View& view, state::Scope scope,
                              const state::ChangeList& list, uint64_t position,
                              const Filter& filter, Room room);

}  // namespace metaring::watch

#endif  // METARING_KVNODE_WATCH_PAGE_H_
