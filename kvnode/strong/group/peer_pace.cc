// SPDX-License-Identifier: Apache-2.0
#include "kvnode/strong/group/peer_pace.h"

#include <algorithm>

namespace metaring::strong {
namespace {

// Of the quickest peer's usual time, and a little for clocks, timers and thread switches.
constexpr int64_t kPatience = 4;
constexpr int64_t kPatienceMinNanos = 2'000'000;
// Each answer's weight in what is usual is one in so many.
constexpr int64_t kSmoothing = 8;
// An answer that has not come by then never will: the question was lost, or its leadership.
constexpr int64_t kLostNanos = 1'000'000'000;

}  // namespace

void PeerPace::Asked(NodeId peer, Question question, int64_t now_ns) {
  Pace& pace = peers_[peer];
  if (pace.asked_ns != 0 && now_ns - pace.asked_ns < kLostNanos) return;
  pace.asked_ns = now_ns;
  pace.open = question;
}

void PeerPace::Answered(NodeId peer, Question question, int64_t now_ns) {
  const auto at = peers_.find(peer);
  if (at == peers_.end() || at->second.asked_ns == 0) return;
  Pace& pace = at->second;
  if (question.group != pace.open.group || question.number < pace.open.number) return;
  const int64_t took_ns = std::max<int64_t>(now_ns - pace.asked_ns, 1);
  pace.usual_ns =
      pace.usual_ns == 0 ? took_ns : pace.usual_ns + (took_ns - pace.usual_ns) / kSmoothing;
  pace.asked_ns = 0;
}

int64_t PeerPace::PatienceNanos() const {
  int64_t quickest_ns = 0;
  for (const auto& [peer, pace] : peers_) {
    const bool first = quickest_ns == 0 || pace.usual_ns < quickest_ns;
    if (pace.usual_ns != 0 && first) quickest_ns = pace.usual_ns;
  }
  return kPatienceMinNanos + kPatience * quickest_ns;
}

std::set<NodeId> PeerPace::Late(int64_t now_ns) const {
  const int64_t patience_ns = PatienceNanos();
  std::set<NodeId> late;
  for (const auto& [peer, pace] : peers_) {
    const int64_t open_ns = pace.asked_ns == 0 ? 0 : now_ns - pace.asked_ns;
    if (std::max(pace.usual_ns, open_ns) > patience_ns) late.insert(peer);
  }
  return late;
}

}  // namespace metaring::strong
