// SPDX-License-Identifier: Apache-2.0
//
// Unsafe recovery of one group: a surviving replica becomes its only voter. The change is an
// ordinary configuration entry, so the log keeps its format and the other survivors follow as
// usual.
#ifndef METARING_KVNODE_STRONG_FORCE_H_
#define METARING_KVNODE_STRONG_FORCE_H_

#include <vector>

#include "kvnode/base/ids.h"
#include "kvnode/base/result.h"
#include "kvnode/raft/ids.h"

namespace metaring::strong {

struct Group;
struct Shared;

struct ForceOrder {
  raft::LogIndex last_index;     // where the log ended when the order was planned
  raft::Term last_term;          // the term of that entry
  raft::Term term;               // the highest term of any surviving replica
  std::vector<NodeId> learners;  // the other surviving replicas
};

// kStale: the log has changed since the order was planned. Other errors as
// raft::Core::ForceConfiguration. An error changes nothing.
Status Force(Shared& shared, Group& group, const ForceOrder& order);

// Forces the replica, with `target` as learners, unless it is a voter and has a majority of its
// voters in `target`. Errors as Force.
Status ForceIfUnelectable(Shared& shared, Group& group, const std::vector<NodeId>& target);

}  // namespace metaring::strong

#endif  // METARING_KVNODE_STRONG_FORCE_H_
