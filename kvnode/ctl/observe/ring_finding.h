// SPDX-License-Identifier: Apache-2.0
//
// Whether a cluster has outgrown its ring, whose size is fixed when the cluster is created.
#ifndef METARING_KVNODE_CTL_OBSERVE_RING_FINDING_H_
#define METARING_KVNODE_CTL_OBSERVE_RING_FINDING_H_

#include <cstddef>
#include <cstdint>
#include <optional>

#include "kvnode/findings/finding.h"

namespace metaring::ctl {

// A warning if the ring has fewer than placement::kSlotsPerNodeMin slots for each of `nodes`.
std::optional<findings::Finding> RingFinding(uint32_t ring_size, size_t nodes);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_OBSERVE_RING_FINDING_H_
