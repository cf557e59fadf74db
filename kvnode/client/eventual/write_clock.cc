// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/eventual/write_clock.h"

#include <algorithm>

namespace metaring::client {
namespace {

constexpr std::chrono::seconds kReadingAgesAfter{2};
constexpr std::chrono::seconds kReadingExpiresAfter{10};

}  // namespace

WriteClock::Reading WriteClock::Check(TimePoint now) {
  const MutexLock lock(mutex_);
  if (reading_ == 0 || now - read_at_ > kReadingExpiresAfter) return Reading::kMissing;
  if (now - std::max(read_at_, refreshed_at_) < kReadingAgesAfter) return Reading::kFresh;
  refreshed_at_ = now;
  return Reading::kAging;
}

void WriteClock::Set(uint64_t stamp, TimePoint received) {
  const MutexLock lock(mutex_);
  reading_ = stamp;
  read_at_ = received;
}

void WriteClock::Reset() {
  const MutexLock lock(mutex_);
  reading_ = 0;
  highest_ = 0;
}

void WriteClock::Observe(uint64_t stamp) {
  uint64_t known = highest_.load(std::memory_order_relaxed);
  while (stamp > known && !highest_.compare_exchange_weak(known, stamp)) {
  }
}

uint64_t WriteClock::TimeAt(TimePoint now) const {
  if (reading_ == 0 || now <= read_at_) return reading_;
  const auto elapsed = static_cast<uint64_t>(
      std::chrono::duration_cast<std::chrono::microseconds>(now - read_at_).count());
  // A client whose clock runs fast must not pull the cluster's stamps ahead.
  return reading_ + elapsed - elapsed / 2000;
}

void WriteClock::NoteAbandoned(uint64_t key_hash, uint64_t stamp_max, TimePoint now) {
  const MutexLock lock(mutex_);
  const uint64_t time = std::max(TimeAt(now), highest_.load());
  std::erase_if(abandoned_, [time](const auto& each) { return each.second < time; });
  uint64_t& bound = abandoned_[key_hash];
  // A bound further ahead could exceed the nodes' skew limit.
  bound = std::max(bound, std::min(stamp_max, time + kStampWindowUs));
}

uint64_t WriteClock::NextLowerBound(uint64_t key_hash, TimePoint now) {
  const MutexLock lock(mutex_);
  const uint64_t bound = std::max(TimeAt(now), highest_.load() + 1);
  Observe(bound);
  const auto found = abandoned_.find(key_hash);
  return found == abandoned_.end() ? bound : std::max(bound, found->second + 1);
}

}  // namespace metaring::client
