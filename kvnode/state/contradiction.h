// SPDX-License-Identifier: Apache-2.0
//
// Contradiction: compares of a transaction that fail whatever is stored. They are refused, since
// who reads and tries again after a failed compare would do so for ever.
#ifndef METARING_KVNODE_STATE_CONTRADICTION_H_
#define METARING_KVNODE_STATE_CONTRADICTION_H_

#include <cstddef>
#include <optional>
#include <vector>

#include "kvnode/state/command.h"

namespace metaring::state {

// Two compares of one key that no record can meet both, by their places: absent and anything else,
// two versions, two values. Of several such pairs the one that is complete first.
struct Contradiction {
  size_t first = 0;
  size_t second = 0;
};
std::optional<Contradiction> FindContradiction(const std::vector<Compare>& compares);

}  // namespace metaring::state

#endif  // METARING_KVNODE_STATE_CONTRADICTION_H_
