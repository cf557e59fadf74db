// SPDX-License-Identifier: Apache-2.0
//
// The thread "tend" of a Member.
#include <fmt/format.h>

#include <algorithm>
#include <filesystem>
#include <utility>

#include "kvnode/base/logging.h"
#include "kvnode/cluster/convergence_driver.h"
#include "kvnode/cluster/eventual_plan.h"
#include "kvnode/cluster/map_edit.h"
#include "kvnode/cluster/map_file.h"
#include "kvnode/cluster/split_driver.h"
#include "kvnode/placement/fence.h"
#include "kvnode/server/eventual/eventual_node.h"
#include "kvnode/server/member/member.h"

namespace metaring::server {
namespace {

using cluster::ClusterState;
using cluster::ConvergenceWork;
using cluster::kMapGroup;
using cluster::Liveness;
using cluster::LivenessChange;

constexpr char kTendLog[] = "cluster";
constexpr std::chrono::milliseconds kTendEvery{100};
constexpr std::chrono::milliseconds kTendEveryUnsettled{20};
constexpr std::chrono::milliseconds kPeersLookEvery{10};
constexpr int64_t kCheckDiskEveryNs = 1'000'000'000;
// Keeps the cost of comparing the peers' settings independent of the cluster's size.
constexpr int64_t kComparePausePerPeerNs = 20'000'000;
constexpr int64_t kEraseEveryNs = 30'000'000'000;
// Nodes that are busy say who they are only with the rare heartbeats that go to all.
constexpr int64_t kDoubleNs = 4 * cluster::ControllerLimits().beat_all_every_ns;

void LogMapChange(const cluster::MapChange& change) {
  for (const NodeId node : change.out) {
    LogWarn(kTendLog,
            "node {} is out: it has been down for too long, so its replicas are rebuilt on "
            "other nodes",
            node.value());
  }
  for (const NodeId node : change.in) {
    LogInfo(kTendLog, "node {} has returned and gets its slots back", node.value());
  }
  for (const auto& [node, weight] : change.weights) {
    LogWarn(kTendLog,
            "node {0} is nearly full and holds up healing or a removal, so its weight is now {1}; "
            "when it has more space, raise that with `kvctl cluster set-node {0} --weight`",
            node.value(), weight);
  }
  for (const NodeId node : change.up) LogInfo(kTendLog, "node {} has joined", node.value());
  for (const NodeId node : change.removed) LogInfo(kTendLog, "node {} is removed", node.value());
  if (change.eventual != cluster::EventualStep::kNone) {
    LogInfo(kTendLog, "eventual keyspaces {} their new replicas",
            change.eventual == cluster::EventualStep::kBeginMove ? "begin to move to"
                                                                 : "are now served by");
  }
  if (!change.stuck.empty()) {
    LogWarn(kTendLog, "some eventual slots cannot move yet and stay with their old replicas");
  }
  if (change.ends_maintenance) LogInfo(kTendLog, "maintenance has ended; healing resumes");
}

}  // namespace

void Member::Wake() {
  const MutexLock lock(mutex_);
  wake_ = true;
  woken_.NotifyAll();
}

void Member::Tend() {
  for (;;) {
    TendOnce();
    const MutexLock lock(mutex_);
    if (!wake_ && !stopping_) {
      woken_.WaitFor(mutex_, controller_->is_busy() ? kTendEveryUnsettled : kTendEvery);
    }
    wake_ = false;
    if (stopping_) return;
  }
}

void Member::TendOnce() {
  const int64_t now_ns = parts_.clock.MonotonicNanos();
  keeper_->Follow();
  TakeFetched();
  SetPeers();
  CheckDisk(now_ns);
  Control(now_ns);
  FollowUnknownPeer();
  Compare();
  TellAddresses();
  replicated_->Tend();
  split_watch_.Tend(*replicated_, *keeper_);
  spare_memory_.Look(now_ns);
}

void Member::NoteFetched(ClusterState&& state) {
  const MutexLock lock(mutex_);
  if (!news_.fetched || news_.fetched->map.epoch < state.map.epoch)
    news_.fetched = std::move(state);
  wake_ = true;
  woken_.NotifyAll();
}

void Member::TakeFetched() {
  std::optional<ClusterState> fetched;
  {
    const MutexLock lock(mutex_);
    fetched = std::exchange(news_.fetched, std::nullopt);
  }
  if (fetched) keeper_->Take(*std::move(fetched));
}

void Member::SetPeers(const cluster::UnknownPeer* unknown) {
  const auto view = map_.Get();
  bool moved = false;
  {
    const MutexLock lock(mutex_);
    moved = std::exchange(moved_, false);
  }
  if (view->epoch() == tended_epoch_ && !moved && unknown == nullptr) return;
  tended_epoch_ = view->epoch();
  CheckOwnDirectory(*view);
  eventual_->Wake();
  const NodeId self(store_->identity().node_id);
  std::vector<cluster::PeerAddress> peers;
  for (const NodeId id : OtherNodes(*view, self)) {
    const placement::ClusterNode& node = *view->Find(id);
    peers.push_back({id, node.name, finder_->AddressOf(node)});
  }
  if (unknown != nullptr) peers.push_back({unknown->node, unknown->name, unknown->peer_address});
  loop().Post([this, peers = std::move(peers)](strong::Engine&) { links_->SetPeers(peers); });
}

// After a long absence, or on an old copy of its directory, a node may know none of its peers.
void Member::FollowUnknownPeer() {
  const std::optional<cluster::UnknownPeer> peer = presence_.TakeUnknown();
  const auto view = map_.Get();
  if (!peer || view->Find(peer->node) != nullptr) return;
  const bool is_ahead = peer->map_epoch > view->epoch();
  // A lone node saves the map before it admits a second one, so this is an old copy. It has led all
  // groups since its start, and rejoining would stop every slot of the cluster as diverged.
  const bool is_alone = OtherNodes(*view, NodeId(identity().node_id)).empty();
  // A survivor of `cluster recover` may not know a lost node. Version 1 does not record recoveries,
  // so after an upgrade only the jump of the epoch shows one.
  const placement::ClusterMap& map = view->map();
  const bool spans_recovery = map.version < placement::kClusterVersion2
                                  ? !is_ahead
                                  : map.epoch - peer->map_epoch > placement::kFenceEpochSkip / 2;
  const bool may_be_lost = map.recovery_epoch != 0 ? peer->map_epoch < map.recovery_epoch
                                                   : spans_recovery && map.nodes.size() > 1;
  if (is_alone && !may_be_lost) {
    FatalExit(kTendLog,
              fmt::format("heard from node {}: {}", peer->node.value(), store_->MarkOldCopy()));
  }
  if (!is_ahead || peer->peer_address.empty()) return;
  {
    const MutexLock lock(mutex_);
    if (news_.fetching) return;  // perhaps over the link that this one would replace
  }
  SetPeers(&*peer);
  FetchMap(peer->node);
}

void Member::CheckDisk(int64_t now_ns) {
  if (now_ns < check_disk_at_ns_) return;
  check_disk_at_ns_ = now_ns + kCheckDiskEveryNs;
  const store::Usage used = usage();
  cluster::DiskUse use{used.bytes_quota, used.bytes_used};
  std::error_code error;
  const auto space = std::filesystem::space(parts_.config.data_directory, error);
  if (!error) {
    use.disk_bytes = space.capacity;
    use.disk_bytes_free = space.available + used.bytes_free;
  }
  const bool was_nearly_full = nearly_full_;
  nearly_full_ = used.Full() || IsNearlyFull(use, nearly_full_);
  if (was_nearly_full && !nearly_full_)
    cluster::ReserveMapSpace(store_->disk(), map_.Get()->state());
}

cluster::Observations Member::Observe(int64_t now_ns) {
  const NodeId self(identity().node_id);
  cluster::Observations seen;
  seen.view = map_.Get();
  seen.now_ns = now_ns;
  seen.wall_ms = parts_.clock.WallNanos() / 1'000'000;
  seen.leads_map = loop().reads().Leader(kMapGroup) == self;
  const placement::ClusterNode* const own = seen.view->Find(self);
  seen.has_moved = own != nullptr &&
                   (own->peer_address != parts_.peer_address || own->address != parts_.address);
  seen.TakeFrom(presence_);
  const MutexLock lock(mutex_);
  seen.converged = std::exchange(news_.converged, std::nullopt);
  seen.denied_by = std::exchange(news_.denied_by, {});
  return seen;
}

void Member::Control(int64_t now_ns) {
  const cluster::Observations seen = Observe(now_ns);
  const cluster::HealingHold held = controller_->hold();
  cluster::Actions actions = controller_->Step(seen);
  if (const auto hold = controller_->hold(); hold != held && hold != cluster::HealingHold::kNone) {
    LogWarn(kTendLog, "{}", HealingHoldText(hold));
  }
  {
    const MutexLock lock(mutex_);
    peers_ = controller_->peers();
    if (seen.converged) own_report_ = seen.converged->report;
    hold_ = controller_->hold();
    unplaced_ = controller_->unplaced();
    unplaced_epoch_ = seen.view->epoch();
  }
  for (const LivenessChange& change : actions.liveness) {
    const bool good = change.to == Liveness::kAlive;
    if (good) loop().Post([this, node = change.node](strong::Engine&) { links_->Hurry(node); });
    LogLine(good ? LogLevel::kInfo : LogLevel::kWarn, kTendLog, "node liveness changed",
            {{"node", change.node.value()},
             {"from", cluster::LivenessName(change.from)},
             {"to", cluster::LivenessName(change.to)}});
  }
  if (const std::set<NodeId>& missing = controller_->missing(); !missing.empty()) {
    finder_->Miss({missing.begin(), missing.end()}, now_ns, seen.leads_map);
  }
  presence_.SetSilent(std::move(actions.silent));
  if (actions.suspects_all || !actions.suspected.empty()) {
    loop().Post([all = actions.suspects_all, nodes = actions.suspected](strong::Engine& engine) {
      if (all) engine.SuspectAll();
      for (const NodeId node : nodes) engine.Suspect(node);
    });
  }
  if (actions.fetch_map_from) FetchMap(*actions.fetch_map_from);
  if (!actions.beat.empty()) {
    loop().Post([this, asked = std::move(actions.beat)](strong::Engine&) {
      for (const NodeId node : asked) links_->Beat(node);
    });
  }
  if (actions.converge) {
    loop().Post([this, how = *actions.converge, full = nearly_full_](strong::Engine& engine) {
      ConvergeIn(engine, how, full);
    });
  }
  if (actions.map_change) ChangeMap(*actions.map_change);
}

void Member::FetchMap(NodeId from) {
  {
    const MutexLock lock(mutex_);
    if (std::exchange(news_.fetching, true)) return;
  }
  loop().Post([this, from, epoch = map_.epoch()](strong::Engine&) {
    links_->FetchMap(from, epoch, [this](Result<std::optional<ClusterState>> fetched) {
      if (fetched && *fetched) NoteFetched(**std::move(fetched));
      const MutexLock lock(mutex_);
      news_.fetching = false;
    });
  });
}

void Member::ChangeMap(const cluster::MapChange& change) {
  bool applied = false;
  const Status written = keeper_->Write([&](ClusterState& state) {
    Result<bool> changed = ApplyMapChange(state, change);
    applied = changed && *changed;
    return changed;
  });
  if (!written) {
    LogWarn(kTendLog, "cannot update the cluster map; will retry: {}", written.error().message);
  } else if (applied) {
    LogMapChange(change);
  }
  keeper_->Follow();
}

// Takes the addresses that peers report, and compares their settings and clocks with this node's.
void Member::Compare() {
  for (auto& [node, where] : presence_.TakeWhereabouts()) {
    finder_->IsAt(node, where);
    if (where.peer_address.empty()) {
      moves_.erase(node);
    } else {
      moves_[node] = std::move(where);
    }
  }
  for (auto& [node, said] : presence_.TakeStatements()) {
    // An answer that took long says nothing of the clock.
    if (!said.clock_offset) said.clock_offset = statements_[node].clock_offset;
    statements_[node] = std::move(said);
  }
  const int64_t now_ns = parts_.clock.MonotonicNanos();
  if (now_ns < compare_at_ns_) return;
  compare_at_ns_ = now_ns + std::ssize(statements_) * kComparePausePerPeerNs;
  const auto view = map_.Get();
  const auto name_of = [&](NodeId id) {
    const placement::ClusterNode* const node = view->Find(id);
    return node == nullptr ? fmt::format("node {}", id.value()) : node->name;
  };
  std::erase_if(statements_, [&](const auto& each) {
    const placement::ClusterNode* const node = view->Find(each.first);
    return node == nullptr || node->state == placement::NodeState::kRemoved;
  });
  auto now = Disagreements(statements_, parts_.settings.Get(), name_of);
  for (const NodeId node : presence_.TakeDoubles()) doubles_[node] = now_ns;
  std::erase_if(doubles_, [&](const auto& each) { return each.second < now_ns - kDoubleNs; });
  for (const auto& [node, seen_ns] : doubles_) {
    now[fmt::format("{} double", node.value())] = fmt::format(
        "two processes claim to be {}: one runs on a copy of its data directory; stop it before it "
        "corrupts data",
        name_of(node));
  }
  std::map<std::string, std::string> before;
  {
    const MutexLock lock(mutex_);
    for (const cluster::PeerLinkStatus& link : refused_) {
      now[fmt::format("{} link", link.node.value())] =
          fmt::format("{} is not spoken to: {}", name_of(link.node), link.last_error);
    }
    before = std::exchange(disagreements_, now);
  }
  for (const auto& [about, text] : now) {
    if (!before.contains(about)) LogWarn(kTendLog, "{}", text);
  }
}

std::vector<NodeId> Member::AskedNodes() const {
  return cluster::AskedNodes(*map_.Get(), NodeId(store_->identity().node_id));
}

void Member::AwaitPeers(TimePoint deadline) {
  constexpr std::chrono::seconds kWaitMax{10};
  deadline = std::min(deadline, std::chrono::steady_clock::now() + kWaitMax);
  const int64_t epoch = map_.epoch();
  while (std::chrono::steady_clock::now() < deadline) {
    std::set<NodeId> behind;
    {
      const MutexLock lock(mutex_);
      for (const MemberReport::Peer& peer : peers_) {
        const bool is_alive = peer.is_expected && peer.health.liveness == Liveness::kAlive;
        if (is_alive && peer.map_epoch < epoch) behind.insert(peer.node);
      }
    }
    if (behind.empty()) return;
    // The other nodes of a large cluster send a heartbeat when they have the map.
    std::vector<NodeId> asked = AskedNodes();
    std::erase_if(asked, [&](NodeId node) { return !behind.contains(node); });
    loop().Post([this, asked = std::move(asked)](strong::Engine&) {
      for (const NodeId node : asked) links_->Beat(node);
    });
    Wake();
    std::this_thread::sleep_for(kPeersLookEvery);
  }
}

// Whoever leads the map writes where nodes are found, itself and those that say so.
void Member::TellAddresses() {
  const NodeId self(store_->identity().node_id);
  const auto view = map_.Get();
  moves_[self] = {parts_.address, parts_.peer_address};
  std::erase_if(moves_, [&](const auto& move) {
    const placement::ClusterNode* const node = view->Find(move.first);
    return node == nullptr ||
           move.second == cluster::Whereabouts{node->address, node->peer_address};
  });
  if (moves_.empty() || loop().reads().Leader(kMapGroup) != self) return;
  const Status written = keeper_->Write([&](ClusterState& state) -> Result<bool> {
    bool any = false;
    for (const auto& [node, where] : moves_) {
      ASSIGN_OR_RETURN(const bool changed,
                       cluster::SetAddresses(state, node, where.address, where.peer_address));
      any = any || changed;
    }
    return any;
  });
  if (!written) {
    LogWarn(kTendLog, "cannot record new node addresses in the cluster map yet: {}",
            written.error().message);
  }
  keeper_->Follow();
}

// --- replicas ------------------------------------------------------------------------------------

cluster::ConvergenceInput Member::InputOf(const strong::Engine& engine,
                                          const cluster::MapView& view) {
  return {view, NodeId(store_->identity().node_id),
          [&engine](GroupId group) { return engine.Look(group); },
          [this](NodeId node) { return !IsSuspect(node); }};
}

void Member::ConvergeIn(strong::Engine& engine, cluster::Actions::Converge how, bool nearly_full) {
  const auto view = map_.Get();
  const int64_t begin_ns = parts_.clock.MonotonicNanos();
  cluster::ConvergenceInput input = InputOf(engine, *view);
  input.map_is_stale = how.map_is_stale;
  input.asks_if_left = how.asks_if_left;
  const uint64_t rollbacks = engine.counters().rollbacks;
  input.forgotten_epoch = engine.ForgottenEpoch(how.StartEpochAfter(rollbacks));
  ConvergenceWork work = PlanConvergence(input);
  work.report.nearly_full = nearly_full;
  work.report.eventual = eventual_->summary().report;
  if (IsEventualPending(view->map(), work.report.eventual)) work.settled = false;
  std::erase_if(work.create, [&](const ConvergenceWork::NewReplica& each) {
    return !cluster::MayCreateReplica(engine, view->map(), each.group);
  });
  NoteLost(*view, work);
  // A slot that moves here looks lost until its leader has reached the new replica.
  if (!work.create.empty()) all_alive_since_ns_.reset();
  PerformConvergence(engine, *view, work, [this](GroupId created) {
    NoteCreated(created);
    Wake();
  });
  GiveUpLost(engine, *view);
  cluster::Converged converged = cluster::Converged::Of(work);
  converged.rollbacks = rollbacks;
  if (!cluster::AdvanceSplits(engine, view->map())) converged.acted = true;
  if (!EraseDropped(engine, *view)) converged.acted = true;
  std::vector<cluster::PeerLinkStatus> refused = links_->Look();
  std::erase_if(refused, [](const cluster::PeerLinkStatus& link) { return !link.refused; });
  std::vector<int32_t> founded;
  for (const strong::ClassId each : work.founded) founded.push_back(each.value());
  links_->SetFounded(std::move(founded));
  converged.took_ns = parts_.clock.MonotonicNanos() - begin_ns;
  links_->SetReport(work.report);
  const MutexLock lock(mutex_);
  for (const cluster::PeerLinkStatus& link : refused) {
    if (link.denied) news_.denied_by.push_back(link.node);
  }
  refused_ = std::move(refused);
  counts_ = work.counts;
  news_.converged = std::move(converged);
}

bool Member::EraseDropped(strong::Engine& engine, const cluster::MapView& view) {
  const int64_t now_ns = parts_.clock.MonotonicNanos();
  if (view.epoch() == erased_epoch_ && now_ns < erase_at_ns_) return true;
  const auto erased = engine.EraseKeyspaces([&](KeyspaceId id) { return view.WasDropped(id); });
  if (!erased) {
    LogError(kTendLog, "cannot erase dropped keyspaces: {}", erased.error().message);
  }
  if (erased && !*erased) return false;
  erased_epoch_ = view.epoch();
  erase_at_ns_ = now_ns + kEraseEveryNs;
  return true;
}

}  // namespace metaring::server
