// SPDX-License-Identifier: Apache-2.0
//
// What a driver asks of a leader: entries, another membership, another leader, reads.
#include <string>
#include <utility>

#include "kvnode/base/plant.h"
#include "kvnode/raft/core.h"

namespace metaring::raft {
namespace {

tl::unexpected<Error> NotLeader() {
  return Fail(ErrorCode::kUnavailable, "this replica is not the leader of the group");
}
tl::unexpected<Error> Busy(std::string why) {
  return Fail(ErrorCode::kBusy, std::move(why));
}

}  // namespace

Result<Proposed> Core::Propose(uint64_t count) {
  if (!leading_) return NotLeader();
  if (leading_->transfer_to != NodeId()) return Busy("a leadership transfer is in progress");
  if (count == 0) return Fail(ErrorCode::kInvalidArgument, "count: must be at least 1");
  const uint64_t uncommitted = log_.last_index().value() - commit_.value();
  if (uncommitted + count > host_->options.uncommitted_entries_max) {
    return Busy("too many log entries are uncommitted");
  }
  const LogIndex first = Next(log_.last_index());
  AppendEntries(LogIndex(log_.last_index().value() + count), term());
  return Proposed{first, term()};
}

Result<Proposed> Core::ProposeConfiguration(const Configuration& configuration) {
  if (!leading_) return NotLeader();
  if (leading_->transfer_to != NodeId()) return Busy("a leadership transfer is in progress");
  const Configuration& latest = configurations_.latest();
  RETURN_IF_ERROR(CheckStep(latest, configuration));
  if (configurations_.full()) return Busy("too many membership changes are uncommitted");
  if (ChangesMembers(latest, configuration)) {
    // Else two leaders can each change a configuration that the other does not know of, and their
    // majorities need not overlap (Ongaro, raft-dev, 2015-07-10).
    if (commit_ < leading_->first_index)
      return Busy("the new leader has not committed an entry in its term yet");
    if (!configurations_.pending().empty()) return Busy("another membership change is in progress");
  }
  for (const Member& member : configuration.members()) {
    const bool joins = member.role == MemberRole::kVoter && !latest.IsVoter(member.node);
    const uint64_t has = MatchOf(member.node).value();
    // In a young log nothing lags much, but who has not answered yet may not be there at all.
    const bool lags = has == 0 || has + host_->options.promote_lag_max < commit_.value();
    // A damaged member cannot vote. With one more voter down, the group could elect no leader to
    // repair it.
    const Progress* const progress = FindMember(member.node);
    if (joins && (lags || (progress != nullptr && progress->unrepaired))) {
      return Busy("node " + std::to_string(member.node.value()) +
                  " has not caught up with the leader yet");
    }
  }
  const LogIndex index = Next(log_.last_index());
  AppendEntries(index, term());
  configurations_.Append({index, configuration});
  ReconcileMembers();
  return Proposed{index, term()};
}

Status Core::TransferLeadership(NodeId target) {
  if (!leading_) return NotLeader();
  if (target == host_->self || !configurations_.latest().IsVoter(target)) {
    return Fail(ErrorCode::kInvalidArgument, "target: must be another voter of the group");
  }
  if (leading_->transfer_to != NodeId()) return Busy("a leadership transfer is in progress");
  leading_->transfer_to = target;
  leading_->transfer_ticks = 0;
  leading_->handed_over = false;
  Pending().role_changed = true;
  MaybeHandOver();
  return {};
}

void Core::MaybeHandOver() {
  if (leading_->transfer_to == NodeId() || leading_->handed_over) return;
  const Progress* target = FindMember(leading_->transfer_to);
  if (target == nullptr || target->match() < log_.last_index() || !target->counts()) return;
  leading_->handed_over = true;
  leading_->lease_over = true;
  Send(target->node(), term(), TimeoutNow{});
}

Result<ReadJoin> Core::ReadIndex(RoundId round) {
  if (!leading_) return NotLeader();
  if (!leading_->reads) leading_->reads = std::make_unique<ReadRounds>();
  const bool first =
      leading_->reads->Join(round, IsEstablished() ? commit_ : leading_->first_index);
  MaybeConfirmReads();
  return first ? ReadJoin::kAsk : ReadJoin::kShared;
}

bool Core::Confirmed(NodeId peer, RoundId round, Term answered) {
  if (!leading_ || answered != term() || !leading_->reads) return false;
  Progress* member = FindMember(peer);
  // A member whose log has not been compared yet may have committed another history. Before the
  // leader is established its reads wait anyway, until a majority has been compared.
  if (member == nullptr || (IsEstablished() && !member->has_matched)) return false;
  if (!leading_->reads->Confirmed(round, peer)) return false;
  member->silent_ticks = 0;
  MaybeConfirmReads();
  return true;
}

// Before an entry of its own term is committed a leader does not know what is (8; pitfall of etcd
// #20418).
bool Core::IsEstablished() const {
  return commit_ >= leading_->first_index || IsPlanted(Plant::kReadBeforeOwnTerm);
}

void Core::MaybeConfirmReads() {
  if (!leading_->reads || !IsEstablished()) return;
  const auto reads = leading_->reads->Take(configurations_.latest(), host_->self, term());
  if (reads) Pending().reads = *reads;
  if (leading_->reads->empty()) leading_->reads.reset();
}

bool Core::Follows(NodeId leader, Term asked) const {
  return following_ && following_->leader == leader && term() == asked && !forgot_ &&
         !IsOldCopyOfPair() && persistence_.HardStateDurable();
}

ReadGate Core::Gate() const {
  if (!leading_ || !IsEstablished()) return {};
  const Configuration& configuration = configurations_.latest();
  const bool stays = leading_->transfer_to == NodeId() && !leading_->lease_over;
  if (!stays || !configuration.IsVoter(host_->self)) return {term(), commit_};
  std::vector<RecordedSupport> recorded;
  for (const Progress& member : leading_->members) {
    const bool counts = configuration.IsVoter(member.node());
    if (counts && member.support != SupportEpoch()) {
      recorded.push_back({member.node(), member.support});
    }
  }
  return {term(), commit_, configuration.majority() - 1, std::move(recorded)};
}

}  // namespace metaring::raft
