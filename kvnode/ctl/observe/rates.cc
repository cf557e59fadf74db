// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/observe/rates.h"

#include <algorithm>
#include <charconv>
#include <cstdlib>
#include <iterator>
#include <limits>
#include <string_view>
#include <utility>

#include "kvnode/ctl/observe/counter_name.h"

namespace metaring::ctl {
namespace {

constexpr double kPercentile = 0.99;
constexpr double kMicrosPerMilli = 1e3;

// What nodes ask each other (thrift/node.thrift) is in the list of methods, and counts nowhere
// else: it follows from what clients ask.
bool IsOfNodes(std::string_view method) {
  constexpr std::string_view kMethods[] = {"adopt",     "deliver",  "fetch_map",
                                           "heartbeat", "identify", "slot_step"};
  return std::find(std::begin(kMethods), std::end(kMethods), method) != std::end(kMethods);
}

// What was counted between the readings, of one thing.
struct Sum {
  double done = 0;
  double failed = 0;
  double reads = 0;
  double writes = 0;
  double micros = 0;
  double measured = 0;              // requests that `micros` are of
  std::map<double, double> within;  // by the bound in microseconds that they just kept
};

using Sums = std::map<std::string, Sum>;

// Of a histogram, a bucket that nothing new fell into is not told: it has what the one below has.
using Buckets = std::map<double, int64_t>;

int64_t At(const Buckets& buckets, double bound) {
  const auto above = buckets.upper_bound(bound);
  return above == buckets.begin() ? 0 : std::prev(above)->second;
}

double BoundOf(std::string_view text) {
  int64_t bound = 0;
  const auto parsed = std::from_chars(text.data(), text.data() + text.size(), bound);
  return parsed.ec == std::errc() ? static_cast<double>(bound)
                                  : std::numeric_limits<double>::infinity();
}

// Sums up one node's counters, in the name of the node and of what each is of.
class OfNode {
 public:
  OfNode(const std::string& node, std::array<Sums, kBys>& sums, Sum& total)
      : node_(sums[Index(By::kNode)][node]), sums_(sums), total_(total) {}

  void Add(const CounterName& counter, int64_t before, int64_t after) {
    const auto more = static_cast<double>(after - before);
    const std::string method(counter.Label("method"));
    const std::string keyspace(counter.Label("keyspace"));
    const std::string client(counter.Label("client"));
    if (counter.name == "metaring_requests_total") {
      for (Sum* sum : OfMethod(method)) {
        (counter.Label("outcome") == "done" ? sum->done : sum->failed) += more;
      }
    } else if (counter.name == "metaring_request_duration_microseconds_sum") {
      for (Sum* sum : OfMethod(method)) sum->micros += more;
    } else if (counter.name == "metaring_request_duration_microseconds_count") {
      for (Sum* sum : OfMethod(method)) sum->measured += more;
    } else if (counter.name == "metaring_request_duration_microseconds_bucket") {
      const double bound = BoundOf(counter.Label("le"));
      before_[method][bound] = before;
      after_[method][bound] = after;
    } else if (counter.name == "metaring_keyspace_requests_total") {
      AddOfKind(counter, more, {&Of(By::kKeyspace, keyspace), &node_, &total_});
    } else if (counter.name == "metaring_client_requests_total") {
      AddOfKind(counter, more, {&Of(By::kClient, client), nullptr, nullptr});
    } else if (counter.name == "metaring_keyspace_request_microseconds_total") {
      Of(By::kKeyspace, keyspace).micros += more;
    } else if (counter.name == "metaring_client_request_microseconds_total") {
      Of(By::kClient, client).micros += more;
    }
  }

  void End() {
    for (auto& [method, after] : after_) {
      // A bucket that was not told before had what the one below had.
      std::erase_if(before_[method], [](const auto& each) { return each.second == 0; });
      double below = 0;
      for (const auto& [bound, count] : after) {
        const auto up_to = static_cast<double>(count - At(before_[method], bound));
        for (Sum* sum : OfMethod(method)) {
          sum->within[bound] += up_to - below;
        }
        below = up_to;
      }
    }
  }

 private:
  static size_t Index(By by) { return static_cast<size_t>(by); }
  Sum& Of(By by, const std::string& name) { return sums_[Index(by)][name]; }
  std::vector<Sum*> OfMethod(const std::string& method) {
    Sum* const of_method = &Of(By::kMethod, method);
    if (IsOfNodes(method)) return {of_method};
    return {of_method, &node_, &total_};
  }

  // The first is of the thing itself; for the others only reads and writes are told apart by this.
  static void AddOfKind(const CounterName& counter, double more, std::array<Sum*, 3> sums) {
    const std::string_view kind = counter.Label("kind");
    for (Sum* sum : sums) {
      if (sum == nullptr) continue;
      if (kind == "read") sum->reads += more;
      if (kind == "write") sum->writes += more;
    }
    (counter.Label("outcome") == "done" ? sums[0]->done : sums[0]->failed) += more;
    sums[0]->measured += more;
  }

  Sum& node_;
  std::array<Sums, kBys>& sums_;
  Sum& total_;
  std::map<std::string, Buckets> before_;  // by method
  std::map<std::string, Buckets> after_;
};

std::optional<double> PercentileOf(const Sum& sum) {
  if (sum.measured <= 0) return std::nullopt;
  double reached = 0;
  for (const auto& [bound, count] : sum.within) {
    reached += count;
    if (reached >= kPercentile * sum.measured) return bound / kMicrosPerMilli;
  }
  return std::nullopt;
}

Rate RateOf(const std::string& name, const Sum& sum, double seconds) {
  Rate rate{name,
            (sum.done + sum.failed) / seconds,
            sum.reads / seconds,
            sum.writes / seconds,
            sum.failed / seconds,
            {},
            PercentileOf(sum)};
  if (sum.measured > 0) rate.mean_ms = sum.micros / sum.measured / kMicrosPerMilli;
  return rate;
}

// Nodes of cluster version 1 compute their start time anew for each reading, so it jitters.
template <typename Counters>
bool HasRestarted(const Counters& before, const Counters& after) {
  constexpr const char* kStartTime = "process_start_time_microseconds";
  constexpr int64_t kJitterMicrosMax = 100'000;
  const auto then = before.find(kStartTime);
  const auto now = after.find(kStartTime);
  if (then == before.end() || now == after.end()) return now != after.end();
  return std::abs(now->second - then->second) > kJitterMicrosMax;
}

}  // namespace

const char* ByName(By by) {
  switch (by) {
    case By::kNode:
      return "node";
    case By::kKeyspace:
      return "keyspace";
    case By::kClient:
      return "client";
    case By::kMethod:
      return "method";
  }
  return "";
}

Rates RatesBetween(const Reading& before, const Reading& after) {
  std::array<Sums, kBys> sums;
  Sum total;
  for (const auto& [node, counters] : after.nodes) {
    const auto former = before.nodes.find(node);
    if (former == before.nodes.end()) continue;
    const auto value_of = [&](const std::string& name) {
      const auto found = former->second.find(name);
      return found == former->second.end() ? 0 : found->second;
    };
    if (HasRestarted(former->second, counters)) continue;
    OfNode sum(node, sums, total);
    for (const auto& [name, value] : counters) {
      sum.Add(CounterName::Parse(name), value_of(name), value);
    }
    sum.End();
  }
  Rates rates;
  rates.seconds = std::chrono::duration<double>(after.at - before.at).count();
  const double seconds = std::max(rates.seconds, 1e-3);
  rates.total = RateOf("", total, seconds);
  for (size_t by = 0; by < kBys; ++by) {
    for (const auto& [name, sum] : sums[by]) {
      if (sum.done + sum.failed > 0) rates.by[by].push_back(RateOf(name, sum, seconds));
    }
  }
  return rates;
}

}  // namespace metaring::ctl
