// SPDX-License-Identifier: Apache-2.0
//
// Reads: who may read, and when. A read by lease needs nothing but a look at the gate; one by
// ReadIndex joins a round of confirmations that all waiting reads of all groups share (raft/
// confirm.h); while a round is under way the next one gathers, so that with much to read few are
// asked. No more are asked than make majorities, and the others when these are late. Either then
// waits until what it must see is applied. The read itself, and the look at the gate after it, are
// the caller's (read_table.h).
#ifndef METARING_KVNODE_STRONG_READS_READS_H_
#define METARING_KVNODE_STRONG_READS_READS_H_

#include <cstdint>

#include "kvnode/strong/group/shared.h"

namespace metaring::strong {

// One caller.
class Reads {
 public:
  explicit Reads(Shared& shared) : shared_(shared) {}

  void Read(Group& group, ReadMode mode, ReadCallback done);
  // Output::reads.
  void Confirmed(Group& group, const raft::ConfirmedReads& confirmed);
  // Answers what may be read now. Called when something was applied, or a gate has moved.
  void Serve(Group& group);
  // A tick of a group with waiting reads: rounds that nobody answered are repeated.
  void Tick(Group& group);

  void ReceiveQuestion(NodeId from, const Confirmation& question);
  void ReceiveConfirmation(NodeId from, const Confirmation& confirmation);
  // Puts the round that reads have joined into the outbox, unless one is under way.
  void Ask();
  // A round is under way, and AskOthers to be called now and then.
  bool Asks() const { return asked_.answers_missing > 0; }
  // When its answers are late: all are asked, in a new round.
  void AskOthers();

 private:
  static constexpr uint32_t kRepeatTicks = 2;

  // The last round that was sent, until enough have answered for most groups to have their
  // majority.
  struct Asked {
    raft::RoundId round;
    size_t answers_missing = 0;
    size_t unconfirmed = 0;  // groups, as far as answers have come; zero when all were asked
    int64_t at_ns = 0;
    std::vector<GroupId> groups;  // for each of whom it was asked
  };

  // Lets it join the open round, if it needs one. True: it is answered.
  bool Advance(Group& group, WaitingRead& read);
  void Join(Group& group, bool everybody);
  // Reads whose round has not confirmed them join the open one, too; either may do it.
  void Repeat(Group& group);
  void RepeatAsked();
  void Answer(WaitingRead& read, Result<ReadTicket> ticket);

  Shared& shared_;
  raft::ConfirmRounds rounds_;
  bool asking_ = false;     // the open round has a group
  bool everybody_ = false;  // and more are asked than it needs
  Asked asked_;
};

}  // namespace metaring::strong

#endif  // METARING_KVNODE_STRONG_READS_READS_H_
