// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/cluster/movement_wait.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <set>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "kvnode/client/remote/remote_admin.h"
#include "kvnode/ctl/cluster/ask_nodes.h"
#include "kvnode/ctl/cluster/progress_bar.h"
#include "kvnode/ctl/note.h"

namespace metaring::ctl {
namespace {

using WaitClock = std::chrono::steady_clock;

constexpr std::chrono::milliseconds kMovementPollEvery{300};
constexpr std::chrono::seconds kObserveEvery{5};
constexpr std::chrono::seconds kLeaderlessMax{120};
constexpr std::chrono::seconds kSlowLeaderMax{15};
constexpr std::chrono::seconds kStalledAfter{60};

std::string Listed(const std::set<NodeId>& nodes) {
  std::string list;
  for (const NodeId node : nodes)
    list += fmt::format("{}{}", list.empty() ? "" : ", ", node.value());
  return list;
}

class MovementWait {
 public:
  MovementWait(const client::RemoteOptions& options, client::ClusterMap map,
               std::vector<NodeId> leaving, Unreachable unreachable)
      : options_(options),
        map_(std::move(map)),
        leaving_(std::move(leaving)),
        rebuilds_(unreachable) {}

  // Returns the nodes that were not checked.
  Result<std::set<NodeId>> Run() {
    for (;;) {
      if (leaving_.empty()) ObserveRebuildsIfDue();
      const auto began = WaitClock::now();
      std::optional<uint64_t> left = Poll();
      Result<bool> done = IsDone(left);
      if (done && *done && leaving_.empty()) done = AreRebuilt(left);
      if (done && !*done) {
        Report(left);
        // Finding the leader takes a connection to every node, which a busy cluster feels.
        const auto took = WaitClock::now() - began;
        std::this_thread::sleep_for(std::max<WaitClock::duration>(kMovementPollEvery, took));
        continue;
      }
      if (done) bar_.Show(0);
      bar_.EndLine();
      if (!done) return Fail(done.error());
      if (!rebuilds_.unchecked().empty()) {
        PrintNote("the replicas on these nodes were not checked, because they did not answer: " +
                  Listed(rebuilds_.unchecked()));
      }
      return rebuilds_.unchecked();
    }
  }

 private:
  // This asks every node, so it takes at most a fifth of the time.
  void ObserveRebuildsIfDue() {
    const auto began = WaitClock::now();
    if (began < observe_at_) return;
    rebuilds_.Observe(options_, map_);
    const auto ended = WaitClock::now();
    observe_at_ = ended + std::max<WaitClock::duration>(kObserveEvery, 4 * (ended - began));
  }

  // The groups that do not match the ring, if the leader of the map answers. Renews the map.
  std::optional<uint64_t> Poll() {
    std::vector<client::ClusterNode> nodes = NodesOf(map_);
    if (leader_) std::erase_if(nodes, [this](const auto& node) { return node.id != *leader_; });
    std::vector<client::NodeStatus> statuses(nodes.size());
    std::vector<std::optional<client::ClusterMap>> maps(nodes.size());
    const auto outcomes =
        AskNodes(options_, map_, nodes, [&](size_t i, client::RemoteCluster& node) -> Status {
          client::RemoteAdmin admin(node);
          ASSIGN_OR_RETURN(statuses[i], admin.GetNodeStatus(node.DefaultDeadline()));
          if (!statuses[i].leads_map || statuses[i].map_epoch <= map_.epoch) return {};
          ASSIGN_OR_RETURN(maps[i], admin.GetClusterMap(node.DefaultDeadline()));
          return {};
        });
    // A leader that is only slow must not get a search of all nodes added to its load.
    const bool is_slow = leader_ && outcomes.size() == 1 && !outcomes.front() &&
                         outcomes.front().error().code == ErrorCode::kDeadlineExceeded;
    if (!is_slow || WaitClock::now() > led_at_ + kSlowLeaderMax) leader_.reset();
    for (size_t i = 0; i < nodes.size(); ++i) {
      if (!statuses[i].leads_map) continue;
      leader_ = nodes[i].id;
      led_at_ = WaitClock::now();
      if (maps[i]) map_ = *std::move(maps[i]);
      if (statuses[i].map_epoch == map_.epoch) return statuses[i].cluster_moving;
    }
    return std::nullopt;
  }

  Result<bool> IsDone(std::optional<uint64_t> left) const {
    using placement::NodeState;
    if (WaitClock::now() > led_at_ + kLeaderlessMax) {
      return Fail(ErrorCode::kUnavailable,
                  "cannot follow the progress: no reachable node leads the cluster map; check "
                  "`kvctl status`, then continue with `kvctl cluster wait`");
    }
    if (leaving_.empty()) {
      if (std::ranges::any_of(map_.classes, &placement::ReplicaClass::splitting)) return false;
      return left == 0 && std::ranges::none_of(map_.nodes, [](const client::ClusterNode& node) {
               return node.state == NodeState::kLeaving ||
                      (node.state == NodeState::kJoining && !node.out);
             });
    }
    bool are_removed = true;
    for (const NodeId node : leaving_) {
      const NodeState state = FindNode(map_, node)->state;
      are_removed = are_removed && state == NodeState::kRemoved;
      if (state >= NodeState::kLeaving) continue;
      return Fail(ErrorCode::kConflict,
                  fmt::format("the removal of node {} was cancelled", node.value()));
    }
    return are_removed;
  }

  // Sets `left` to the replicas that are not.
  Result<bool> AreRebuilt(std::optional<uint64_t>& left) {
    ASSIGN_OR_RETURN(left, rebuilds_.Count(options_, map_));
    if (left != 0) return false;
    // Asking can take seconds, in which a node may have been readmitted at another address.
    const std::vector<client::ClusterNode> checked = map_.nodes;
    left = Poll();
    return left && map_.nodes == checked;
  }

  void Report(std::optional<uint64_t> left) {
    if (!left) return;
    // Right after a change of the map no group is known to match it yet.
    if (std::exchange(reported_epoch_, map_.epoch) != map_.epoch) epoch_at_ = WaitClock::now();
    if (WaitClock::now() < epoch_at_ + std::chrono::milliseconds(1'500)) return;
    bar_.Show(*left);
    if (std::exchange(left_, *left) != *left) moved_at_ = WaitClock::now();
    if (WaitClock::now() < moved_at_ + kStalledAfter) return;
    moved_at_ = WaitClock::time_point::max() - kStalledAfter;
    bar_.EndLine();
    const std::set<NodeId>& nodes = rebuilds_.rebuilding();
    PrintNote(fmt::format(
        "no group has finished moving for a minute{}; `kvctl doctor` shows nodes that are down or "
        "full, and what to do about slots that have lost their majority or their data",
        nodes.empty() ? "" : ", and these nodes are down or not rebuilt yet: " + Listed(nodes)));
  }

  const client::RemoteOptions& options_;
  client::ClusterMap map_;
  const std::vector<NodeId> leaving_;
  std::optional<NodeId> leader_;
  RebuildCheck rebuilds_;
  ProgressBar bar_{"groups"};
  int64_t reported_epoch_ = 0;
  uint64_t left_ = UINT64_MAX;
  WaitClock::time_point led_at_ = WaitClock::now();
  WaitClock::time_point epoch_at_;
  WaitClock::time_point moved_at_;
  WaitClock::time_point observe_at_;
};

}  // namespace

Status AwaitMovement(const client::RemoteOptions& options, client::ClusterMap map,
                     std::vector<NodeId> leaving) {
  RETURN_IF_ERROR(
      MovementWait(options, std::move(map), std::move(leaving), Unreachable::kSkip).Run());
  return {};
}

Result<std::set<NodeId>> AwaitReplicas(const client::RemoteOptions& options, client::ClusterMap map,
                                       Unreachable unreachable) {
  return MovementWait(options, std::move(map), {}, unreachable).Run();
}

}  // namespace metaring::ctl
