// SPDX-License-Identifier: Apache-2.0
//
// The version of a file as programs see it in the file service and in libmetaring.
#ifndef METARING_FUSEFS_OPS_FILE_VERSION_H_
#define METARING_FUSEFS_OPS_FILE_VERSION_H_

#include <cstdint>

#include "fusefs/ops/ops.h"
#include "kvnode/base/random.h"

namespace metaring::fusefs {

inline uint64_t MixBits(uint64_t state, uint64_t more) {
  return Random(Random(state).Next() ^ more).Next();
}

// Identifies one state of one object. It has 53 bits, so JSON keeps it exact. 0 if Node::version is
// 0; no object has that version.
uint64_t FileVersion(const Node& node);

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_OPS_FILE_VERSION_H_
