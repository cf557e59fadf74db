// SPDX-License-Identifier: Apache-2.0
//
// Controller makes a node's decisions about its cluster: whom to send heartbeats, where to fetch a
// newer map, when to compare its replicas with the ring (convergence.h) and, on the leader of the
// map, how to change the map (map_plan.h).
//
// It has no clock, thread or I/O. A driver calls Step about ten times a second with what it has
// observed, and carries out the actions. The drivers are server::Member and the simulator. All of
// its state is soft: a restarted node or a new leader of the map rebuilds it from heartbeats.
#ifndef METARING_KVNODE_CLUSTER_CONTROLLER_H_
#define METARING_KVNODE_CLUSTER_CONTROLLER_H_

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <unordered_map>
#include <vector>

#include "kvnode/cluster/convergence.h"
#include "kvnode/cluster/map_plan.h"
#include "kvnode/cluster/presence.h"

namespace metaring::cluster {

struct ControllerLimits {
  FailureLimits failure;
  int64_t beat_every_ns = 1'000'000'000;       // to nodes that are silent or need news
  int64_t beat_all_every_ns = 15'000'000'000;  // to the others
  int64_t converge_every_ns = 2'000'000'000;
  int64_t converge_soon_ns = 100'000'000;  // while replicas move or lack a leader
};

// What came of the last Actions::converge.
struct Converged {
  bool acted = false;  // ConvergenceWork::Acts; plan again at once
  bool settled = true;
  std::vector<strong::ClassId> founded;
  NodeReport report;
  int64_t took_ns = 0;  // how long the pass ran on the engine's loop
  NodeId map_leader{};
  uint64_t rollbacks = 0;  // as in strong::EngineCounters

  static Converged Of(const ConvergenceWork& work) {
    return {
        work.Acts(),    work.settled && work.counts.leaderless == 0, work.founded, work.report, 0,
        work.map_leader};
  }
};

struct Observations {
  std::shared_ptr<const MapView> view;
  int64_t now_ns = 0;  // monotonic
  int64_t wall_ms = 0;
  bool leads_map = false;
  bool has_moved = false;  // the map has other addresses for this node
  // Since the last step.
  std::vector<Sign> signs;
  std::map<NodeId, NodeReport> reports;
  std::map<NodeId, std::vector<int32_t>> founded;
  std::vector<NodeId> denied_by;  // nodes that refuse this one, perhaps because it was removed
  std::optional<Converged> converged;
  std::optional<std::set<NodeId>> told_silent;  // by control nodes; nothing: none has replied

  // Takes what heartbeats and their replies have brought.
  void TakeFrom(Presence& presence) {
    signs = presence.Take();
    reports = presence.TakeReports();
    founded = presence.TakeFounded();
    told_silent = presence.TakeToldSilent();
  }
};

struct Actions {
  struct Converge {
    bool map_is_stale = false;  // both as in ConvergenceInput
    bool asks_if_left = false;
    // No earlier process of this node had a newer map. Unknown until enough control nodes are
    // heard.
    int64_t start_epoch = INT64_MAX;
    uint64_t rollbacks = 0;  // known when it was confirmed

    // An unnoticed old copy may have confirmed its old map, alone or with a lagging node.
    int64_t StartEpochAfter(uint64_t noticed) const {
      return noticed == rollbacks ? start_epoch : INT64_MAX;
    }
  };
  std::vector<NodeId> beat;
  std::optional<NodeId> fetch_map_from;
  std::vector<LivenessChange> liveness;       // of expected nodes
  std::vector<NodeId> suspected;              // for Engine::Suspect
  bool suspects_all = false;                  // for Engine::SuspectAll
  std::optional<std::vector<NodeId>> silent;  // for Presence::SetSilent
  // Run PlanConvergence and PerformConvergence. No further one comes before the result is observed.
  std::optional<Converge> converge;
  std::optional<MapChange> map_change;  // write it with ApplyMapChange; a failure is retried
};

// One caller.
class Controller {
 public:
  explicit Controller(NodeId self, ControllerLimits limits = {})
      : self_(self), limits_(limits), detector_(limits.failure) {}

  Actions Step(const Observations& seen);

  // The other nodes that are not removed, in the map's order.
  const std::vector<PeerState>& peers() const { return peers_; }
  // Of them, the expected ones that are not alive.
  const std::set<NodeId>& missing() const { return missing_; }
  // Whether the next step should come sooner than usual.
  bool is_busy() const { return converging_ || converged_.acted; }
  // These two are known to the leader of the map only.
  HealingHold hold() const { return hold_; }
  std::optional<uint64_t> unplaced() const { return unplaced_; }

 private:
  PeerState* FindPeer(NodeId node);
  void TakeMap(const Observations& seen);
  void Listen(const Observations& seen, Actions& actions);
  bool IsMapConfirmed(const Observations& seen);
  void Beat(const Observations& seen, Actions& actions);
  void BeatInTurn(const Observations& seen, Actions& actions);
  void Watch(const Observations& seen, Actions& actions);
  void TakeSilent(const std::set<NodeId>& silent, int64_t now_ns, Actions& actions);
  void Converge(const Observations& seen, Actions& actions);
  void Lead(const Observations& seen, Actions& actions);

  const NodeId self_;
  const ControllerLimits limits_;
  FailureDetector detector_;

  // Of the last map.
  int64_t epoch_ = 0;
  std::vector<PeerState> peers_;
  std::unordered_map<NodeId, size_t> peer_index_;
  std::vector<NodeId> asked_;
  bool is_awaited_ = false;  // the leader of the map waits for this node's reports
  bool hears_all_ = true;    // every other node sends it heartbeats
  bool groups_sleep_ = false;

  std::set<NodeId> missing_;
  std::map<NodeId, std::set<strong::ClassId>> made_;  // as for FoundedClasses
  int64_t stepped_at_ns_ = INT64_MIN / 2;
  int64_t beat_at_ns_ = INT64_MIN;
  int64_t beat_all_at_ns_ = INT64_MIN;
  int64_t turn_at_ns_ = INT64_MIN / 2;  // BeatInTurn
  size_t turn_ = 0;
  int64_t suspect_all_at_ns_ = INT64_MIN;  // unless a control node replies first
  std::map<NodeId, int64_t> reported_silent_since_ns_;
  int news_beats_ = 0;  // heartbeats still to be sent to all, because the report has changed

  Converged converged_;
  bool converging_ = false;
  int64_t start_epoch_ = INT64_MAX;
  int64_t converged_epoch_ = 0;
  int64_t converged_at_ns_ = 0;
  int64_t rest_until_ns_ = 0;  // three times as long as the last pass took
  int64_t ask_at_ns_ = INT64_MIN;

  std::optional<int64_t> leads_since_ns_;
  std::optional<int64_t> drained_since_ns_;
  int64_t change_at_ns_ = INT64_MIN;  // no MapChange for this epoch before
  HealingHold hold_ = HealingHold::kNone;
  std::optional<uint64_t> unplaced_;
};

}  // namespace metaring::cluster

#endif  // METARING_KVNODE_CLUSTER_CONTROLLER_H_
