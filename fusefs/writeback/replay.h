// SPDX-License-Identifier: Apache-2.0
//
// Replay: decides the steps of a batch again, after the mount has lost the leases that protected
// it. This is Coda's reintegration (Kistler and Satyanarayanan, 1992).
//
// A step is accepted if every record that it was based on is still the same. Other changes in the
// same directory, and new access times, do not matter. A step that builds on a rejected one finds
// other records than it expects, and is rejected too. So is the creation of a file whose rename is
// rejected.
#ifndef METARING_FUSEFS_WRITEBACK_REPLAY_H_
#define METARING_FUSEFS_WRITEBACK_REPLAY_H_

#include <span>
#include <vector>

#include "fusefs/writeback/step.h"

namespace metaring::fusefs::writeback {

struct Replay {
  // The accepted steps. It compares all that they were decided on, so plan again if it fails.
  client::Transaction transaction = {};
  std::vector<size_t> rejected = {};  // indexes of steps, ascending
};

// Reads from `kv`, which must not cache, and changes nothing.
Result<Replay> PlanReplay(std::span<const Step> steps, client::Kv& kv);

}  // namespace metaring::fusefs::writeback

#endif  // METARING_FUSEFS_WRITEBACK_REPLAY_H_
