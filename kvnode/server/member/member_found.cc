// SPDX-License-Identifier: Apache-2.0
//
// What a Member does for what begins: the groups of a new replica class, a node that comes back
// with an empty data directory, and slots that nobody else had.
#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <set>
#include <thread>
#include <utility>

#include "kvnode/base/logging.h"
#include "kvnode/cluster/groups.h"
#include "kvnode/cluster/map_edit.h"
#include "kvnode/cluster/readmission.h"
#include "kvnode/fiber/fiber.h"
#include "kvnode/placement/shared_class.h"
#include "kvnode/server/config/tls_options.h"
#include "kvnode/server/member/member.h"

namespace metaring::server {
namespace {

using cluster::ClusterState;
using cluster::kMapGroup;
using placement::ReplicaClass;

constexpr char kFoundLog[] = "cluster";
constexpr std::chrono::milliseconds kLeadersLookEvery{20};
constexpr std::chrono::seconds kTakeBackWithin{8};
constexpr std::chrono::milliseconds kHeartbeatsLookEvery{50};
// Whoever leads a slot has said so by then, several times.
constexpr int64_t kGiveUpAfterNs = 10'000'000'000;

std::set<strong::ClassId> UnusedSoleClasses(const placement::ClusterMap& map) {
  std::set<strong::ClassId> unused;
  for (const placement::ReplicaClass& each : map.classes) {
    if (each.replicas == 1 && !each.IsDedicated()) unused.insert(cluster::ClassIdOf(each));
  }
  for (auto each = map.keyspaces.begin(); each != map.keyspaces.end() && !unused.empty(); ++each) {
    unused.erase(cluster::ClassIdOf(map, *each));
  }
  return unused;
}

}  // namespace

// --- classes -------------------------------------------------------------------------------------

std::vector<NodeId> Member::FoundersFor(const placement::ClusterMap& map, uint32_t replicas) const {
  return cluster::ChooseFounders(map, replicas, NodeId(identity().node_id),
                                 [this](NodeId node) { return IsAlive(node); });
}

size_t Member::CountLeaderless(const placement::KeyspaceOptions& options) const {
  if (options.IsEventual()) return 0;
  const auto view = map_.Get();
  const ReplicaClass* const found = placement::FindSharedClass(view->map(), options);
  // What was founded before is led, or waits for more than a new keyspace; others see to theirs.
  if (found == nullptr || found->founded) return 0;
  const std::vector<NodeId>& founders = found->founders;
  const NodeId self(identity().node_id);
  if (std::find(founders.begin(), founders.end(), self) == founders.end()) return 0;
  size_t count = 0;
  fiber::Baton ended;
  const bool posted = loop().Post([&](strong::Engine& engine) {
    for (uint32_t slot = 0; slot < view->ring().ring_size(); ++slot) {
      const auto status = engine.Look(
          strong::GroupOf(cluster::ClassIdOf(*found), SlotId(static_cast<uint16_t>(slot))));
      if (!status || status->leader == NodeId()) ++count;
    }
    ended.Post();
  });
  if (posted) ended.Wait();
  return count;
}

Status Member::AwaitLeaders(const placement::KeyspaceOptions& options, TimePoint deadline) const {
  while (const size_t count = CountLeaderless(options)) {
    if (std::chrono::steady_clock::now() >= deadline || fiber::Cancelled()) {
      return Fail(ErrorCode::kDeadlineExceeded,
                  fmt::format("the keyspace was created, but {} of its slots have no leader yet; "
                              "they elect one when a majority of their replicas is running",
                              count));
    }
    fiber::SleepFor(kLeadersLookEvery);
  }
  return {};
}

// --- nodes that come back empty ------------------------------------------------------------------

void Member::TakeBack(NodeId node, const client::Endpoint& endpoint) {
  if (loop().reads().Leader(kMapGroup) != NodeId(identity().node_id)) return;
  const Status taken = TryTakeBack(node, endpoint);
  const std::string reason = taken ? "" : taken.error().message;
  if (std::exchange(take_back_failures_[node], reason) == reason || taken) return;
  LogWarn(kFoundLog, "cannot readmit node {} at {} yet: {}", node.value(), endpoint.ToString(),
          reason);
}

bool Member::HasOldDirectory(const placement::ClusterMap& map,
                             const cluster::NewcomerIdentity& newcomer) {
  if (newcomer.cluster_id || newcomer.gives_up_old_directory) return false;
  const placement::ClusterNode* const known = FindNode(map, newcomer.node);
  return known != nullptr && known->directory != newcomer.directory;
}

Status Member::AwaitHeartbeats(TimePoint deadline) const {
  const int64_t since_ns = parts_.clock.MonotonicNanos();
  const auto is_awaited = [since_ns](const cluster::PeerState& peer) {
    return peer.is_expected && !peer.IsSuspect() && peer.health.heard_at_ns < since_ns;
  };
  while (std::ranges::any_of(LastReport().peers, is_awaited)) {
    if (std::chrono::steady_clock::now() >= deadline) {
      return Fail(ErrorCode::kDeadlineExceeded,
                  "cannot tell yet whether the other nodes are running; try again");
    }
    std::this_thread::sleep_for(kHeartbeatsLookEvery);
  }
  return {};
}

Status Member::CheckOldDirectoryIsSpare(const placement::ClusterMap& map,
                                        const cluster::NewcomerIdentity& newcomer,
                                        const std::string& peer_address) const {
  if (!HasOldDirectory(map, newcomer)) return {};
  MemberReport last = LastReport();
  cluster::PeerState& self = last.peers.emplace_back();
  self.node = NodeId(identity().node_id);
  self.health.liveness = cluster::Liveness::kAlive;
  {
    const MutexLock lock(mutex_);
    self.report = own_report_;
  }
  const bool is_placed = last.map_epoch == map.epoch && last.unplaced == 0U;
  const Status spare = cluster::CheckOldDirectoryIsSpare(map, newcomer.node, last.peers, is_placed);
  if (spare) return {};
  return Fail(ErrorCode::kConflict,
              fmt::format("its data directory is empty, and the old one may be needed because {}. "
                          "Restart it on the old directory. If that is lost, or the node never "
                          "finished joining, run `kvctl cluster add --give-up-old-directory {}`",
                          spare.error().message, peer_address));
}

Status Member::TryTakeBack(NodeId node, const client::Endpoint& endpoint) {
  const TimePoint deadline = std::chrono::steady_clock::now() + kTakeBackWithin;
  ASSIGN_OR_RETURN(const auto newcomer, NewcomerAt(endpoint, map_.Get()->Find(node)->name));
  ASSIGN_OR_RETURN(const cluster::NewcomerIdentity identity, newcomer->Identify(deadline));
  if (identity.cluster_id || identity.node != node || identity.directory == 0) return {};
  if (HasOldDirectory(map_.Get()->map(), identity)) RETURN_IF_ERROR(AwaitHeartbeats(deadline));
  bool is_new = false;
  const auto edit = [&](ClusterState& state) -> Result<bool> {
    RETURN_IF_ERROR(CheckNodeVersion(state.map, identity.version_max, "it"));
    RETURN_IF_ERROR(CheckOldDirectoryIsSpare(state.map, identity, endpoint.ToString()));
    auto replaced = cluster::ReplaceDirectory(state, node, identity.directory);
    is_new = replaced && *replaced;
    return replaced;
  };
  RETURN_IF_ERROR(keeper_->Change(edit, deadline));
  if (is_new) {
    LogWarn(kFoundLog,
            "node {} returned with an empty data directory; rebuilding it from the other nodes",
            node.value());
  }
  return newcomer->Adopt(node, map_.Get()->state(), deadline);
}

// Another directory was taken in its place, while this one was away or copied: what is here is out
// of date, and nobody believes it.
void Member::CheckOwnDirectory(const cluster::MapView& view) {
  const Status own = CheckDirectory(view.map(), identity(), parts_.config.data_directory);
  if (own || is_removed_) return;
  const placement::ClusterNode* const self = view.Find(NodeId(identity().node_id));
  if (self->state != placement::NodeState::kRemoved) FatalExit(kFoundLog, own.error().message);
  // The end of a removal is no failure. The daemon stops as it does for an operator.
  is_removed_ = true;
  LogWarn(kFoundLog, "stopping: {}", own.error().message);
  ::kill(::getpid(), SIGTERM);
}

// --- slots that are lost -------------------------------------------------------------------------

void Member::NoteLost(const cluster::MapView& view, cluster::ConvergenceWork& work) const {
  const std::vector<NodeId> alone{NodeId(identity().node_id)};
  size_t lost = 0;
  for (cluster::ConvergenceWork::NewReplica& each : work.create) {
    if (given_up_.contains(each.group)) {
      each.returns = false;
      each.voters = alone;
    }
    if (each.returns && TargetOf(view, each.group) == alone) ++lost;
  }
  if (lost == 0) return;
  LogError(kFoundLog,
           "{} slots may have had their only replica on the lost data directory; if so, their data "
           "in single-replica keyspaces is lost, and they stay unavailable until {}",
           lost,
           parts_.config.gives_up_lost_slots
               ? "every other node has been reachable for ten seconds, "
                 "and this one is not nearly full"
               : "you restart with kvnode --give-up-lost-slots");
}

// The slots of a class without keyspaces hold nothing, so they need no operator. While a node is
// down it may be the one that has them: an earlier ring wanted them there.
void Member::GiveUpLost(strong::Engine& engine, const cluster::MapView& view) {
  const bool is_allowed = parts_.config.gives_up_lost_slots;
  const std::set<strong::ClassId> unused = UnusedSoleClasses(view.map());
  if (!is_allowed && unused.empty()) return all_alive_since_ns_.reset();
  const int64_t now_ns = parts_.clock.MonotonicNanos();
  const cluster::ConvergenceInput input = InputOf(engine, view);
  std::vector<GroupId> lost = LostGroups(input);
  std::erase_if(
      lost, [&](GroupId group) { return !is_allowed && !unused.contains(strong::ClassOf(group)); });
  // A leader does not contact a full node about a slot that should move there.
  const bool is_full = std::ranges::count(view.map().full_nodes, input.self) > 0;
  const std::vector<MemberReport::Peer> peers = LastReport().peers;
  if (lost.empty() || is_full || std::ranges::any_of(peers, &MemberReport::Peer::IsSuspect)) {
    return all_alive_since_ns_.reset();
  }
  // A node that has the slot may reach the control nodes but not this one, so each must answer
  // directly. In a large cluster most of them get no regular heartbeats.
  bool all_alive = true;
  for (const MemberReport::Peer& peer : peers) {
    all_alive = all_alive && peer.health.liveness == cluster::Liveness::kAlive;
    const bool is_due =
        now_ns - peer.health.heard_at_ns > cluster::ControllerLimits().beat_every_ns;
    if (!peer.is_expected && is_due) links_->Beat(peer.node);
  }
  if (!all_alive || !all_alive_since_ns_) all_alive_since_ns_ = now_ns;
  if (now_ns < *all_alive_since_ns_ + kGiveUpAfterNs) return;
  for (const GroupId group : lost) {
    given_up_.insert(group);
    engine.DestroyGroup(group, [this](const Status&) { Wake(); });
  }
}

void Member::NoteCreated(GroupId group) {
  if (given_up_.erase(group) == 0 || !given_up_.empty()) return;
  LogWarn(
      kFoundLog, "the slots whose only replica was on a lost data directory were reset to empty{}",
      parts_.config.gives_up_lost_slots ? " (--give-up-lost-slots)" : "; no keyspace uses them");
}

}  // namespace metaring::server
