// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/replicated/slot_steps.h"

#include <algorithm>
#include <utility>

#include "kvnode/base/random.h"
#include "kvnode/cluster/convergence.h"
#include "kvnode/cluster/groups.h"
#include "kvnode/placement/cluster_version.h"
#include "kvnode/server/replicated/checkpoints.h"
#include "kvnode/server/replicated/copy_budget.h"
#include "kvnode/server/replicated/settled_reads.h"
#include "kvnode/state/read.h"
#include "kvnode/state/snapshot_list.h"

namespace metaring::server {

using cluster::SlotStep;
using state::Applied;

namespace {

// The transaction holds locks in its other slots meanwhile, which delays unrelated clients.
constexpr std::chrono::milliseconds kStepLeasePatience{250};

bool IsSilence(ErrorCode code) {
  return code == ErrorCode::kUnknownOutcome || code == ErrorCode::kDeadlineExceeded;
}

bool IsAmong(NodeId node, const std::vector<NodeId>& nodes) {
  return std::find(nodes.begin(), nodes.end(), node) != nodes.end();
}

SlotSteps::SharedStep Relayed(SlotStep step, NodeId to) {
  step.relay_to = to;
  return std::make_shared<const SlotStep>(std::move(step));
}

// What a step has failed with, for the request that it was a part of.
Error OfStep(Error error) {
  // Whether it was done does not matter, as it may be done again; nor is it over for the request.
  if (IsSilence(error.code)) error.code = ErrorCode::kUnavailable;
  // Who leads this group is of no use to whoever has asked for something else.
  error.ask.clear();
  return error;
}

Result<Applied> AnswerFrom(const store::View& view, state::Scope scope,
                           const cluster::CheckpointStep& step) {
  using Ask = cluster::CheckpointStep::Ask;
  Applied answer;
  if (step.ask == Ask::kMark) {
    ASSIGN_OR_RETURN(const auto found, FindCheckpoint(view, scope, step.id));
    return state::TransactReply{true, found ? found->mark : 0, 0, {}};
  }
  if (step.ask != Ask::kList && step.ask != Ask::kHeld) {
    ASSIGN_OR_RETURN(answer.succeeded, IsStill(view, scope, step.id));
    return answer;
  }
  Bytes& value = answer.reads.emplace_back(state::Record())->value;
  if (step.ask == Ask::kList) {
    ASSIGN_OR_RETURN(const state::SnapshotList list, ReadSnapshotList(view, scope));
    value = EncodeSnapshotList(list);
    return answer;
  }
  ASSIGN_OR_RETURN(const auto all, ReadCheckpoints(view, scope));
  for (const state::Checkpoint& each : all) {
    if (!each.pinned) continue;
    AppendLittleU64(value, each.id.value());
    AppendVarint(value, each.kept_bytes);
  }
  return answer;
}

}  // namespace

NodeId SlotSteps::LeaderOf(GroupId group) const {
  const NodeId leader = parts_.loop.reads().Leader(group);
  if (leader != NodeId()) return leader;
  // In a large cluster most groups have no replica here, and a wrong guess can cost a connection.
  if (const auto view = parts_.map.Get(); view && view->member_count() > cluster::kAskAllMax) {
    for (const NodeId node : cluster::TargetOf(*view, group)) {
      if (node != parts_.self && !IsSuspect(node)) return node;
    }
  }
  return AnyReplica(group);
}

NodeId SlotSteps::AnyReplica(GroupId group, const std::vector<NodeId>& except) const {
  const NodeId first = RandomReplica(group, except);
  std::vector<NodeId> avoided = except;
  for (NodeId node = first; node != NodeId(); node = RandomReplica(group, avoided)) {
    if (!IsSuspect(node)) return node;
    avoided.push_back(node);
  }
  return first;
}

// A fixed order could skip the same replica each time, because of the hints between the attempts.
NodeId SlotSteps::RandomReplica(GroupId group, const std::vector<NodeId>& except) const {
  const auto view = parts_.map.Get();
  if (view == nullptr) return {};
  Random random(turn_++);
  // It may not have moved yet to where the map wants it.
  if (random.OneIn(4)) return AnyNode(except);
  if (group == cluster::kMapGroup) {
    std::vector<NodeId> control = cluster::ControlNodes(view->map());
    std::erase_if(control, [&](NodeId each) { return IsAmong(each, except); });
    return control.empty() ? AnyNode(except) : control[random.Below(control.size())];
  }
  for (const placement::ReplicaClass& each : view->map().classes) {
    if (cluster::ClassIdOf(each) != strong::ClassOf(group)) continue;
    const auto replicas = view->ring().ReplicasOf(strong::SlotOf(group), each.replicas);
    const size_t first = replicas.empty() ? 0 : random.Below(replicas.size());
    for (size_t i = 0; i < replicas.size(); ++i) {
      const NodeId replica = replicas[(first + i) % replicas.size()];
      if (!IsAmong(replica, except)) return replica;
    }
    return AnyNode(except);
  }
  return {};
}

NodeId SlotSteps::AnyNode(const std::vector<NodeId>& except) const {
  const auto view = parts_.map.Get();
  if (view == nullptr) return {};
  const std::vector<placement::ClusterNode>& nodes = view->map().nodes;
  const size_t first = Random(turn_++).Below(nodes.size());
  for (size_t i = 0; i < nodes.size(); ++i) {
    const placement::ClusterNode& node = nodes[(first + i) % nodes.size()];
    if (node.state != placement::NodeState::kRemoved && !IsAmong(node.id, except)) return node.id;
  }
  return {};
}

bool SlotSteps::MayRelay() const {
  const auto view = parts_.map.Get();
  return view != nullptr && view->map().version >= placement::kClusterVersion2;
}

NodeId SlotSteps::NodeAt(const std::string& address) const {
  const auto view = parts_.map.Get();
  if (view == nullptr || address.empty()) return {};
  for (const placement::ClusterNode& node : view->map().nodes) {
    if (node.address == address && node.state != placement::NodeState::kRemoved) return node.id;
  }
  return {};
}

GroupId SlotSteps::GroupBeside(GroupId group, KeyspaceId keyspace, SlotId slot) const {
  const auto view = parts_.map.Get();
  const placement::ReplicaClass* const own =
      view == nullptr ? nullptr : placement::FindDedicatedClass(view->map(), keyspace);
  // During a split, the other slot may still be in the shared class.
  const bool shared = own != nullptr && own->splitting;
  return strong::GroupOf(shared ? strong::ClassId(own->parent) : strong::ClassOf(group), slot);
}

GroupId SlotSteps::OwnerOf(const SlotStep& step) const {
  return parts_.reads.Owner(step.group, step.keyspace);
}

void SlotSteps::Do(SlotStep step, Done done) const {
  Begin(std::move(step), kHopsMax, MayRelay(), std::move(done));
}

void SlotSteps::Begin(SlotStep step, int hops, bool may_relay, Done done) const {
  const GroupId group = OwnerOf(step);
  const auto search = std::make_shared<Search>();
  search->step = std::make_shared<const SlotStep>(std::move(step));
  search->done = std::move(done);
  search->hops_left = hops;
  search->may_relay = may_relay;
  Route(search, LeaderOf(group));
}

void SlotSteps::Route(const std::shared_ptr<Search>& search, NodeId to) const {
  if (closed_) return search->done(Fail(ErrorCode::kCancelled, "the node is shutting down"));
  const Done ended = [this, search, to](Result<Applied> answer) {
    if (answer) return search->done(std::move(answer));
    const NodeId next = NextHop(*search, to, answer.error());
    if (next != NodeId()) return Route(search, next);
    search->done(Fail(OfStep(answer.error())));
  };
  const SharedStep step = search->step;
  if (to == NodeId()) return ended(Fail(parts_.reads.Elsewhere(OwnerOf(*step))));
  if (to != parts_.self) {
    return parts_.send(to, search->failed.empty() ? step : Relayed(*step, NodeId()), ended);
  }
  if (!step->command.empty() && !step->leases) return Propose(step, ended);
  parts_.fibers.Spawn(
      [this, step, ended] { ended(step->command.empty() ? DoHere(*step) : ProposeHere(step)); });
}

NodeId SlotSteps::NextHop(Search& search, NodeId asked, const Error& error) const {
  if (search.hops_left-- == 0) return {};
  if (IsSilence(error.code)) {
    // Silence on a second path points to a slow leader, whom more copies would only slow down.
    const bool is_remote = asked != parts_.self;
    if (!search.may_relay || !is_remote || std::exchange(search.timed_out, true)) return {};
  } else if (error.code != ErrorCode::kUnavailable) {
    return {};
  }
  const NodeId named = NodeAt(error.ask);
  if (named != NodeId() && named != asked && !IsAmong(named, search.failed)) return named;
  // Whom a replica here follows may lead no more, and neither of them has heard who does: both were
  // put out of the group, say.
  if (!search.may_relay) return AnyReplica(search.step->group, {asked});
  search.failed.push_back(asked);
  return AnyReplica(search.step->group, search.failed);
}

Result<Applied> SlotSteps::Relay(SlotStep step) const {
  const NodeId to = std::exchange(step.relay_to, std::nullopt).value_or(NodeId());
  if (to == parts_.self) return DoHere(step);
  fiber::Baton ended;
  Result<Applied> answer;
  const Done done = [&](Result<Applied> given) {
    answer = std::move(given);
    ended.Post();
  };
  if (to == NodeId()) {
    Begin(std::move(step), kRelayHopsMax, false, done);
  } else {
    parts_.send(to, std::make_shared<const SlotStep>(std::move(step)), done);
  }
  ended.Wait();
  // That this node stops does not end the sender's transaction.
  if (!answer && answer.error().code == ErrorCode::kCancelled) {
    answer.error().code = ErrorCode::kUnavailable;
  }
  return answer;
}

Result<LeasePass> SlotSteps::PassLeases(const SlotStep& step) const {
  if (!step.leases) return LeasePass();
  Result<LeasePass> pass =
      parts_.leases.Enter(OwnerOf(step), step.keyspace, *step.leases, kStepLeasePatience);
  // After kBusy the coordinator would repeat a Prepare for seconds, with its other locks held.
  if (!pass && pass.error().code == ErrorCode::kBusy && !step.command.empty()) {
    pass.error().code = ErrorCode::kConflict;
  }
  return pass;
}

Result<Applied> SlotSteps::ProposeHere(const SharedStep& step) const {
  ASSIGN_OR_RETURN(const LeasePass pass, PassLeases(*step));
  fiber::Baton ended;
  Result<Applied> answer;
  const Done done = [&](Result<Applied> given) {
    answer = std::move(given);
    ended.Post();
  };
  Propose(step, done, pass.proof());
  ended.Wait();
  return answer;
}

void SlotSteps::Propose(const SharedStep& step, Done done, LeaseProof proof) const {
  const auto use = step->uses_reserve ? log::SpaceUse::kReserve : log::SpaceUse::kNormal;
  const auto shared = std::make_shared<const Done>(std::move(done));
  auto copies =
      parts_.copies.Estimate({strong::SlotOf(step->group), step->keyspace}, step->command, use);
  const bool posted = parts_.loop.Post([this, step, use, shared, copies = std::move(copies),
                                        proof = std::move(proof)](strong::Engine& engine) {
    const GroupId group = OwnerOf(*step);
    if (const Status holds = proof.Check(engine, group); !holds) {
      return (*shared)(Fail(holds.error()));
    }
    if (const Status fits = parts_.copies.MakeRoom(engine, group, copies); !fits) {
      return (*shared)(Fail(fits.error()));
    }
    engine.Propose(group, Bytes(step->command), use, [this, step, shared](Result<Applied> answer) {
      if (!answer && answer.error().code == ErrorCode::kUnavailable) {
        return (*shared)(Fail(parts_.reads.Elsewhere(OwnerOf(*step))));
      }
      (*shared)(std::move(answer));
    });
  });
  if (!posted) (*shared)(Fail(ErrorCode::kCancelled, "the node is shutting down"));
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
  if (step.relay_to) return Relay(step);
  if (!step.command.empty()) return ProposeHere(std::make_shared<const SlotStep>(step));
  if (step.checkpoint) return AboutCheckpoint(step);
  const state::Scope scope{strong::SlotOf(step.group), step.keyspace};
  Applied answer;
  if (step.inquired) {
    const GroupId group = OwnerOf(step);
    ASSIGN_OR_RETURN(answer.state,
                     parts_.reads.Read<state::TxnState>(
                         std::span(&group, 1), ReadMode::kReadIndex, [&](const store::View& view) {
                           return StateOf(view, scope, *step.inquired);
                         }));
    RETURN_IF_ERROR(parts_.reads.CheckOwners(std::span(&group, 1), step.keyspace));
    return answer;
  }
  ASSIGN_OR_RETURN(const LeasePass pass, PassLeases(step));
  const std::vector<SlotId> slots(step.keys.size(), scope.slot);
  ASSIGN_OR_RETURN(answer.reads, SettledReads(parts_.reads, *this)
                                     .MultiGet(strong::ClassOf(step.group), step.keyspace, slots,
                                               step.keys, ReadMode::kReadIndex));
  if (step.leases) RETURN_IF_ERROR(parts_.leases.Confirm(*pass.proof().slot));
  return answer;
}

Result<Applied> SlotSteps::AboutCheckpoint(const SlotStep& step) const {
  const state::CheckpointId id = step.checkpoint->id;
  Applied answer;
  if (step.checkpoint->hold) {
    parts_.uses.Note(id);
    parts_.gate.Hold(step.keyspace, id, *step.checkpoint->hold);
    return answer;
  }
  const state::Scope scope{strong::SlotOf(step.group), step.keyspace};
  const GroupId group = OwnerOf(step);
  using Ask = cluster::CheckpointStep::Ask;
  if (step.checkpoint->ask == Ask::kRecall) {
    RETURN_IF_ERROR(parts_.leases.RecallWriteLeases(group, step.keyspace, id, kStepLeasePatience,
                                                    cluster::kHoldMax));
    return answer;
  }
  // The leases come first: a holder that has returned its lease since has made the slot change.
  SharedLeaseSlot leases;
  if (step.checkpoint->ask == Ask::kFlushed) {
    ASSIGN_OR_RETURN(leases, parts_.leases.RecallWriteLeases(group, step.keyspace, id, {}, {}));
  }
  Result<Applied> read = parts_.reads.Read<Applied>(
      std::span(&group, 1), ReadMode::kReadIndex,
      [&](const store::View& view) { return AnswerFrom(view, scope, *step.checkpoint); });
  RETURN_IF_ERROR(parts_.reads.CheckOwners(std::span(&group, 1), step.keyspace));
  const bool asks_still =
      step.checkpoint->ask == Ask::kStill || step.checkpoint->ask == Ask::kFlushed;
  if (asks_still && read && !read->succeeded) parts_.uses.NoteBlocked(step.keyspace, scope.slot);
  if (leases != nullptr) RETURN_IF_ERROR(parts_.leases.Confirm(*leases));
  return read;
}

void SlotSteps::Tell(NodeId node, const SharedStep& step, Done done) const {
  if (closed_) return done(Fail(ErrorCode::kCancelled, "the node is shutting down"));
  if (node == parts_.self) {
    return parts_.fibers.Spawn([this, step, done = std::move(done)] { done(DoHere(*step)); });
  }
  TellThrough(node, node, step, MayRelay() ? kTellRelaysMax : 0, std::move(done));
}

// Only an immediate failure is relayed, because writers wait while a hold is being announced.
void SlotSteps::TellThrough(NodeId node, NodeId through, const SharedStep& step, int relays_left,
                            Done done) const {
  parts_.send(
      through, through == node ? step : Relayed(*step, node),
      [this, node, through, step, relays_left, done = std::move(done)](Result<Applied> answer) {
        const bool goes_on = !answer && answer.error().code == ErrorCode::kUnavailable &&
                             relays_left > 0 && !closed_;
        const NodeId relay = goes_on ? AnyNode({parts_.self, node, through}) : NodeId();
        if (relay == NodeId()) return done(std::move(answer));
        TellThrough(node, relay, step, relays_left - 1, done);
      });
}

}  // namespace metaring::server
