// SPDX-License-Identifier: Apache-2.0
//
// Refinement: a search near an allocation for one that keeps both promises, of loads and of moves.
// The rules of unit_ring.h and rack_share.h each see one level, racks or the nodes of one; this
// sees what is promised, by the very walk that makes lists, and knows no rule at all: it gives
// tokens to other nodes on trial (threshold accepting; Dueck and Scheuer, 1990). What a change may
// still move goes to relieve those near the bound, so that not many reach it in the same change.
#ifndef METARING_KVNODE_PLACEMENT_REFINEMENT_H_
#define METARING_KVNODE_PLACEMENT_REFINEMENT_H_

#include <cstdint>
#include <vector>

#include "kvnode/placement/preference.h"

namespace metaring::placement {

struct RefinementGoal {
  std::vector<RackIndex> racks;    // by node
  std::vector<double> fair_loads;  // by node: slot replicas, > 0
  uint32_t replicas = 0;
  // By slot: the nodes of its list before the change, in its order; kNobody for who is gone.
  std::vector<std::vector<Member>> lists_before;
  // Of what is fair, for replicas and for first replicas.
  double load_min = 0;   // nobody is brought below it
  double load_easy = 0;  // nothing moves to relieve who is below it
  double load_max = 0;
  uint32_t moved_max = 0;  // slot replicas
};

// The best that was found from `holders`, a node for each slot; it may miss the goal. The work is
// bounded, and the same arguments give the same result.
std::vector<Member> Refine(std::vector<Member> holders, const RefinementGoal& goal);

}  // namespace metaring::placement

#endif  // METARING_KVNODE_PLACEMENT_REFINEMENT_H_
