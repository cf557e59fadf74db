// SPDX-License-Identifier: Apache-2.0
//
// Simulation: a whole life of a cluster, made of a seed: how large it is, how its bounds are set,
// who uses it and all that happens to it. While everything goes wrong the invariants are looked at
// after every step; then it is healed, has to go on, and what its clients saw is judged.
#ifndef METARING_TESTS_SIM_SIMULATION_H_
#define METARING_TESTS_SIM_SIMULATION_H_

#include <cstdint>
#include <string>

namespace metaring::sim {

// What clients do: load.h.
enum class LoadKind : uint8_t {
  kKeys,
  kTransactions,
  kHistory,
  kWatches,
  kFiles,
  kLeases,
  kWriteback,
  kMounts,
  kSnapshots,
};

enum class Nodes : uint8_t {
  kFixed,      // faults move replicas at random
  kChanging,   // nodes join, leave, die and return (churn.h), and the controller moves replicas
  kIncidents,  // the same, with `alter` and `recover`; only for loads that use a SimKeyspace
};

struct Report {
  std::string failure;  // the first thing that went wrong; empty: nothing did
  uint64_t trace = 0;   // the same for the same seed and program
  uint64_t steps = 0;
  uint64_t operations = 0;      // of clients, that were judged
  uint64_t entries = 0;         // that were committed
  uint64_t terms = 0;           // that had a leader
  uint64_t snapshots = 0;       // installed
  uint64_t rotted = 0;          // logs
  int64_t longest_call_ns = 0;  // of a client, while nothing went wrong any more
  uint64_t nodes_removed = 0;
  uint64_t nodes_marked_out = 0;
  uint64_t nodes_taken_back = 0;
  uint64_t old_copies = 0;
  uint64_t splits = 0;
  uint64_t recoveries = 0;
};

Report Simulate(uint64_t seed, LoadKind load = LoadKind::kKeys, Nodes nodes = Nodes::kFixed);

}  // namespace metaring::sim

#endif  // METARING_TESTS_SIM_SIMULATION_H_
