// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/replicated/slot_steps.h"

#include <utility>

#include "kvnode/base/random.h"
#include "kvnode/cluster/groups.h"
#include "kvnode/server/replicated/checkpoints.h"
#include "kvnode/server/replicated/settled_reads.h"
#include "kvnode/state/read.h"

namespace metaring::server {

using cluster::SlotStep;
using state::Applied;

namespace {

// What a step has failed with, for the request that it was a part of.
Error OfStep(Error error) {
  // Whether it was done does not matter, as it may be done again; nor is it over for the request.
  const bool is_silence =
      error.code == ErrorCode::kUnknownOutcome || error.code == ErrorCode::kDeadlineExceeded;
  if (is_silence) error.code = ErrorCode::kUnavailable;
  // Who leads this group is of no use to whoever has asked for something else.
  error.ask.clear();
  return error;
}

}  // namespace

NodeId SlotSteps::LeaderOf(GroupId group) const {
  const NodeId leader = parts_.loop.reads().Leader(group);
  return leader != NodeId() ? leader : AnyReplica(group);
}

// Not in turns: with wrong hints between them these could leave out the same one each time.
NodeId SlotSteps::AnyReplica(GroupId group) const {
  const auto view = parts_.map.Get();
  if (view == nullptr) return {};
  Random random(turn_++);
  const std::vector<placement::ClusterNode>& nodes = view->map().nodes;
  // It may not have moved yet to where the map wants it.
  if (random.OneIn(4)) {
    const placement::ClusterNode& any = nodes[random.Below(nodes.size())];
    if (any.state != placement::NodeState::kRemoved) return any.id;
  }
  for (const placement::ReplicaClass& each : view->map().classes) {
    if (cluster::ClassIdOf(each) != strong::ClassOf(group)) continue;
    const auto replicas = view->ring().ReplicasOf(strong::SlotOf(group), each.replicas);
    if (!replicas.empty()) return replicas[random.Below(replicas.size())];
  }
  return {};
}

NodeId SlotSteps::NodeAt(const std::string& address) const {
  const auto view = parts_.map.Get();
  if (view == nullptr || address.empty()) return {};
  for (const placement::ClusterNode& node : view->map().nodes) {
    if (node.address == address && node.state != placement::NodeState::kRemoved) return node.id;
  }
  return {};
}

void SlotSteps::Do(SlotStep step, Done done) const {
  const GroupId group = step.group;
  Route(std::make_shared<const SlotStep>(std::move(step)), LeaderOf(group), 0, std::move(done));
}

void SlotSteps::Route(const SharedStep& step, NodeId to, int hops, Done done) const {
  if (closed_) return done(Fail(ErrorCode::kCancelled, "the node is about to stop"));
  const Done ended = [this, step, to, hops, done = std::move(done)](Result<Applied> answer) {
    if (!answer && answer.error().code == ErrorCode::kUnavailable && hops < kHopsMax) {
      NodeId next = NodeAt(answer.error().ask);
      // Whom a replica here follows may lead no more, and neither of them has heard who does: both
      // were put out of the group, say.
      if (next == NodeId() || next == to) next = AnyReplica(step->group);
      if (next != NodeId() && next != to) return Route(step, next, hops + 1, done);
    }
    if (!answer) answer = Fail(OfStep(answer.error()));
    done(std::move(answer));
  };
  if (to == NodeId()) return ended(Fail(parts_.reads.Elsewhere(step->group)));
  if (to != parts_.self) return parts_.send(to, step, ended);
  if (!step->command.empty()) return Propose(step, ended);
  parts_.fibers.Spawn([this, step, ended] { ended(DoHere(*step)); });
}

void SlotSteps::Propose(const SharedStep& step, Done done) const {
  const auto use = step->uses_reserve ? log::SpaceUse::kReserve : log::SpaceUse::kNormal;
  const auto shared = std::make_shared<const Done>(std::move(done));
  const bool posted = parts_.loop.Post([this, step, use, shared](strong::Engine& engine) {
    engine.Propose(step->group, Bytes(step->command), use,
                   [this, step, shared](Result<Applied> answer) {
                     if (!answer && answer.error().code == ErrorCode::kUnavailable) {
                       return (*shared)(Fail(parts_.reads.Elsewhere(step->group)));
                     }
                     (*shared)(std::move(answer));
                   });
  });
  if (!posted) (*shared)(Fail(ErrorCode::kCancelled, "the node is about to stop"));
}

std::vector<Result<Applied>> SlotSteps::DoAll(std::vector<SlotStep> steps) const {
  std::vector<Result<Applied>> answers(steps.size());
  if (steps.empty()) return answers;
  fiber::Baton ended;
  std::atomic<size_t> left{steps.size()};
  for (size_t i = 0; i < steps.size(); ++i) {
    Do(std::move(steps[i]), [&, i](Result<Applied> answer) {
      answers[i] = std::move(answer);
      if (--left == 0) ended.Post();
    });
  }
  ended.Wait();
  return answers;
}

Result<Applied> SlotSteps::DoOne(SlotStep step) const {
  std::vector<SlotStep> one;
  one.push_back(std::move(step));
  return std::move(DoAll(std::move(one)).front());
}

Result<Applied> SlotSteps::DoHere(const SlotStep& step) const {
  if (!step.command.empty()) {
    fiber::Baton ended;
    Result<Applied> answer;
    Propose(std::make_shared<const SlotStep>(step), [&](Result<Applied> given) {
      answer = std::move(given);
      ended.Post();
    });
    ended.Wait();
    return answer;
  }
  if (step.checkpoint) return AboutCheckpoint(step);
  const state::Scope scope{strong::SlotOf(step.group), step.keyspace};
  Applied answer;
  if (step.inquired) {
    ASSIGN_OR_RETURN(answer.state, parts_.reads.Read<state::TxnState>(
                                       std::span(&step.group, 1), ReadMode::kReadIndex,
                                       [&](const store::View& view) {
                                         return StateOf(view, scope, *step.inquired);
                                       }));
    return answer;
  }
  const std::vector<SlotId> slots(step.keys.size(), scope.slot);
  ASSIGN_OR_RETURN(answer.reads, SettledReads(parts_.reads, *this)
                                     .MultiGet(strong::ClassOf(step.group), step.keyspace, slots,
                                               step.keys, ReadMode::kReadIndex));
  return answer;
}

Result<Applied> SlotSteps::AboutCheckpoint(const SlotStep& step) const {
  const state::CheckpointId id = step.checkpoint->id;
  Applied answer;
  if (step.checkpoint->hold) {
    parts_.uses.Note(id);
    parts_.gate.Hold(step.keyspace, *step.checkpoint->hold);
    return answer;
  }
  const state::Scope scope{strong::SlotOf(step.group), step.keyspace};
  ASSIGN_OR_RETURN(
      answer.succeeded,
      parts_.reads.Read<bool>(std::span(&step.group, 1), ReadMode::kReadIndex,
                              [&](const store::View& view) { return IsStill(view, scope, id); }));
  return answer;
}

void SlotSteps::Tell(NodeId node, const SharedStep& step, Done done) const {
  if (closed_) return done(Fail(ErrorCode::kCancelled, "the node is about to stop"));
  if (node != parts_.self) return parts_.send(node, step, std::move(done));
  parts_.fibers.Spawn([this, step, done = std::move(done)] { done(DoHere(*step)); });
}

}  // namespace metaring::server
