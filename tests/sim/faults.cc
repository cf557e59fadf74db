// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/faults.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <string>
#include <utility>

#include "kvnode/log/format.h"
#include "kvnode/strong/group/group_record.h"

namespace metaring::sim {
namespace {

constexpr Weather kGoodWeather{};
constexpr Lag kGoodDisk{100'000, 300'000};
constexpr uint64_t kNever = uint64_t{1} << 62;  // of calls of a disk
constexpr size_t kVoters = 3;

// In the configuration of any running replica.
bool IsVoter(const SimCluster& cluster, NodeId id, GroupId group) {
  const auto is_voter = [id](const strong::MemberStatus& member) {
    return member.node == id && member.role == raft::MemberRole::kVoter;
  };
  return std::ranges::any_of(cluster.nodes, [&](const auto& each) {
    const auto status = each.second->up() ? each.second->engine().Look(group) : std::nullopt;
    return status && std::ranges::any_of(status->members, is_voter);
  });
}

}  // namespace

void Faults::Start() {
  parts_.cluster.time.In(Lag{0, 2 * parts_.lease_ns}.Draw(random_), [this] { Next(); });
}

void Faults::Next() {
  if (over_) return;
  static constexpr std::array<Fault, 19> kAll = {
      &Faults::Crash,       &Faults::Crash,         &Faults::CutPower,  &Faults::CrashBehindCommit,
      &Faults::Pause,       &Faults::Pause,         &Faults::Shun,      &Faults::Shun,
      &Faults::CutOff,      &Faults::CutOneWay,     &Faults::CutOneWay, &Faults::Disconnect,
      &Faults::BadWeather,  &Faults::SlowDisk,      &Faults::FullDisk,  &Faults::MoveLeaders,
      &Faults::MoveLeaders, &Faults::ReplaceVoters, &Faults::Rot};
  // Most often to who leads: what happens to others tells less.
  SimNode* const leader = LeaderOf(AnyGroup());
  SimNode& node = leader == nullptr || random_.OneIn(3) ? parts_.cluster.At(AnyNode()) : *leader;
  if (parts_.replaces && random_.OneIn(4)) ReplaceDisks(node);
  if (parts_.rolls_back) CopyOrRollBack(node);
  (this->*kAll[random_.Below(kAll.size())])(node);
  Start();
}

SimNode* Faults::LeaderOf(GroupId group) {
  SimNode* leader = nullptr;
  raft::Term term;
  for (const auto& [id, node] : parts_.cluster.nodes) {
    const auto status = node->up() ? node->engine().Look(group) : std::nullopt;
    if (!status || status->role != raft::Role::kLeader || status->term < term) continue;
    leader = node.get();
    term = status->term;
  }
  return leader;
}

void Faults::After(int64_t nanos, VirtualTime::Task end) {
  parts_.cluster.time.In(nanos, [this, end = std::move(end)] {
    if (!over_) end();
  });
}

void Faults::EndAll() {
  over_ = true;
  parts_.cluster.network.weather = kGoodWeather;
  parts_.cluster.network.MendAll();
  for (const auto& [id, node] : parts_.cluster.nodes) {
    node->disk().SetCapacity(UINT64_MAX);
    node->store().full = false;
    node->sync_lag = kGoodDisk;
    node->on_commit = nullptr;
    if (node->disk().power_is_cut()) node->Crash();
    node->disk().CutPowerAtCall(kNever);
    Start(*node);
    node->Resume();
  }
  for (const auto& [id, node] : parts_.cluster.nodes) {
    for (const auto& [other, peer] : parts_.cluster.nodes) {
      Tell(id, other, !killed_.contains(other));
    }
    // A crash may have come before one that was asked for was made.
    for (const GroupId group : parts_.groups) MakeReplica(*node, group);
  }
}

// -------------------------------------------------------------------------------------------------
// Nodes

void Faults::Kill(SimNode& node) {
  killed_.insert(node.id());
  Crash(node);
}

void Faults::Revive(SimNode& node) {
  killed_.erase(node.id());
  node.disk().SetCapacity(UINT64_MAX);
  Start(node);
}

void Faults::Start(SimNode& node) {
  if (node.up() || killed_.contains(node.id())) return;
  node.Start();
  if (node.up()) {
    // What it had is not in its own memory any more, but in the map's.
    for (const GroupId group : parts_.groups) {
      if (node.disks_replaced()) MakeReplica(node, group);
    }
    return;
  }
  parts_.invariants.Fail(
      fmt::format("node {} does not start: {}", node.id().value(), node.fatal()));
}

void Faults::Crash(SimNode& node) {
  if (!node.up() || old_copies_.IsWitness(node)) return;
  node.Crash();
  old_copies_.Crashed(node.id());
  // Whoever repairs it looks after its disk, too.
  node.disk().SetCapacity(UINT64_MAX);
  After(While(), [this, &node] { Start(node); });
}

// In the middle of a write of the log, which then finds out.
void Faults::CutPower(SimNode& node) {
  if (node.up() && !node.disk().power_is_cut() && !old_copies_.IsWitness(node)) {
    node.disk().CutPowerAtCall(1 + random_.Below(6));
  }
}

bool Faults::Installs(SimNode& node) const {
  return std::ranges::any_of(parts_.groups, [&node](GroupId group) {
    const auto status = node.engine().Look(group);
    return status && status->installing;
  });
}

// A flush has just taken this commit, and the power goes before the next one: any of the next, or
// one in the middle of a snapshot's installation.
void Faults::CrashBehindCommit(SimNode& node) {
  const bool any = random_.OneIn(2);
  SimNode& chosen = any ? node : parts_.cluster.At(AnyNode());
  chosen.on_commit = [this, &chosen, any, left = random_.Below(20)]() mutable {
    if (any ? left-- > 0 : !Installs(chosen)) return false;
    (void)chosen.store().Flush();
    After(0, [this, &chosen] { Crash(chosen); });
    return true;
  };
}

void Faults::Pause(SimNode& node) {
  node.Pause();
  After(While(), [&node] { node.Resume(); });
}

// It stops for so long that another one leads, and does not hear that one when it goes on.
void Faults::Shun(SimNode& node) {
  const NodeId id = node.id();
  const NodeId other = AnyNode();
  parts_.cluster.network.Cut(other, id);
  node.Pause();
  const int64_t pause_ns = Lag{parts_.lease_ns, 3 * parts_.lease_ns}.Draw(random_);
  After(pause_ns, [&node] { node.Resume(); });
  After(pause_ns + While(), [this, id, other] { parts_.cluster.network.Mend(other, id); });
}

// -------------------------------------------------------------------------------------------------
// Ways

void Faults::CutOff(SimNode& node) {
  parts_.cluster.CutOff(node.id());
  After(While(), [this] { parts_.cluster.network.MendAll(); });
}

void Faults::Partition(const std::set<NodeId>& nodes) {
  if (over_) return;
  for (const NodeId inside : nodes) {
    for (const auto& [other, node] : parts_.cluster.nodes) {
      if (nodes.contains(other)) continue;
      parts_.cluster.network.Cut(inside, other);
      parts_.cluster.network.Cut(other, inside);
    }
  }
  After(2 * parts_.lease_ns + While(), [this] { parts_.cluster.network.MendAll(); });
}

void Faults::CutOneWay(SimNode& node) {
  NodeId from = node.id();
  NodeId to = AnyNode();
  if (random_.OneIn(2)) std::swap(from, to);
  parts_.cluster.network.Cut(from, to);
  After(While(), [this, from, to] { parts_.cluster.network.Mend(from, to); });
}

void Faults::Tell(NodeId node, NodeId of, bool reachable) {
  if (node == of) return;
  SimNode& told = parts_.cluster.At(node);
  told.In(0, [&told, of, reachable] { told.engine().SetReachable(of, reachable); });
}

// As a connection that breaks, which both sides are told.
void Faults::Disconnect(SimNode& node) {
  const NodeId id = node.id();
  const NodeId other = AnyNode();
  const auto set = [this, id, other](bool reachable) {
    for (const auto& [from, to] : {std::pair(id, other), std::pair(other, id)}) {
      if (reachable) parts_.cluster.network.Mend(from, to);
      if (!reachable) parts_.cluster.network.Cut(from, to);
      Tell(from, to, reachable);
    }
  };
  set(false);
  After(While(), [set] { set(true); });
}

void Faults::BadWeather(SimNode&) {
  Weather& weather = parts_.cluster.network.weather;
  const auto some = [this](uint64_t least) {
    return static_cast<uint32_t>(least + random_.Below(60));
  };
  weather.delay = {100'000, parts_.lease_ns / some(4)};
  weather.lost_one_in = random_.OneIn(2) ? 0 : some(4);
  weather.doubled_one_in = some(2);
  weather.late_one_in = some(4);
  weather.late = {0, 4 * parts_.lease_ns};
  After(2 * While(), [&weather] { weather = kGoodWeather; });
}

// -------------------------------------------------------------------------------------------------
// Disks

void Faults::SlowDisk(SimNode& node) {
  node.sync_lag = {parts_.lease_ns / 100, parts_.lease_ns / 3};
  After(While(), [&node] { node.sync_lag = kGoodDisk; });
}

void Faults::FullDisk(SimNode& node) {
  if (!node.up() && node.disks_replaced()) return;  // without a log yet, it could not start
  node.disk().SetCapacity(node.disk().used_bytes() + random_.Below(64 << 10));
  node.store().full = random_.OneIn(2);
  After(While(), [&node] {
    node.disk().SetCapacity(UINT64_MAX);
    node.store().full = false;
  });
}

// A bit of the log flips, in what is known to have been durable: at its very end nobody could tell
// it from a torn tail. Once in a life, for no majority of three survives two.
void Faults::Rot(SimNode& node) {
  if (!parts_.rots || rotted_ || !node.up()) return;
  After(While(), [this, &node, end = node.log().durable()] {
    if (!rotted_ && node.up() && node.log().durable() > end) RotBefore(node, end);
  });
}

void Faults::RotBefore(SimNode& node, log::Lsn end) {
  const log::Lsn begin = node.log().begin();
  if (begin >= end) return;
  const std::vector<GroupId> groups = node.engine().Groups();
  Crash(node);
  const auto view = node.store().NewView();
  for (const GroupId group : groups) {
    // The log alone knows that it has a replica: were that lost, the node would not start.
    if (!*strong::ReadGroupRecord(**view, group)) return;
  }
  const log::Lsn at(begin.value() + random_.Below(end.value() - begin.value()));
  log::Lsn start;
  const std::vector<std::string> names = *node.disk().List();
  for (const std::string& name : names) {
    const log::Lsn other(std::strtoull(name.c_str(), nullptr, 16));
    if (name.ends_with(".log") && other <= at) start = std::max(start, other);
  }
  node.disk().Damage(fmt::format("{:016x}.log", start.value()),
                     log::kSegmentHeaderBytes + at.value() - start.value(),
                     static_cast<uint8_t>(1 << random_.Below(8)));
  rotted_ = true;
  parts_.invariants.Forgets(node.id());
}

bool Faults::IsWhole(SimNode& node) const {
  return node.up() && std::ranges::all_of(parts_.groups, [&](GroupId group) {
           const auto status = node.engine().Look(group);
           if (!status || status->damaged || status->installing) return false;
           // An old copy that lacked the group creates it empty. That replica cannot vote yet, but
           // after a restart of the node it looks like the target of a move.
           return status->last_index > raft::LogIndex() ||
                  !IsVoter(parts_.cluster, node.id(), group);
         });
}

// One after the other: no majority of three survives two that are empty.
void Faults::ReplaceDisks(SimNode& node) {
  if (replaced_ != nullptr && !IsWhole(*replaced_)) return;
  replaced_ = &node;
  node.ReplaceDisks();
  node.disk().SetCapacity(UINT64_MAX);
  parts_.invariants.Forgets(node.id());
  After(While(), [this, &node] { Start(node); });
}

void Faults::CopyOrRollBack(SimNode& node) {
  if (old_copies_.MayRestore()) {
    replaced_ = old_copies_.copied();
    Crash(*replaced_);
    replaced_->disk().SetCapacity(UINT64_MAX);
    old_copies_.Restore();
    parts_.invariants.Forgets(replaced_->id());
    for (const auto& [id, each] : parts_.cluster.nodes) each->disk().CutPowerAtCall(kNever);
    return;
  }
  if (old_copies_.copied() != nullptr || !node.up()) return;
  if (replaced_ != nullptr && !IsWhole(*replaced_)) return;
  const log::Lsn durable = node.log().durable();
  Crash(node);
  old_copies_.Take(node, durable);
}

// -------------------------------------------------------------------------------------------------
// Operators

void Faults::MoveLeaders(SimNode& node) {
  const NodeId to = AnyNode();
  node.In(0, [this, &node, to] {
    // It may be no voter, or the leader another one: then nothing happens.
    for (const GroupId group : parts_.groups) (void)node.engine().TransferLeadership(group, to);
  });
}

void Faults::MakeReplica(SimNode& node, GroupId group) {
  if (parts_.controlled) return;
  node.In(0, [this, &node, group] {
    if (!node.disks_replaced()) {
      return node.engine().CreateGroup(group, parts_.write_ack, {}, [](const Status&) {});
    }
    const auto founders = raft::Configuration::OfVoters({NodeId(1), NodeId(2), NodeId(3)});
    const bool founds = founders.Find(node.id()) != nullptr;
    node.engine().RecreateGroup(group, parts_.write_ack, founds ? founders : raft::Configuration(),
                                [](const Status&) {});
  });
}

void Faults::ReplaceVoters(SimNode&) {
  const GroupId group = AnyGroup();
  SimNode* const leader = LeaderOf(group);
  if (leader == nullptr || parts_.controlled) return;
  std::vector<NodeId> voters;
  for (const auto& [id, node] : parts_.cluster.nodes) voters.push_back(id);
  while (voters.size() > kVoters) {
    voters.erase(voters.begin() + static_cast<ptrdiff_t>(random_.Below(voters.size())));
  }
  for (const NodeId voter : voters) MakeReplica(parts_.cluster.At(voter), group);
  leader->In(0, [leader, group, voters] { (void)leader->engine().SetVoters(group, voters); });
}

}  // namespace metaring::sim
