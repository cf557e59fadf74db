// SPDX-License-Identifier: Apache-2.0
//
// The thread "tend" of a Member.
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "kvnode/base/logging.h"
#include "kvnode/cluster/map_edit.h"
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
constexpr int64_t kConvergeEveryNs = 2'000'000'000;
// While slots are without a leader, which others are told of.
constexpr int64_t kConvergeSoonNs = 200'000'000;
constexpr int64_t kBeatEveryNs = 1'000'000'000;
constexpr int64_t kBeatAllEveryNs = 15'000'000'000;
constexpr int64_t kEraseEveryNs = 30'000'000'000;
// Nodes that are busy say who they are less often than once in kBeatAllEveryNs.
constexpr int64_t kDoubleNs = 4 * kBeatAllEveryNs;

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
    const bool settled = news_.settled && !news_.converging;
    if (!wake_ && !stopping_) {
      woken_.WaitFor(mutex_, settled ? kTendEvery : kTendEveryUnsettled);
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
  Watch(now_ns);
  Compare();
  Beat(now_ns);
  MarkFounded();
  TellAddresses();
  replicated_->Tend();
  spare_memory_.Look(now_ns);
  Converge(now_ns);
}

void Member::TakeFetched() {
  std::optional<ClusterState> fetched;
  {
    const MutexLock lock(mutex_);
    fetched = std::exchange(news_.fetched, std::nullopt);
  }
  if (fetched) keeper_->Take(*std::move(fetched));
}

void Member::SetPeers() {
  const auto view = map_.Get();
  bool moved = false;
  {
    const MutexLock lock(mutex_);
    moved = std::exchange(moved_, false);
  }
  if (view->epoch() == tended_epoch_ && !moved) return;
  tended_epoch_ = view->epoch();
  CheckOwnDirectory(*view);
  const NodeId self(store_->identity().node_id);
  std::vector<cluster::PeerAddress> peers;
  for (const NodeId id : OtherNodes(*view, self)) {
    const placement::ClusterNode& node = *view->Find(id);
    peers.push_back({id, node.name, finder_->AddressOf(node)});
  }
  detector_.Watch(OtherNodes(*view, self), parts_.clock.MonotonicNanos());
  const std::vector<NodeId> expected = ExpectedNodes(*view, self);
  expected_ = {expected.begin(), expected.end()};
  loop().Post([this, peers = std::move(peers)](strong::Engine&) { links_->SetPeers(peers); });
}

void Member::Watch(int64_t now_ns) {
  const int64_t epoch = map_.epoch();
  for (const cluster::Sign& sign : presence_.Take()) {
    detector_.Heard(sign.node, sign.at_ns);
    peer_epochs_[sign.node] = sign.map_epoch;
    if (sign.map_epoch <= epoch) continue;
    {
      const MutexLock lock(mutex_);
      if (std::exchange(news_.fetching, true)) continue;
    }
    loop().Post([this, from = sign.node, epoch](strong::Engine&) {
      links_->FetchMap(from, epoch, [this](Result<std::optional<ClusterState>> fetched) {
        const MutexLock lock(mutex_);
        news_.fetching = false;
        if (fetched && *fetched) news_.fetched = **std::move(fetched);
        wake_ = true;
        woken_.NotifyAll();
      });
    });
  }
  TellOfChanges(now_ns);
}

void Member::TellOfChanges(int64_t now_ns) {
  for (const LivenessChange& change : detector_.Advance(now_ns)) {
    if (!expected_.contains(change.node)) continue;
    const bool good = change.to == Liveness::kAlive;
    if (good) loop().Post([this, node = change.node](strong::Engine&) { links_->Hurry(node); });
    LogLine(good ? LogLevel::kInfo : LogLevel::kWarn, kTendLog, "a node's liveness has changed",
            {{"node", change.node.value()},
             {"from", cluster::LivenessName(change.from)},
             {"to", cluster::LivenessName(change.to)}});
  }
  std::vector<MemberReport::Peer> peers;
  std::vector<NodeId> missing;
  const auto view = map_.Get();
  const NodeId self(store_->identity().node_id);
  for (const NodeId id : OtherNodes(*view, self)) {
    peers.push_back({id, detector_.Of(id), peer_epochs_[id], expected_.contains(id)});
    if (peers.back().IsMissing()) missing.push_back(id);
  }
  if (!missing.empty()) {
    finder_->Miss(missing, now_ns, loop().reads().Leader(kMapGroup) == self);
  }
  const MutexLock lock(mutex_);
  peers_.swap(peers);
}

// What nodes say of themselves, against this one.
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
  const auto view = map_.Get();
  const auto name_of = [&](NodeId id) {
    const placement::ClusterNode* const node = view->Find(id);
    return node == nullptr ? fmt::format("node {}", id.value()) : node->name;
  };
  std::erase_if(statements_, [&](const auto& each) { return view->Find(each.first) == nullptr; });
  auto now = Disagreements(statements_, parts_.settings.Get(), name_of);
  const int64_t now_ns = parts_.clock.MonotonicNanos();
  for (const NodeId node : presence_.TakeDoubles()) doubles_[node] = now_ns;
  std::erase_if(doubles_, [&](const auto& each) { return each.second < now_ns - kDoubleNs; });
  for (const auto& [node, seen_ns] : doubles_) {
    now[fmt::format("{} double", node.value())] = fmt::format(
        "two processes are {}: one of them runs on a copy of its data directory, and "
        "must be ended before it does harm",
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

void Member::AwaitPeers(int64_t epoch, TimePoint deadline) {
  while (std::chrono::steady_clock::now() < deadline) {
    std::vector<NodeId> behind = AskedNodes();
    {
      const MutexLock lock(mutex_);
      for (const MemberReport::Peer& peer : peers_) {
        if (peer.health.liveness == Liveness::kAlive && peer.map_epoch < epoch) continue;
        std::erase(behind, peer.node);
      }
    }
    if (behind.empty()) return;
    loop().Post([this, behind = std::move(behind)](strong::Engine&) {
      for (const NodeId node : behind) links_->Beat(node);
    });
    Wake();
    std::this_thread::sleep_for(kPeersLookEvery);
  }
}

void Member::Beat(int64_t now_ns) {
  if (now_ns < beat_at_ns_) return;
  beat_at_ns_ = now_ns + kBeatEveryNs;
  std::vector<NodeId> asked = AskedNodes();
  // Who is busy says nothing of itself by the way, nor is it told where this node is.
  const auto view = map_.Get();
  const placement::ClusterNode* const self = view->Find(NodeId(store_->identity().node_id));
  const bool has_moved = self != nullptr && (self->peer_address != parts_.peer_address ||
                                             self->address != parts_.address);
  const auto made = made_.find(NodeId(store_->identity().node_id));
  const bool has_founded = made != made_.end() && !made->second.empty();
  if (now_ns >= beat_all_at_ns_ || has_moved || has_founded) {
    beat_all_at_ns_ = now_ns + kBeatAllEveryNs;
  } else {
    std::erase_if(
        asked, [&](NodeId node) { return detector_.Of(node).heard_at_ns > now_ns - kBeatEveryNs; });
  }
  if (asked.empty()) return;
  loop().Post([this, asked = std::move(asked)](strong::Engine&) {
    for (const NodeId node : asked) links_->Beat(node);
  });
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
    LogWarn(kTendLog, "new addresses are not noted yet: {}", written.error().message);
  }
  keeper_->Follow();
}

// --- replicas ------------------------------------------------------------------------------------

void Member::Converge(int64_t now_ns) {
  {
    const MutexLock lock(mutex_);
    const int64_t every_ns = counts_.leaderless == 0 ? kConvergeEveryNs : kConvergeSoonNs;
    const bool due =
        !news_.settled || now_ns >= converged_at_ns_ + every_ns || map_.epoch() != converged_epoch_;
    if (news_.converging || !due) return;
    news_.converging = true;
  }
  converged_epoch_ = map_.epoch();
  converged_at_ns_ = now_ns;
  loop().Post([this](strong::Engine& engine) { ConvergeIn(engine); });
}

cluster::ConvergenceInput Member::InputOf(const strong::Engine& engine,
                                          const cluster::MapView& view) {
  return {view, NodeId(store_->identity().node_id),
          [&engine](GroupId group) { return engine.Look(group); },
          [this](NodeId node) { return !IsMissing(node); }};
}

void Member::ConvergeIn(strong::Engine& engine) {
  const auto view = map_.Get();
  ConvergenceWork work = PlanConvergence(InputOf(engine, *view));
  // A new cluster begins with the map's group, alone.
  const bool is_new = view->epoch() == 1 && view->map().nodes.size() == 1;
  for (ConvergenceWork::NewReplica& each : work.create) {
    if (each.group == kMapGroup && is_new) each.voters = {NodeId(store_->identity().node_id)};
  }
  Perform(engine, *view, work);
  GiveUpLost(engine, *view);
  const bool erased = EraseDropped(engine, *view);
  std::vector<cluster::PeerLinkStatus> refused = links_->Look();
  std::erase_if(refused, [](const cluster::PeerLinkStatus& link) { return !link.refused; });
  std::vector<int32_t> founded;
  for (const strong::ClassId each : work.founded) founded.push_back(each.value());
  links_->SetFounded(std::move(founded));
  const MutexLock lock(mutex_);
  refused_ = std::move(refused);
  counts_ = work.counts;
  news_.converging = false;
  news_.settled = work.settled && erased;
  wake_ = wake_ || news_.founded != work.founded;
  news_.founded = std::move(work.founded);
  if (wake_) woken_.NotifyAll();
}

void Member::Perform(strong::Engine& engine, const cluster::MapView& view,
                     const ConvergenceWork& work) {
  const std::vector<NodeId> alone{NodeId(store_->identity().node_id)};
  size_t lost = 0;
  for (const ConvergenceWork::NewReplica& each : work.create) {
    const bool begins_empty = given_up_.contains(each.group);
    const bool returns = each.returns && !begins_empty;
    if (returns && TargetOf(view, each.group) == alone) ++lost;
    const std::vector<NodeId>& voters = begins_empty ? alone : each.voters;
    raft::Configuration configuration;
    if (!voters.empty()) configuration = raft::Configuration::OfVoters(voters);
    const auto create = returns ? &strong::Engine::RecreateGroup : &strong::Engine::CreateGroup;
    (engine.*create)(each.group, each.write_ack, configuration,
                     [this, group = each.group](const Status& created) {
                       if (created) given_up_.erase(group);
                       Wake();
                     });
  }
  if (lost > 0) {
    LogError(
        kTendLog,
        "{} slots may have been on the lost data directory alone: if they were, what keyspaces "
        "with one replica had there is gone, and they stay closed until they are given up "
        "(kvnode --give-up-lost-slots)",
        lost);
  }
  for (const GroupId group : work.campaign) engine.Campaign(group);
  for (const ConvergenceWork::Voters& each : work.set_voters) {
    const Status begun = engine.SetVoters(each.group, each.voters);
    if (!begun) LogDebug(kTendLog, "voters cannot be set now: {}", begun.error().message);
  }
  for (const GroupId group : work.destroy) {
    LogDebug(kTendLog, "group {} is led elsewhere, and erased here", group.value());
    engine.DestroyGroup(group, [this](const Status&) { Wake(); });
  }
  for (const ConvergenceWork::Transfer& each : work.transfer) {
    const Status begun = engine.TransferLeadership(each.group, each.to);
    if (!begun) LogDebug(kTendLog, "leadership stays for now: {}", begun.error().message);
  }
}

// Ids are never given out again: whatever is below the next one and not in the map was dropped.
bool Member::EraseDropped(strong::Engine& engine, const cluster::MapView& view) {
  const int64_t now_ns = parts_.clock.MonotonicNanos();
  if (view.epoch() == erased_epoch_ && now_ns < erase_at_ns_) return true;
  const placement::ClusterMap& map = view.map();
  const auto erased = engine.EraseKeyspaces([&](KeyspaceId id) {
    if (id == KeyspaceId(0) || id >= map.keyspace_id_next) return false;
    return std::none_of(map.keyspaces.begin(), map.keyspaces.end(),
                        [&](const placement::KeyspaceInfo& each) { return each.id == id; });
  });
  if (!erased) {
    LogError(kTendLog, "dropped keyspaces cannot be erased: {}", erased.error().message);
  }
  if (erased && !*erased) return false;
  erased_epoch_ = view.epoch();
  erase_at_ns_ = now_ns + kEraseEveryNs;
  return true;
}

}  // namespace metaring::server
