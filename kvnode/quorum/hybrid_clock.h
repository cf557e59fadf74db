// SPDX-License-Identifier: Apache-2.0
//
// A hybrid logical clock (Kulkarni et al., 2014) in one integer. A stamp is a count of microseconds
// since 1970. The clock follows the wall clock, but stays above every stamp that it has issued or
// observed, so a write that follows another gets a higher stamp.
#ifndef METARING_KVNODE_QUORUM_HYBRID_CLOCK_H_
#define METARING_KVNODE_QUORUM_HYBRID_CLOCK_H_

#include <algorithm>
#include <cstdint>

namespace metaring::quorum {

using Stamp = uint64_t;

// One caller. `wall` is the caller's wall clock, as a stamp.
class HybridClock {
 public:
  explicit HybridClock(uint64_t skew_max_micros) : skew_max_(skew_max_micros) {}

  bool IsTooFarAhead(Stamp stamp, Stamp wall) const { return stamp > wall + skew_max_; }

  // The stamp that the next write would get. After the wall clock was set back by more than the
  // skew limit, the clock follows it: other nodes would refuse its stamps otherwise.
  Stamp Next(Stamp wall) const {
    return IsTooFarAhead(last_, wall) ? wall : std::max(wall, last_ + 1);
  }

  // Later stamps will be above this one. False, and no change, if it is beyond the skew limit.
  bool Observe(Stamp stamp, Stamp wall) {
    if (IsTooFarAhead(stamp, wall)) return false;
    last_ = IsTooFarAhead(last_, wall) ? stamp : std::max(last_, stamp);
    return true;
  }

 private:
  uint64_t skew_max_;
  Stamp last_ = 0;
};

}  // namespace metaring::quorum

#endif  // METARING_KVNODE_QUORUM_HYBRID_CLOCK_H_
