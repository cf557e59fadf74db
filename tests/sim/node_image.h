// SPDX-License-Identifier: Apache-2.0
//
// A copy of a simulated node's data directory.
#ifndef METARING_TESTS_SIM_NODE_IMAGE_H_
#define METARING_TESTS_SIM_NODE_IMAGE_H_

#include <map>
#include <string>

#include "tests/sim/sim_node.h"

namespace metaring::sim {

struct NodeImage {
  std::map<std::string, Bytes> files;
  std::map<Bytes, Bytes> pairs;  // of the store
};

NodeImage ImageOf(SimNode& node);
// The node is down, and its disk has space.
void RestoreImage(SimNode& node, const NodeImage& image);

}  // namespace metaring::sim

#endif  // METARING_TESTS_SIM_NODE_IMAGE_H_
