// SPDX-License-Identifier: Apache-2.0
//
// What the comparison of a group's replicas came to (scrubber.h).
#ifndef METARING_KVNODE_STRONG_INTEGRITY_VERIFICATION_H_
#define METARING_KVNODE_STRONG_INTEGRITY_VERIFICATION_H_

#include <cstdint>
#include <map>
#include <vector>

#include "kvnode/base/ids.h"

namespace metaring::strong {

enum class CheckOutcome : uint8_t {
  kEqual = 1,
  kIncomplete = 2,  // some replicas were not compared
  kDamaged = 3,     // a replica has a damaged record; it is rebuilt if there is another
  kDiverged = 4,    // undamaged replicas differ; the group is stopped
};

struct GroupCheck {
  CheckOutcome outcome = CheckOutcome::kEqual;
  std::vector<NodeId> damaged;
  std::vector<NodeId> missing;  // not compared
  uint64_t records = 0;         // in the leader's replica
};

struct Verification {
  uint64_t pending = 0;  // groups that were asked for and have no result yet
  std::map<GroupId, GroupCheck> groups;
};

}  // namespace metaring::strong

#endif  // METARING_KVNODE_STRONG_INTEGRITY_VERIFICATION_H_
