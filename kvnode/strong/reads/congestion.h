// SPDX-License-Identifier: Apache-2.0
//
// Congestion tells how long this node's heartbeats have lately taken to be answered.
//
// In an overloaded cluster fixed timeouts cause retries and elections, whose messages keep it
// overloaded. A large cluster therefore stretches its timeouts by this figure, as Lifeguard does
// (Dadgar et al., 2018). It is a median, so that one slow peer does not delay failovers.
#ifndef METARING_KVNODE_STRONG_READS_CONGESTION_H_
#define METARING_KVNODE_STRONG_READS_CONGESTION_H_

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>

namespace metaring::strong {

// One caller.
class Congestion {
 public:
  explicit Congestion(int64_t lease_ns) : lease_ns_(lease_ns) {}

  void Note(int64_t round_trip_ns, int64_t now_ns) {
    samples_[next_++ % samples_.size()] = {std::min(round_trip_ns, kLeasesMax * lease_ns_), now_ns};
  }

  // Samples that are missing or old count as zero.
  int64_t RoundTripNanos(int64_t now_ns) const {
    std::array<int64_t, kSamples> recent{};
    std::ranges::transform(samples_, recent.begin(), [&](const Sample& each) {
      return now_ns - each.at_ns < kAgeLeasesMax * lease_ns_ ? each.round_trip_ns : 0;
    });
    std::ranges::sort(recent);
    return recent[kSamples / 2];
  }

 private:
  static constexpr size_t kSamples = 5;
  static constexpr int64_t kLeasesMax = 4;
  static constexpr int64_t kAgeLeasesMax = 15;
  struct Sample {
    int64_t round_trip_ns = 0;
    int64_t at_ns = 0;
  };

  const int64_t lease_ns_;
  std::array<Sample, kSamples> samples_{};
  size_t next_ = 0;
};

}  // namespace metaring::strong

#endif  // METARING_KVNODE_STRONG_READS_CONGESTION_H_
