// SPDX-License-Identifier: Apache-2.0
#include "kvnode/lease/contention.h"

#include <algorithm>
#include <utility>

namespace metaring::lease {
namespace {

constexpr int64_t kHoldOffMaxNs = 4'000 * kNanosPerMs;
constexpr int kRecallsMax = 6;
constexpr int64_t kRecallsKeptNs = 10'000 * kNanosPerMs;
constexpr int64_t kReservedNs = 2'000 * kNanosPerMs;  // twice the clients' longest backoff

// A single recall is normal use, such as one file added to a directory that others have listed.
// The first hold-off is short, because it makes every path through a directory wait for the leader.
int64_t HoldOffNs(int recalls) {
  return recalls < 2 ? 0 : kHoldOffMaxNs >> 2 * (kRecallsMax - recalls);
}

}  // namespace

void Contention::NoteGrant(ByteView prefix) {
  if (const auto at = recalls_.find(prefix); at != recalls_.end()) at->second.granted_since = true;
}

void Contention::NoteRecall(const Bytes& prefix, int64_t now_ns) {
  if (recalls_.size() >= kPrefixesMax && !recalls_.contains(prefix)) {
    recalls_.erase(std::ranges::min_element(recalls_, {},
                                            [](const auto& each) { return each.second.last_ns; }));
  }
  Recalls& recalls = recalls_[prefix];
  if (now_ns - recalls.last_ns > kRecallsKeptNs) recalls = {};
  if (std::exchange(recalls.granted_since, false)) {
    recalls.count = std::min(recalls.count + 1, kRecallsMax);
  }
  recalls.last_ns = now_ns;
}

void Contention::Reserve(const Access& access, int64_t now_ns) {
  Prune(now_ns);
  const int64_t until_ns = now_ns + kReservedNs;
  for (const Span& span : access.writes) ReserveSpan({span, true, access.claim.caller, until_ns});
  for (const Span& span : access.reads) ReserveSpan({span, false, access.claim.caller, until_ns});
}

void Contention::ReserveSpan(Reserved reserved) {
  for (Reserved& each : reserved_) {
    if (each.span != reserved.span || each.is_write != reserved.is_write) continue;
    if (each.caller != reserved.caller) each.caller = {};
    each.until_ns = reserved.until_ns;
    return;
  }
  const size_t bytes = reserved.span.begin.size() + reserved.span.end.size();
  if (reserved_.size() >= kReservedMax || bytes > 2 * kPrefixBytesMax) {
    all_reserved_until_ns_ = reserved.until_ns;
    return;
  }
  reserved_.push_back(std::move(reserved));
}

bool Contention::Allows(const Caller& caller, const Want& want, int64_t now_ns) const {
  if (now_ns < all_reserved_until_ns_) return false;
  const auto at = recalls_.find(want.prefix);
  if (at != recalls_.end() && now_ns < at->second.last_ns + HoldOffNs(at->second.count)) {
    return false;
  }
  return std::ranges::none_of(reserved_, [&](const Reserved& each) {
    return now_ns < each.until_ns && each.caller != caller &&
           (each.is_write || want.mode == Mode::kWrite) && each.span.Overlaps(want.prefix);
  });
}

void Contention::Prune(int64_t now_ns) {
  std::erase_if(reserved_, [&](const Reserved& each) { return each.until_ns <= now_ns; });
  std::erase_if(recalls_,
                [&](const auto& each) { return now_ns - each.second.last_ns > kRecallsKeptNs; });
}

}  // namespace metaring::lease
