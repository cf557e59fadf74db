// SPDX-License-Identifier: Apache-2.0
//
// Votes records how the replicas of one slot have answered one request.
#ifndef METARING_KVNODE_EVENTUAL_VOTES_H_
#define METARING_KVNODE_EVENTUAL_VOTES_H_

#include <string>
#include <vector>

#include "kvnode/eventual/context.h"

namespace metaring::eventual {

class Votes {
 public:
  // kOtherMap and kOldGeneration leave the vote open, since asking again may succeed.
  void Note(NodeId node, Verdict verdict);
  // An acceptance with SlotReply::is_unordered.
  void NoteUnordered(NodeId node);
  void Clear() { verdicts_.clear(); }

  bool HasVoted(NodeId node) const { return Find(node) != nullptr; }
  bool HasAccepted(NodeId node) const;
  bool HasDamage(NodeId node) const;
  bool HasRefusal(Verdict verdict) const;
  bool HasUnordered() const;
  // The same votes, with each unordered acceptance as a refusal.
  Votes OnlyOrdered() const;
  // Whether the node can still be expected to vote.
  bool Awaits(const Context& context, NodeId node) const {
    return !HasVoted(node) && context.IsReachable(node);
  }

  quorum::Tally Count(const Context& context, placement::Consistency level, quorum::Access access,
                      const SlotReplicas& sets) const;
  // The error for a tally that is not met, with the reasons that replicas gave.
  Error Explain(const Context& context, placement::Consistency level, const quorum::Tally& tally,
                bool maybe_applied) const;
  // Those reasons, each after a semicolon.
  std::string Reasons() const;

 private:
  struct Entry {
    NodeId node{};
    Verdict verdict = Verdict::kOk;
    bool is_unordered = false;
  };

  const Entry* Find(NodeId node) const;

  std::vector<Entry> verdicts_;
};

// kNoSpace, for a write that these nodes have refused and none has applied.
Error OutOfSpace(const KeyspaceLayout& keyspace, const std::vector<NodeId>& nodes);

// When to ask again and when to give up, in milliseconds of the monotonic clock.
class Timer {
 public:
  Timer() = default;
  Timer(const Context& context, size_t bytes)
      : interval_(Context::Allowing(context.options.resend_ms, bytes)),
        resend_at_(context.NowMillis() + interval_),
        deadline_(context.NowMillis() + context.TimeoutMillisFor(bytes)) {}

  bool HasExpired(int64_t now) const { return now >= deadline_; }
  // True once for each time that a resend is due.
  bool TakeResend(int64_t now);
  // Makes the next resend due at the next tick or so.
  void Hurry(int64_t now);
  // Lengthens the time between resends to at least `interval`, starting now.
  void SlowDown(int64_t now, int64_t interval);
  void ExpireAt(int64_t deadline) { deadline_ = deadline; }

 private:
  int64_t interval_ = 0;
  int64_t resend_at_ = 0;
  int64_t deadline_ = 0;
};

}  // namespace metaring::eventual

#endif  // METARING_KVNODE_EVENTUAL_VOTES_H_
