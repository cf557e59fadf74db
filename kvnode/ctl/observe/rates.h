// SPDX-License-Identifier: Apache-2.0
//
// What a cluster has done between two looks at its counters, by node, keyspace, client and method:
// values in, values out. `kvctl top` shows it.
#ifndef METARING_KVNODE_CTL_OBSERVE_RATES_H_
#define METARING_KVNODE_CTL_OBSERVE_RATES_H_

#include <array>
#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace metaring::ctl {

// The counters of each node that has answered, as `stats` names them, by the node's name.
struct Reading {
  std::chrono::steady_clock::time_point at;
  std::map<std::string, std::map<std::string, int64_t>> nodes;
  size_t silent = 0;  // nodes that did not answer
};

enum class By : uint8_t { kNode, kKeyspace, kClient, kMethod };
inline constexpr size_t kBys = 4;
// "node", "keyspace", "client", "method".
const char* ByName(By by);

// In a second, between the two readings.
struct Rate {
  std::string name;
  double requests = 0;
  double reads = 0;
  double writes = 0;
  double failed = 0;
  std::optional<double> mean_ms;  // nothing: there were none
  // Of a hundred requests, the slowest but one took at most this; only of nodes and methods.
  std::optional<double> p99_ms;
};

struct Rates {
  double seconds = 0;
  Rate total;
  std::array<std::vector<Rate>, kBys> by;  // those that had requests, in no order
};

// A node that is only in one of them, or was started anew between them, counts from the next time
// on.
Rates RatesBetween(const Reading& before, const Reading& after);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_OBSERVE_RATES_H_
