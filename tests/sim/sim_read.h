// SPDX-License-Identifier: Apache-2.0
//
// A read as a node's threads do it: the right to try, a look at the state, the question whether it
// may be answered. Between any two of these another moment passes, in which the engine goes on, the
// process is stopped, or a lease ends.
#ifndef METARING_TESTS_SIM_SIM_READ_H_
#define METARING_TESTS_SIM_SIM_READ_H_

#include <functional>
#include <optional>

#include "kvnode/state/layout.h"
#include "kvnode/strong/group/read_table.h"
#include "tests/sim/sim_node.h"

namespace metaring::sim {

struct ReadRequest {
  GroupId group;
  state::Scope scope;
  Bytes key;
  strong::ReadMode mode = strong::ReadMode::kLease;
  Lag step;  // between two moments of it
};
using ReadReply = std::function<void(Result<std::optional<Bytes>>)>;

// Answers once, or never when the node stops.
void ServeRead(SimNode& node, const ReadRequest& request, uint64_t seed, ReadReply reply);

}  // namespace metaring::sim

#endif  // METARING_TESTS_SIM_SIM_READ_H_
