// SPDX-License-Identifier: Apache-2.0
#include "kvnode/cluster/controller.h"

#include <algorithm>
#include <utility>

namespace metaring::cluster {
namespace {

// A heartbeat may be lost, so news is repeated.
constexpr int kNewsBeats = 3;
// A deposed leader may report an outdated configuration until it notices. The reports must
// therefore agree for so many heartbeats before a node is removed.
constexpr int64_t kDrainedBeats = 2;

// A heartbeat may be a step late. This time, the report and the check add up to the failover time
// of an idle group.
int64_t SilentAfter(const ControllerLimits& limits) {
  return limits.beat_every_ns * 5 / 4;
}

}  // namespace

Actions Controller::Step(const Observations& seen) {
  Actions actions;
  if (seen.view->epoch() != epoch_) TakeMap(seen);
  Listen(seen, actions);
  Converge(seen, actions);
  Beat(seen, actions);
  if (groups_sleep_) Watch(seen, actions);
  Lead(seen, actions);
  stepped_at_ns_ = seen.now_ns;
  return actions;
}

PeerState* Controller::FindPeer(NodeId node) {
  const auto found = peer_index_.find(node);
  return found == peer_index_.end() ? nullptr : &peers_[found->second];
}

void Controller::TakeMap(const Observations& seen) {
  const MapView& view = *seen.view;
  epoch_ = view.epoch();
  const std::vector<NodeId> others = OtherNodes(view, self_);
  const std::vector<NodeId> expected = ExpectedNodes(view, self_);
  detector_.Watch(others, seen.now_ns);
  std::vector<PeerState> peers;
  peers.reserve(others.size());
  for (const NodeId node : others) {
    const PeerState* const known = FindPeer(node);
    PeerState& peer = peers.emplace_back(known != nullptr ? *known : PeerState{node, {}});
    const bool was_expected = peer.is_expected;
    peer.is_expected =
        expected.size() == others.size() || std::ranges::find(expected, node) != expected.end();
    // Its silence so far meant nothing.
    if (peer.is_expected && !was_expected) detector_.Heard(node, seen.now_ns);
    peer.health = detector_.Of(node);
  }
  peers_ = std::move(peers);
  peer_index_.clear();
  missing_.clear();
  for (size_t i = 0; i < peers_.size(); ++i) {
    peer_index_.emplace(peers_[i].node, i);
    if (peers_[i].IsMissing()) missing_.insert(peers_[i].node);
  }
  asked_ = AskedNodes(view, self_);
  hears_all_ = expected.size() == others.size();
  groups_sleep_ = LetsGroupsSleep(view);
  // An admin's request waits until the leader of the map hears that all nodes have its change.
  if (!hears_all_) {
    news_beats_ = std::max(news_beats_, 1);
    beat_at_ns_ = INT64_MIN;
  }
  is_awaited_ = std::ranges::any_of(view.map().nodes, [this](const placement::ClusterNode& node) {
    const bool is_pending = node.out || node.state == placement::NodeState::kJoining;
    return node.state == placement::NodeState::kLeaving || (node.id == self_ && is_pending);
  });
  drained_since_ns_.reset();
  change_at_ns_ = INT64_MIN;
}

void Controller::Listen(const Observations& seen, Actions& actions) {
  for (const Sign& sign : seen.signs) {
    PeerState* const peer = FindPeer(sign.node);
    if (peer == nullptr) continue;
    detector_.Heard(sign.node, sign.at_ns);
    peer->health = detector_.Of(sign.node);
    peer->map_epoch = sign.map_epoch;
    if (sign.map_epoch > epoch_) actions.fetch_map_from = sign.node;
  }
  if (!seen.denied_by.empty() && !actions.fetch_map_from) {
    actions.fetch_map_from = seen.denied_by.front();
  }
  for (const auto& [node, report] : seen.reports) {
    if (PeerState* const peer = FindPeer(node)) peer->report = report;
  }
  for (const auto& [node, classes] : seen.founded) {
    made_[node].clear();
    for (const int32_t each : classes) made_[node].emplace(static_cast<uint16_t>(each));
  }
  for (const LivenessChange& change : detector_.Advance(seen.now_ns)) {
    PeerState& peer = *FindPeer(change.node);
    peer.health = detector_.Of(change.node);
    if (!peer.is_expected) continue;
    actions.liveness.push_back(change);
    if (peer.IsMissing()) {
      missing_.insert(peer.node);
    } else {
      missing_.erase(peer.node);
      news_beats_ = kNewsBeats;  // it may have restarted and forgotten the report
    }
  }
}

// By its leader, or by a majority without this node, whose directory may be an old copy.
bool Controller::IsMapConfirmed(const Observations& seen) {
  const auto is_ahead = [this](const PeerState& peer) { return peer.map_epoch > epoch_; };
  if (std::ranges::any_of(peers_, is_ahead)) return false;
  // Another node has noticed the copy, so a map without one is old.
  if (converged_.rollbacks > 0 && seen.view->map().nodes.size() == 1) return false;
  const std::vector<NodeId> control = ControlNodes(seen.view->map());
  bool has_leader = seen.leads_map;
  size_t others = 0;
  size_t heard = 0;
  for (const NodeId node : control) {
    const PeerState* const peer = FindPeer(node);
    if (peer == nullptr) continue;
    ++others;
    if (peer->map_epoch == 0) continue;
    ++heard;
    has_leader = has_leader || node == converged_.map_leader;
  }
  return has_leader || heard == others || 2 * heard > control.size();
}

void Controller::Converge(const Observations& seen, Actions& actions) {
  if (seen.converged) {
    if (seen.converged->report != converged_.report) news_beats_ = kNewsBeats;
    if (seen.converged->rollbacks != converged_.rollbacks) start_epoch_ = INT64_MAX;
    converged_ = *seen.converged;
    converging_ = false;
    // A pass blocks the engine's loop. With many groups or little CPU, passes would otherwise
    // follow each other without a gap and starve both clients and the moves that they wait for.
    rest_until_ns_ = seen.now_ns + std::min(3 * converged_.took_ns, limits_.converge_every_ns);
    made_[self_] = {converged_.founded.begin(), converged_.founded.end()};
  }
  if (start_epoch_ == INT64_MAX && IsMapConfirmed(seen)) {
    start_epoch_ = epoch_;
    if (converged_.rollbacks > 0) converged_epoch_ = 0;  // the next pass stores it
  }
  // In a large cluster most nodes that are unsettled only wait for others.
  const int64_t soon_ns = limits_.converge_soon_ns * (hears_all_ ? 1 : 5);
  const int64_t every_ns = converged_.settled ? limits_.converge_every_ns : soon_ns;
  // The step that takes a result starts no plan for it, so that the engine gets time to act.
  const bool due = (converged_.acted && !seen.converged) || epoch_ != converged_epoch_ ||
                   seen.now_ns >= converged_at_ns_ + every_ns;
  const bool rests = seen.now_ns < rest_until_ns_ && epoch_ == converged_epoch_;
  if (converging_ || !due || rests) return;
  converging_ = true;
  converged_epoch_ = epoch_;
  converged_at_ns_ = seen.now_ns;
  const bool map_is_stale = std::ranges::any_of(peers_, [this](const PeerState& peer) {
    return peer.map_epoch > epoch_ && peer.health.liveness == Liveness::kAlive;
  });
  const bool asks_if_left = seen.now_ns >= ask_at_ns_;
  if (asks_if_left) ask_at_ns_ = seen.now_ns + limits_.converge_every_ns;
  actions.converge =
      Actions::Converge{map_is_stale, asks_if_left, start_epoch_, converged_.rollbacks};
}

void Controller::Beat(const Observations& seen, Actions& actions) {
  const bool takes_turns = groups_sleep_ && !hears_all_;
  if (takes_turns) BeatInTurn(seen, actions);
  if (seen.now_ns < beat_at_ns_) return;
  beat_at_ns_ = seen.now_ns + limits_.beat_every_ns;
  const bool has_news =
      news_beats_ > 0 || is_awaited_ || seen.has_moved || !converged_.founded.empty();
  news_beats_ = std::max(news_beats_ - 1, 0);
  // The control nodes of an outdated map may all have been removed. Any other node has the new one.
  const auto is_dead = [this](NodeId node) {
    return detector_.Of(node).liveness == Liveness::kDead;
  };
  if (!hears_all_ && std::ranges::all_of(asked_, is_dead)) {
    const auto beats = static_cast<uint64_t>(seen.now_ns / limits_.beat_every_ns);
    actions.beat = asked_;
    actions.beat.push_back(peers_[(self_.value() + beats) % peers_.size()].node);
    return;
  }
  if (takes_turns && !has_news) return;
  actions.beat = asked_;
  if (has_news || seen.now_ns >= beat_all_at_ns_) {
    beat_all_at_ns_ = seen.now_ns + limits_.beat_all_every_ns;
    return;
  }
  // Replication traffic shows that a node is alive.
  std::erase_if(actions.beat, [&](NodeId node) {
    return detector_.Of(node).heard_at_ns > seen.now_ns - limits_.beat_every_ns;
  });
}

// The replies name the silent nodes, so they are spread over the interval to bring that news soon.
void Controller::BeatInTurn(const Observations& seen, Actions& actions) {
  if (seen.now_ns < turn_at_ns_ || asked_.empty()) return;
  const int64_t turn_ns = limits_.beat_every_ns / std::ssize(asked_);
  turn_at_ns_ = std::max(turn_at_ns_, seen.now_ns - turn_ns) + turn_ns;
  ++turn_;
  // A node that is down still gets its turn, and the next one stands in for it.
  for (size_t i = 0; i < asked_.size(); ++i) {
    actions.beat.push_back(asked_[(turn_ + i) % asked_.size()]);
    if (!missing_.contains(actions.beat.back())) return;
  }
}

// Sleeping groups exchange no heartbeats, so the nodes that hear everybody watch for them.
void Controller::Watch(const Observations& seen, Actions& actions) {
  if (hears_all_) {
    actions.silent.emplace();
    for (const PeerState& peer : peers_) {
      if (seen.now_ns - peer.health.heard_at_ns < SilentAfter(limits_)) continue;
      actions.silent->push_back(peer.node);
      // Nothing sleeps with a node that has been silent for long.
      if (peer.health.liveness != Liveness::kDead) actions.suspected.push_back(peer.node);
    }
  } else if (seen.told_silent) {
    TakeSilent(*seen.told_silent, seen.now_ns, actions);
    suspect_all_at_ns_ = seen.now_ns + SilentAfter(limits_);
  } else if (seen.now_ns >= suspect_all_at_ns_) {
    actions.suspects_all = true;
    for (PeerState& peer : peers_) peer.reported.reset();
  }
}

void Controller::TakeSilent(const std::set<NodeId>& silent, int64_t now_ns, Actions& actions) {
  std::erase_if(reported_silent_since_ns_,
                [&](const auto& each) { return !silent.contains(each.first); });
  for (PeerState& peer : peers_) {
    peer.reported = Liveness::kAlive;
    if (!silent.contains(peer.node)) continue;
    const auto since =
        reported_silent_since_ns_.try_emplace(peer.node, now_ns - SilentAfter(limits_));
    const int64_t silent_ns = now_ns - since.first->second;
    if (silent_ns >= limits_.failure.suspect_after_ns) peer.reported = Liveness::kSuspect;
    if (silent_ns >= limits_.failure.dead_after_ns) peer.reported = Liveness::kDead;
    if (peer.reported != Liveness::kDead) actions.suspected.push_back(peer.node);
  }
}

void Controller::Lead(const Observations& seen, Actions& actions) {
  const bool was_paused = seen.now_ns - stepped_at_ns_ > limits_.failure.suspect_after_ns;
  if (!seen.leads_map || was_paused) {
    leads_since_ns_.reset();
    drained_since_ns_.reset();
    hold_ = HealingHold::kNone;
    unplaced_.reset();
  }
  if (!seen.leads_map) return;
  if (!leads_since_ns_) leads_since_ns_ = seen.now_ns;
  std::vector<PeerState> nodes = peers_;
  nodes.push_back(
      {self_, {Liveness::kAlive, seen.now_ns, *leads_since_ns_}, epoch_, true, converged_.report});
  MapPlan plan = PlanMap({*seen.view, nodes, made_, seen.now_ns, seen.wall_ms,
                          seen.now_ns - *leads_since_ns_, limits_.failure.dead_after_ns});
  hold_ = plan.hold;
  if (seen.view->map().version >= placement::kClusterVersion2) unplaced_ = plan.unplaced;
  if (plan.change.removed.empty()) {
    drained_since_ns_.reset();
  } else {
    if (!drained_since_ns_) drained_since_ns_ = seen.now_ns;
    const int64_t drained_ns = seen.now_ns - *drained_since_ns_;
    const int64_t beats = kDrainedBeats + (groups_sleep_ ? kSleepLeasesWhileDraining + 2 : 0);
    if (drained_ns < beats * limits_.beat_every_ns) plan.change.removed.clear();
  }
  if (plan.change.empty() || seen.now_ns < change_at_ns_) return;
  change_at_ns_ = seen.now_ns + limits_.beat_every_ns;
  actions.map_change = std::move(plan.change);
}

}  // namespace metaring::cluster
