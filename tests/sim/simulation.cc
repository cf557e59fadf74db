// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/simulation.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <functional>
#include <memory>
#include <vector>

#include "kvnode/cluster/groups.h"
#include "tests/sim/churn.h"
#include "tests/sim/faults.h"
#include "tests/sim/invariants.h"
#include "tests/sim/load.h"
#include "tests/sim/sim_cluster.h"

namespace metaring::sim {
namespace {

using strong::GroupStatus;

constexpr int64_t kMillisecond = 1'000'000;
constexpr int64_t kStormLeases = 120;     // that everything goes wrong for
constexpr int64_t kPatienceLeases = 200;  // a healed cluster goes on within it
constexpr int kMachines = 9;  // of a cluster whose nodes change, those yet to join included
// A cluster that goes on has nobody wait longer for what others have left behind.
constexpr int64_t kClearedWithin = 6'000 * kMillisecond;
// Nor do they wait for each other.
constexpr int64_t kCalmLeases = 20;
constexpr int64_t kCallMax = 4'000 * kMillisecond;

class Simulation {
 public:
  Simulation(uint64_t seed, LoadKind load, Nodes nodes);
  Report Run();

 private:
  NodeOptions OptionsOf(Random& random) const;
  void FoundGroups();
  void FoundCluster();
  void AwaitRest();
  void CheckStep(SimNode& node);
  // Runs until it is true; else, after a time or when something is broken: false.
  bool Until(int64_t nanos, const std::function<bool()>& condition);
  void Storm();
  void Heal();
  void Finish();
  bool GoesOn();
  bool IsSettled();
  // Where each replica is, a line for each.
  std::string Picture();

  Random random_;
  const bool changes_;  // not Nodes::kFixed
  const int64_t lease_ns_;
  const int64_t drift_ppm_;  // of clocks, at most
  const uint32_t flush_one_in_;
  const bool lmdb_;
  const bool rots_;               // a log, once
  const bool replaces_;           // disks by empty ones, one after the other
  const bool checks_;             // the scrub runs, with all else of strong/integrity
  const bool term_ids_;           // raft/term.h
  const uint32_t busy_requests_;  // strong::SleepOptions; 0: groups never sleep
  const bool rolls_back_;         // nodes start from old copies
  const raft::WriteAck write_ack_;
  placement::KeyspaceOptions keyspace_;
  std::vector<GroupId> groups_;
  Invariants invariants_;
  SimCluster cluster_;
  Faults faults_;
  std::map<GroupId, raft::LogIndex> healed_at_;
  Report report_;
  std::unique_ptr<SimMembers> members_;  // both only if nodes change
  std::unique_ptr<Churn> churn_;
  bool healed_ = false;
  std::unique_ptr<Load> load_;
};

placement::KeyspaceOptions KeyspaceOf(raft::WriteAck write_ack, LoadKind load, uint64_t seed) {
  placement::KeyspaceOptions options;
  if (load == LoadKind::kHistory) options.history.keep_versions = seed % 3 == 0 ? 4 : 1000;
  if ((load == LoadKind::kHistory || load == LoadKind::kSnapshots) && seed % 4 < 2) {
    options.placement = placement::Placement::kParent;
  }
  if (load == LoadKind::kFiles || load == LoadKind::kLeases || load == LoadKind::kWriteback ||
      load == LoadKind::kMounts) {
    options.placement = placement::Placement::kParent;
  }
  options.replicas = 3;
  if (write_ack == raft::WriteAck::kAllInSync) options.write_ack = placement::WriteAck::kAllInSync;
  return options;
}

// One for each slot of the keyspace.
std::vector<GroupId> SomeGroups(const placement::KeyspaceOptions& keyspace, LoadKind load,
                                Nodes nodes, Random& random) {
  // A ring needs more slots than replicas to place them on different nodes.
  const size_t least = nodes != Nodes::kFixed ? 5 : load == LoadKind::kKeys ? 1 : 2;
  std::vector<GroupId> groups(least + random.Below(3));
  const strong::ClassId of_class = cluster::ClassIdOf(keyspace.replicas, keyspace.write_ack);
  for (size_t i = 0; i < groups.size(); ++i) {
    groups[i] = strong::GroupOf(of_class, SlotId(static_cast<uint16_t>(i)));
  }
  return groups;
}

Simulation::Simulation(uint64_t seed, LoadKind load, Nodes nodes)
    : random_(seed),
      changes_(nodes != Nodes::kFixed),
      lease_ns_(static_cast<int64_t>(60 + random_.Below(200)) * kMillisecond),
      drift_ppm_(random_.OneIn(2) ? raft::LeaseLimits().drift_ppm : 10'000),
      flush_one_in_(static_cast<uint32_t>(4 + random_.Below(40))),
      lmdb_(random_.OneIn(10)),
      rots_(random_.OneIn(3) && !changes_),
      replaces_(!rots_ && !changes_ && seed % 2 == 0),
      checks_(seed > 500),
      term_ids_(checks_ ? seed % 3 != 0 : seed % 5 == 0),
      busy_requests_(seed % 7 == 0 ? 1000 : (seed % 7 == 1 && checks_ ? 4 : 0)),
      rolls_back_(checks_ && !rots_ && !replaces_ && !changes_),
      write_ack_(random_.OneIn(4) ? raft::WriteAck::kAllInSync : raft::WriteAck::kMajority),
      keyspace_(KeyspaceOf(write_ack_, load, seed)),
      groups_(SomeGroups(keyspace_, load, nodes, random_)),
      cluster_(changes_ ? kMachines : static_cast<int>(3 + random_.Below(3)), random_.Next(),
               [this](NodeId) { return OptionsOf(random_); }),
      faults_({cluster_, invariants_, groups_, write_ack_, lease_ns_, rots_, replaces_, changes_,
               rolls_back_},
              random_.Next()) {
  cluster_.network.filter = [this](NodeId from, NodeId, const strong::PeerMessage& message) {
    invariants_.CheckMessage(from, message);
    for (const strong::SnapshotReply& reply : message.snapshot_replies) {
      if (reply.answer == strong::SnapshotAnswer::kInstalled) ++report_.snapshots;
    }
    return true;
  };
  for (const auto& [id, node] : cluster_.nodes) {
    node->flush_one_in = flush_one_in_;
    node->flush_lag = {lease_ns_ / 200, lease_ns_ / 10};
    node->wake_lag = {0, 50'000};
    node->resume_lag = {0, lease_ns_ / 8};
    node->on_step = [this, &node = *node] { CheckStep(node); };
    node->Start();
  }
  LoadParts parts{cluster_, invariants_, groups_, keyspace_, lease_ns_, [this](SimNode& node) {
                    if (!healed_) faults_.Crash(node);
                  }};
  if (changes_) {
    const auto slots = static_cast<uint32_t>(groups_.size());
    members_ = std::make_unique<SimMembers>(
        SimMembers::Parts{cluster_, invariants_, lease_ns_, slots,
                          [this](SimNode& node) { faults_.Kill(node); }},
        random_.Next());
    churn_ = std::make_unique<Churn>(Churn::Parts{cluster_, *members_, faults_, keyspace_,
                                                  lease_ns_, nodes == Nodes::kIncidents},
                                     random_.Next());
    parts.map = &members_->map();
  }
  switch (load) {
    case LoadKind::kKeys:
      load_ = NewKeyLoad(std::move(parts), random_);
      break;
    case LoadKind::kHistory:
      load_ = NewHistoryLoad(std::move(parts), random_);
      break;
    case LoadKind::kSnapshots:
      load_ = NewSnapshotLoad(std::move(parts), random_);
      break;
    case LoadKind::kWatches:
      load_ = NewWatchLoad(std::move(parts), random_);
      break;
    case LoadKind::kTransactions:
      load_ = NewTxnLoad(std::move(parts), random_);
      break;
    case LoadKind::kLeases:
      load_ = NewLeaseLoad(std::move(parts), random_);
      break;
    case LoadKind::kWriteback:
      load_ = NewWritebackLoad(std::move(parts), random_);
      break;
    case LoadKind::kMounts:
      load_ = NewMountLoad(std::move(parts), random_);
      break;
    case LoadKind::kFiles:
      load_ = NewTreeLoad(std::move(parts), random_);
      break;
  }
}

// Bounds so small that what takes a day on a real node happens within the run.
NodeOptions Simulation::OptionsOf(Random& random) const {
  NodeOptions options;
  options.log = SmallLogOptions();
  strong::EngineOptions& engine = options.engine;
  engine.lease = {.lease_ns = lease_ns_, .drift_ppm = drift_ppm_};
  engine.tick_ns = lease_ns_ / 10;
  engine.raft.rank_ticks = 0;
  engine.raft.jitter_ticks = 3;
  engine.raft.promote_lag_max = 16;
  engine.raft.defers = !random.OneIn(4);
  engine.defer_ns = Lag{lease_ns_ / 200, lease_ns_ / 10}.Draw(random);
  engine.payload_bytes_max = 1 << 10 << random.Below(8);
  engine.log_keep_bytes = 4 << 10 << random.Below(4);
  engine.install_bytes_max = rots_ ? 1 << 20 : 256 << random.Below(6);
  // A crash between two Txns of an installation costs a replica its state, and no majority of three
  // survives that and a log that rots, or a disk that is replaced.
  if (replaces_ || changes_ || rolls_back_) engine.install_bytes_max = 1 << 20;
  // Every other clock is as wrong as leases can bear.
  options.clock_rate_ppm = Lag{-drift_ppm_, drift_ppm_}.Draw(random);
  if (random.OneIn(2)) options.clock_rate_ppm = random.OneIn(2) ? drift_ppm_ : -drift_ppm_;
  options.wall_error_ns = Lag{-60'000, 60'000}.Draw(random) * kMillisecond;
  if (keyspace_.history.IsOn()) options.wall_error_ns /= 200;  // so that keys expire within a run
  options.seed = random.Next();
  options.lmdb = lmdb_;
  if (term_ids_) engine.integrity.peers_accept_term_ids = [] { return true; };
  if (busy_requests_ != 0) {
    engine.sleep = {
        .is_allowed = [] { return true; }, .busy_requests = busy_requests_, .sleep_leases = 6};
  }
  if (checks_) {
    engine.integrity.peers_take_part = [] { return true; };
    engine.integrity.scrub_interval_ns = 3 * lease_ns_;
  }
  return options;
}

void Simulation::FoundGroups() {
  std::vector<NodeId> voters = {NodeId(1), NodeId(2), NodeId(3)};
  size_t made = 0;
  for (const GroupId group : groups_) {
    for (const NodeId voter : voters) {
      cluster_.At(voter).engine().CreateGroup(
          group, write_ack_, raft::Configuration::OfVoters(voters),
          [&made](const Status& done) { made += done ? 1 : 0; });
    }
  }
  Until(lease_ns_, [&] { return made == groups_.size() * voters.size(); });
}

void Simulation::FoundCluster() {
  for (int64_t leases = 0; !churn_->Found() && invariants_.broken().empty(); ++leases) {
    if (leases == kPatienceLeases) return invariants_.Fail("the cluster is not founded");
    Until(lease_ns_, [] { return false; });
  }
  churn_->Start();
}

// Without an operator, every group gets all its replicas on running nodes.
void Simulation::AwaitRest() {
  churn_->Stop();
  int64_t at_rest = 0;
  for (int64_t leases = 0; at_rest < 4 && invariants_.broken().empty(); ++leases) {
    const std::string why =
        churn_->recovery().is_running() ? "the recovery does not end" : members_->WhyUnsettled();
    at_rest = why.empty() ? at_rest + 1 : 0;
    if (leases > kPatienceLeases && !why.empty()) {
      return invariants_.Fail("it is healed, but " + why + Picture());
    }
    Until(lease_ns_, [] { return false; });
  }
  const auto view = members_->map().Get();
  const strong::ClassId now = cluster::ClassIdOf(view->map(), view->map().keyspaces.at(0));
  for (GroupId& group : groups_) group = strong::GroupOf(now, strong::SlotOf(group));
}

void Simulation::CheckStep(SimNode& node) {
  invariants_.CheckNode(node);
  if (node.fatal().empty()) return;
  if (!node.disk().power_is_cut()) {
    invariants_.Fail(fmt::format("node {} ends itself: {}", node.id().value(), node.fatal()));
  }
  faults_.Crash(node);
}

bool Simulation::Until(int64_t nanos, const std::function<bool()>& condition) {
  const int64_t end_ns = cluster_.time.now_ns() + nanos;
  while (invariants_.broken().empty() && cluster_.time.now_ns() < end_ns) {
    if (condition()) return true;
    if (cluster_.time.over()) return false;
    cluster_.time.RunOne();
    ++report_.steps;
  }
  return false;
}

void Simulation::Storm() {
  load_->Start();
  faults_.Start();
  Until(kStormLeases * lease_ns_, [] { return false; });
}

// Each group does something new for its clients.
bool Simulation::GoesOn() {
  for (const GroupId group : groups_) {
    if (invariants_.acknowledged(group) <= healed_at_[group]) return false;
  }
  return true;
}

void Simulation::Heal() {
  healed_ = true;
  faults_.EndAll();
  if (changes_) AwaitRest();
  load_->Heal();
  for (const auto& [id, node] : cluster_.nodes) {
    for (const GroupId group : groups_) {
      const auto status = node->up() ? node->engine().Look(group) : std::nullopt;
      if (status) healed_at_[group] = std::max(healed_at_[group], status->commit_index);
    }
  }
  if (!Until(kPatienceLeases * lease_ns_, [this] { return GoesOn(); })) {
    return invariants_.Fail("it is healed and does not go on" + Picture());
  }
  if (!Until(kClearedWithin, [this] { return load_->GoesOn(); })) {
    return invariants_.Fail("it goes on, and something is in the way of clients" + Picture());
  }
  Until(kCalmLeases * lease_ns_, [] { return false; });
}

// Nobody asks for anything, and who is a member has applied everything.
bool Simulation::IsSettled() {
  if (!load_->IsOver()) return false;
  for (const GroupId group : groups_) {
    std::optional<GroupStatus> leader;
    for (const auto& [id, node] : cluster_.nodes) {
      const auto status = node->up() ? node->engine().Look(group) : std::nullopt;
      const bool leads = status && status->role == raft::Role::kLeader;
      if (leads && (!leader || leader->term < status->term)) leader = status;
    }
    if (!leader) return false;
    for (const strong::MemberStatus& member : leader->members) {
      SimNode& node = cluster_.At(member.node);
      const auto status = node.up() ? node.engine().Look(group) : std::nullopt;
      const bool whole = status && !status->damaged && status->applied_index >= leader->last_index;
      if (!whole) return false;
    }
  }
  return true;
}

void Simulation::Finish() {
  load_->Stop();
  if (!Until(kPatienceLeases * lease_ns_, [this] { return IsSettled(); })) {
    return invariants_.Fail("it is healed and some replicas do not get what others have" +
                            Picture());
  }
  report_.longest_call_ns = load_->longest_call_ns();
  if (report_.longest_call_ns > kCallMax) {
    invariants_.Fail(fmt::format("nothing goes wrong any more, and a client waits for {} ms",
                                 report_.longest_call_ns / kMillisecond));
  }
  load_->Judge();
}

std::string Simulation::Picture() {
  static constexpr std::array kRoles = {"follower", "pre-candidate", "candidate", "leader"};
  std::string picture;
  if (changes_) {
    for (const placement::ClusterNode& node : members_->map().Get()->map().nodes) {
      picture += fmt::format("\n  node {} is {}{}", node.id.value(), NodeStateName(node),
                             cluster_.At(node.id).up() ? "" : ", down");
    }
  }
  for (const auto& [id, node] : cluster_.nodes) {
    for (const GroupId group : changes_ ? members_->Groups() : groups_) {
      const auto status = node->up() ? node->engine().Look(group) : std::nullopt;
      if (!status) continue;
      picture += fmt::format(
          "\n  group {:#x} on node {}: {}{} in term {}, base {}, applied {}, committed {}, last "
          "{};",
          group.value(), id.value(), status->damaged ? "damaged " : "",
          kRoles[static_cast<size_t>(status->role)], status->term.value(), status->log_base.value(),
          status->applied_index.value(), status->commit_index.value(), status->last_index.value());
      for (const strong::MemberStatus& member : status->members) {
        picture += fmt::format(" {}{}", member.node.value(),
                               member.role == raft::MemberRole::kVoter ? "" : "(learner)");
      }
    }
  }
  return picture + load_->Picture();
}

Report Simulation::Run() {
  if (changes_) FoundCluster();
  if (!changes_) FoundGroups();
  Storm();
  if (invariants_.broken().empty()) Heal();
  if (invariants_.broken().empty()) Finish();
  report_.rotted = faults_.rotted() ? 1 : 0;
  report_.old_copies = faults_.old_copies();
  report_.failure = invariants_.broken();
  report_.trace = cluster_.time.trace();
  report_.terms = invariants_.terms();
  report_.operations = load_->operations();
  for (const GroupId group : groups_) report_.entries += invariants_.acknowledged(group).value();
  if (changes_) {
    report_.nodes_removed = members_->counts().removed;
    report_.nodes_marked_out = members_->counts().marked_out;
    report_.nodes_taken_back = members_->counts().taken_back;
    report_.splits = members_->counts().splits;
    report_.recoveries = churn_->recovery().finished();
  }
  return report_;
}

}  // namespace

Report Simulate(uint64_t seed, LoadKind load, Nodes nodes) {
  return std::make_unique<Simulation>(seed, load, nodes)->Run();
}

}  // namespace metaring::sim
