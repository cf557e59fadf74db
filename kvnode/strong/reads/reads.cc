// SPDX-License-Identifier: Apache-2.0
#include "kvnode/strong/reads/reads.h"

#include <algorithm>
#include <optional>
#include <utility>

namespace metaring::strong {

using raft::ReadVerdict;

void Reads::Answer(WaitingRead& read, Result<ReadTicket> ticket) {
  shared_.Answer([done = std::move(read.done), ticket = std::move(ticket)]() mutable {
    done(std::move(ticket));
  });
}

void Reads::Read(Group& group, ReadMode mode, ReadCallback done) {
  WaitingRead read{mode, {}, {}, std::move(done)};
  if (group.core.stopped()) {
    return Answer(read, Fail(ErrorCode::kUnavailable, "this replica is stopped"));
  }
  if (mode == ReadMode::kStale) {
    if (!group.erasing && !group.incomplete) return Answer(read, ReadTicket{group.id(), mode, {}});
    return Answer(read,
                  Fail(ErrorCode::kUnavailable, "the replica is being rebuilt from a snapshot"));
  }
  if (!group.Leads()) {
    return Answer(read, Fail(ErrorCode::kUnavailable, "this replica does not lead the group"));
  }
  if (Advance(group, read)) return;
  shared_.WaitingOf(group).reads.push_back(std::move(read));
  shared_.Tick(group);
}

void Reads::Serve(Group& group) {
  if (!group.waiting) return;
  std::vector<WaitingRead>& reads = group.waiting->reads;
  for (WaitingRead& read : reads) {
    if (Advance(group, read)) read.done = nullptr;
  }
  std::erase_if(reads, [](const WaitingRead& read) { return !read.done; });
}

bool Reads::Advance(Group& group, WaitingRead& read) {
  if (read.confirmed) {
    if (group.applied < read.confirmed->read_index) return false;
    Answer(read, ReadTicket{group.id(), ReadMode::kReadIndex, *read.confirmed});
    return true;
  }
  if (read.round != raft::RoundId()) return false;
  if (read.mode == ReadMode::kLease) {
    const ReadVerdict lease =
        group.core.Gate().ByLease(group.applied, shared_.Now(), shared_.host.received);
    if (lease == ReadVerdict::kBehind) return false;
    if (lease == ReadVerdict::kServe) {
      Answer(read, ReadTicket{group.id(), ReadMode::kLease, {}});
      return true;
    }
  }
  read.round = rounds_.open();
  Join(group, false);
  return false;
}

void Reads::Join(Group& group, bool everybody) {
  const auto joined = group.core.ReadIndex(rounds_.open());
  if (group.core.HasOutput()) shared_.Touch(group);
  shared_.Schedule();
  if (!joined) return;  // it leads no more; the round that follows answers who waits
  if (*joined == raft::ReadJoin::kAsk || everybody) {
    const raft::Electorate electorate = group.core.Confirmers(everybody);
    rounds_.Join({group.id(), group.core.term()}, electorate);
    everybody_ = everybody_ || electorate.everybody;
  }
  asking_ = true;
}

void Reads::Confirmed(Group& group, const raft::ConfirmedReads& confirmed) {
  if (!group.waiting) return;
  for (WaitingRead& read : group.waiting->reads) {
    const bool covered = read.round != raft::RoundId() && read.round <= confirmed.through;
    if (covered && !read.confirmed) read.confirmed = confirmed;
  }
}

void Reads::Tick(Group& group) {
  if (!group.waiting || group.waiting->reads.empty()) return;
  if (++group.waiting->read_ticks < kRepeatTicks) return;
  group.waiting->read_ticks = 0;
  asked_.answers_missing = 0;
  Repeat(group);
  Serve(group);
}

void Reads::Repeat(Group& group) {
  if (!group.waiting) return;
  const std::vector<WaitingRead>& reads = group.waiting->reads;
  const bool unanswered = std::any_of(reads.begin(), reads.end(), [&](const WaitingRead& read) {
    return !read.confirmed && read.round != raft::RoundId() && read.round != rounds_.open();
  });
  if (unanswered) Join(group, true);
}

void Reads::AskOthers() {
  if (!Asks() || shared_.Now() - asked_.at_ns < shared_.peer_pace.PatienceNanos()) return;
  asked_.answers_missing = 0;
  RepeatAsked();
  shared_.Schedule();
}

void Reads::RepeatAsked() {
  asked_.unconfirmed = 0;
  // A group is listed once for each peer that was asked. Repeating each of those would multiply
  // the size of every further round.
  std::vector<GroupId> groups = std::exchange(asked_.groups, {});
  std::ranges::sort(groups);
  groups.erase(std::unique(groups.begin(), groups.end()), groups.end());
  for (const GroupId id : groups) {
    if (Group* const group = shared_.Find(id)) Repeat(*group);
  }
}

void Reads::ReceiveQuestion(NodeId from, const Confirmation& question) {
  Confirmation answer{question.round, {}};
  for (const raft::GroupTerm& asked : question.groups) {
    const Group* const group = shared_.Find(asked.group);
    if (group != nullptr && group->core.Follows(from, asked.term)) answer.groups.push_back(asked);
  }
  shared_.outbox.To(from).confirmations.push_back(std::move(answer));
  shared_.Schedule();
}

void Reads::ReceiveConfirmation(NodeId from, const Confirmation& confirmation) {
  shared_.peer_pace.Answered(from, {GroupId(), confirmation.round.value()}, shared_.Now());
  if (confirmation.round == asked_.round && asked_.answers_missing > 0) {
    --asked_.answers_missing;
    asked_.unconfirmed -= std::min(asked_.unconfirmed, confirmation.groups.size());
    shared_.Schedule();
  }
  for (const raft::GroupTerm& confirmed : confirmation.groups) {
    Group* const group = shared_.Find(confirmed.group);
    if (group == nullptr) continue;
    if (group->core.Confirmed(from, confirmation.round, confirmed.term)) shared_.Touch(*group);
  }
}

void Reads::Ask() {
  if (asked_.answers_missing > 0) return;
  // Who was asked does not follow everywhere; others may.
  if (asked_.unconfirmed > 0) RepeatAsked();
  if (!asking_) return;
  asking_ = false;
  const raft::RoundId round = rounds_.open();
  std::vector<raft::ConfirmMessage> messages = rounds_.Seal();
  const bool everybody = std::exchange(everybody_, false);
  // When everybody is asked, one of two answers makes a majority of three.
  const size_t needed = everybody ? (messages.size() + 1) / 2 : messages.size();
  asked_ = {round, needed, 0, shared_.Now(), {}};
  for (raft::ConfirmMessage& message : messages) {
    for (const raft::GroupTerm& asked : message.groups) asked_.groups.push_back(asked.group);
    shared_.peer_pace.Asked(message.peer, {GroupId(), round.value()}, shared_.Now());
    shared_.outbox.To(message.peer).questions.push_back({message.round, std::move(message.groups)});
  }
  if (!everybody) asked_.unconfirmed = asked_.groups.size();
}

}  // namespace metaring::strong
