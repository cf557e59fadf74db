// SPDX-License-Identifier: Apache-2.0
//
// PeerPace: who answers later than others do. Of each peer one question at a time is timed: entries
// that it has to acknowledge, or a round of reads. What is usual is what the quickest peer takes,
// so that nobody is late when everybody is busy.
#ifndef METARING_KVNODE_STRONG_GROUP_PEER_PACE_H_
#define METARING_KVNODE_STRONG_GROUP_PEER_PACE_H_

#include <cstdint>
#include <map>
#include <set>

#include "kvnode/base/ids.h"

namespace metaring::strong {

// A question: entries of a group up to an index, or (group zero) a round.
struct Question {
  GroupId group;
  uint64_t number = 0;
};

// One caller. Times are of one monotonic clock.
class PeerPace {
 public:
  void Asked(NodeId peer, Question question, int64_t now_ns);
  // What answers a question answers those of the same group before it.
  void Answered(NodeId peer, Question question, int64_t now_ns);
  // Nothing that was asked will be answered: the way to the peer was closed.
  void Forget(NodeId peer) { peers_.erase(peer); }

  // What an answer may take now, before others are to be asked.
  int64_t PatienceNanos() const;
  // Who takes longer, usually or with the question that is open.
  std::set<NodeId> Late(int64_t now_ns) const;

 private:
  struct Pace {
    int64_t usual_ns = 0;  // smoothed; zero: never answered
    int64_t asked_ns = 0;  // of the open question; zero: there is none
    Question open;
  };
  std::map<NodeId, Pace> peers_;
};

}  // namespace metaring::strong

#endif  // METARING_KVNODE_STRONG_GROUP_PEER_PACE_H_
