// SPDX-License-Identifier: Apache-2.0
//
// One seeded run. Clients read and write at all levels while nodes crash, lose their disks, join,
// leave and go out, the replication factor changes, clocks drift, and the network drops, delays and
// partitions. Every read at QUORUM or ALL must fail or reflect the acknowledged writes, however
// many disks were lost. Only a forced recovery, or giving up lost slots, excuses the writes before
// it. After the faults end, the replicas must agree, reflect every acknowledged write, and hold no
// tombstone, hint or stray slot.
#ifndef METARING_TESTS_SIM_EVENTUAL_RANDOM_RUN_H_
#define METARING_TESTS_SIM_EVENTUAL_RANDOM_RUN_H_

#include <cstdint>
#include <string>

namespace metaring::sim::eventual_world {

struct RunReport {
  std::string failure{};  // empty: none
  uint64_t trace = 0;
  uint64_t writes_acknowledged = 0;
  uint64_t reads_checked = 0;
  uint64_t tombstones_purged = 0;  // while faults went on
  uint64_t map_epochs = 0;
};

// Odd seeds use lww, even ones siblings.
RunReport RunRandomly(uint64_t seed);

}  // namespace metaring::sim::eventual_world

#endif  // METARING_TESTS_SIM_EVENTUAL_RANDOM_RUN_H_
