// SPDX-License-Identifier: Apache-2.0
//
// Moves the values of partial counters to their totals, while clients keep adding to them.
//
// A counter that stands still is deleted under a compare of its version. From a changing one the
// value that was read is subtracted. Only one client may do that: if several subtract the same
// value, each round of corrections multiplies the error. So a client first makes sure that the
// counter's *ticket* exists, and subtracts under a compare of it. Every move deletes the ticket.
#ifndef METARING_FUSEFS_META_COUNTER_MOVES_H_
#define METARING_FUSEFS_META_COUNTER_MOVES_H_

#include <vector>

#include "kvnode/client/kv.h"

namespace metaring::fusefs {

struct CounterMove {
  Bytes from;
  Bytes to;  // in the volume's place
};

// Afterwards the totals include all that the counters had before the call. The counters are in
// fewer than kBatchPlacesMax places. False: some were changing, and may still exist.
Result<bool> MoveCounters(client::Kv& kv, std::vector<CounterMove> moves);

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_META_COUNTER_MOVES_H_
