// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/cluster/recovery_run.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <thread>
#include <utility>

#include "kvnode/base/bytes.h"
#include "kvnode/client/remote/remote_admin.h"
#include "kvnode/ctl/cluster/ask_nodes.h"
#include "kvnode/findings/eventual_health_findings.h"
#include "kvnode/placement/fence.h"

namespace metaring::ctl {
namespace {

using RecoveryClock = std::chrono::steady_clock;

constexpr std::chrono::milliseconds kRecoveryPause{200};
constexpr std::chrono::seconds kRecoveryCallMax{10};
// A node suspects a silent peer after three seconds.
constexpr std::chrono::seconds kSurveyWaitMax{15};
constexpr std::chrono::seconds kRecoveryStallMax{60};

bool IsAmong(const std::vector<NodeId>& nodes, NodeId node) {
  return std::find(nodes.begin(), nodes.end(), node) != nodes.end();
}

std::string NodeLabel(const client::ClusterNode& node) {
  return fmt::format("node {} ({})", node.id.value(), Escaped(node.address));
}

// The members that are lost, or those that are not.
std::vector<client::ClusterNode> MembersWhere(const client::ClusterMap& map,
                                              const std::vector<NodeId>& lost, bool is_lost) {
  std::vector<client::ClusterNode> nodes = NodesOf(map);
  std::erase_if(nodes, [&](const auto& node) { return IsAmong(lost, node.id) != is_lost; });
  return nodes;
}

Error LostNodeIsAlive(const client::ClusterNode& node, const std::string& evidence) {
  return {ErrorCode::kConflict,
          fmt::format("{} is not lost: {}. Leave it out of --lost, or shut it down for good",
                      NodeLabel(node), evidence)};
}

Error GroupsAreStopped(size_t count) {
  return {ErrorCode::kConflict,
          fmt::format("{} groups have stopped replicas and were not recovered; follow `kvctl "
                      "doctor`, then run this command again",
                      count)};
}

// Another node may have taken over the address, so the answer must carry the lost node's id.
Status RefuseReachable(const client::RemoteOptions& options, const client::ClusterMap& map,
                       const std::vector<NodeId>& lost) {
  const auto nodes = MembersWhere(map, lost, true);
  std::vector<NodeId> answered(nodes.size());
  AskNodes(options, map, nodes, [&](size_t i, client::RemoteCluster& node) -> Status {
    ASSIGN_OR_RETURN(const auto status,
                     client::RemoteAdmin(node).GetNodeStatus(node.DefaultDeadline()));
    answered[i] = status.node;
    return {};
  });
  for (size_t i = 0; i < nodes.size(); ++i) {
    if (answered[i] == nodes[i].id) return Fail(LostNodeIsAlive(nodes[i], "it answers requests"));
  }
  return {};
}

Error SurvivorFailed(const client::ClusterNode& node, const Error& error) {
  if (error.code == ErrorCode::kPermissionDenied) return error;
  if (error.code == ErrorCode::kUnsupported) {
    return {error.code, fmt::format("{} runs a kvnode that cannot recover a cluster; install the "
                                    "current version on every surviving node first",
                                    NodeLabel(node))};
  }
  return {ErrorCode::kUnavailable, fmt::format("{} does not answer: {}. Start it, or add it to "
                                               "--lost if it is gone for good or has lost its disk",
                                               NodeLabel(node), error.message)};
}

// Fills in the lists. If a survivor has a newer map, `survey.map` becomes that map.
Status ListSurvivors(const client::RemoteOptions& options, const std::vector<NodeId>& lost,
                     RecoverySurvey& survey) {
  const auto nodes = MembersWhere(survey.map, lost, false);
  if (nodes.empty()) {
    return Fail(ErrorCode::kInvalidArgument,
                "--lost names every node; restore a backup into a new cluster instead");
  }
  std::vector<client::ReplicaList> lists(nodes.size());
  std::vector<client::NodeStatus> statuses(nodes.size());
  const auto outcomes =
      AskNodes(options, survey.map, nodes, [&](size_t i, client::RemoteCluster& node) -> Status {
        ASSIGN_OR_RETURN(lists[i], client::RemoteAdmin(node).ListReplicas(RecoveryClock::now() +
                                                                          kRecoveryCallMax));
        if (survey.map.eventual.current.replicas.empty()) return {};
        ASSIGN_OR_RETURN(statuses[i], client::RemoteAdmin(node).GetNodeStatus(RecoveryClock::now() +
                                                                              kRecoveryCallMax));
        return {};
      });
  const auto newest = static_cast<size_t>(
      std::max_element(lists.begin(), lists.end(),
                       [](const auto& a, const auto& b) { return a.map_epoch < b.map_epoch; }) -
      lists.begin());
  survey.survivors.clear();
  survey.eventual.clear();
  if (lists[newest].map_epoch > survey.map.epoch) {
    ASSIGN_OR_RETURN(const auto to, OptionsOfNode(options, survey.map, nodes[newest]));
    ASSIGN_OR_RETURN(const auto node, client::RemoteCluster::Open(to));
    ASSIGN_OR_RETURN(survey.map, client::RemoteAdmin(*node).GetClusterMap(node->DefaultDeadline()));
    return ListSurvivors(options, lost, survey);
  }
  for (size_t i = 0; i < nodes.size(); ++i) {
    if (!outcomes[i]) return Fail(SurvivorFailed(nodes[i], outcomes[i].error()));
    survey.survivors[nodes[i].id] = std::move(lists[i]);
    survey.eventual[nodes[i].id] = findings::EventualStateOf(statuses[i]);
  }
  return {};
}

// What the survivors may yet resolve by themselves.
Status CheckAgreement(const RecoverySurvey& survey, const std::vector<NodeId>& lost) {
  for (const auto& [id, list] : survey.survivors) {
    for (const client::ClusterNode& node : MembersWhere(survey.map, lost, true)) {
      if (!IsAmong(list.alive, node.id)) continue;
      return Fail(LostNodeIsAlive(node, fmt::format("node {} hears from it", id.value())));
    }
    if (list.map_epoch == survey.map.epoch) continue;
    return Fail(ErrorCode::kUnavailable,
                fmt::format("node {} has not received epoch {} of the cluster map; check the "
                            "network between the surviving nodes",
                            id.value(), survey.map.epoch));
  }
  return {};
}

Status RefreshSurvey(const client::RemoteOptions& options, const std::vector<NodeId>& lost,
                     RecoverySurvey& survey) {
  const auto latest = RecoveryClock::now() + kSurveyWaitMax;
  for (;;) {
    RETURN_IF_ERROR(ListSurvivors(options, lost, survey));
    Status agreed = CheckAgreement(survey, lost);
    if (agreed || RecoveryClock::now() >= latest) return agreed;
    std::this_thread::sleep_for(kRecoveryPause);
  }
}

// A survey is not a snapshot: a group whose members are changing can seem to have no majority.
// A recovery invalidates all watch cursors, so the need for it must last.
Status ConfirmNeedInPlace(const client::RemoteOptions& options, RecoverySurvey& survey) {
  constexpr int kSurveys = 5;
  for (int i = 0; i < kSurveys; ++i) {
    std::this_thread::sleep_for(kRecoveryPause);
    RETURN_IF_ERROR(RefreshSurvey(options, {}, survey));
    RETURN_IF_ERROR(CheckNeedInPlace(PlanRecovery(survey.map, {}, survey.survivors)));
  }
  return {};
}

// One caller.
class RecoveryRun {
 public:
  RecoveryRun(const client::RemoteOptions& options, const std::vector<NodeId>& lost,
              RecoverySurvey survey)
      : options_(options), lost_(lost), survey_(std::move(survey)) {}

  Result<uint64_t> Run(const std::function<void(const std::string&)>& progress) {
    const int64_t fenced_epoch = survey_.map.epoch + placement::kFenceEpochSkip;
    std::string state;
    auto latest = RecoveryClock::now();
    for (;;) {
      RETURN_IF_ERROR(RefreshSurvey(options_, lost_, survey_));
      RecoveryPlan plan = PlanRecovery(survey_.map, lost_, survey_.survivors);
      if (plan.is_map_stopped) return Fail(GroupsAreStopped(plan.stopped));
      std::string now;
      if (lost_.empty() && survey_.map.epoch < fenced_epoch) {
        now = "recording the recovery in the cluster map";
        Send(FencingSteps(plan, previous_, lost_));
      } else if (!MembersWhere(survey_.map, lost_, true).empty()) {
        now = "fencing the lost nodes";
        Send(FencingSteps(plan, previous_, lost_));
      } else if (plan.without_leader > 0) {
        now = fmt::format("{} groups have no leader", plan.without_leader);
        if (!plan.map_orders.empty()) Send(FencingSteps(plan, previous_, lost_));
        Send(ForcingSteps(plan, previous_, lost_));
      } else {
        now = "resolving prepared transactions";
        const bool settled = Settle();
        if (plan.stopped > 0) return Fail(GroupsAreStopped(plan.stopped));
        if (settled) return settled_;
      }
      previous_ = std::move(plan);
      if (now != std::exchange(state, now)) {
        progress(state);
        latest = RecoveryClock::now() + kRecoveryStallMax;
      }
      if (RecoveryClock::now() >= latest) {
        return Fail(ErrorCode::kDeadlineExceeded,
                    fmt::format("the recovery is stuck: {}{}. Check the logs of the surviving "
                                "nodes, then run the command again",
                                state, last_error_));
      }
      std::this_thread::sleep_for(kRecoveryPause);
    }
  }

 private:
  bool Settle() {
    RecoverySteps steps;
    for (const auto& [node, list] : survey_.survivors)
      steps[node] = {.lost = lost_, .settle = true};
    return Send(steps);
  }

  // Whether every step was done completely. The next survey shows what a failed one left undone.
  bool Send(const RecoverySteps& steps) {
    std::vector<client::ClusterNode> nodes;
    nodes.reserve(steps.size());
    for (const auto& [id, step] : steps) nodes.push_back(*placement::FindNode(survey_.map, id));
    std::vector<client::RecoveryResult> results(nodes.size());
    const auto outcomes = AskNodes(
        options_, survey_.map, nodes, [&](size_t i, client::RemoteCluster& node) -> Status {
          ASSIGN_OR_RETURN(results[i],
                           client::RemoteAdmin(node).Recover(
                               steps.at(nodes[i].id), RecoveryClock::now() + kRecoveryCallMax));
          return {};
        });
    bool complete = true;
    for (size_t i = 0; i < nodes.size(); ++i) {
      settled_ += results[i].settled;
      complete = complete && outcomes[i] && !results[i].unsettled;
      if (outcomes[i]) continue;
      last_error_ = fmt::format("; {} said: {}", NodeLabel(nodes[i]), outcomes[i].error().message);
    }
    return complete;
  }

  const client::RemoteOptions& options_;
  const std::vector<NodeId>& lost_;
  RecoverySurvey survey_;
  RecoveryPlan previous_;
  uint64_t settled_ = 0;
  std::string last_error_;
};

}  // namespace

Result<RecoverySurvey> SurveyForRecovery(client::RemoteCluster& cluster,
                                         const std::vector<NodeId>& lost) {
  RecoverySurvey survey;
  ASSIGN_OR_RETURN(survey.map,
                   client::RemoteAdmin(cluster).GetClusterMap(cluster.DefaultDeadline()));
  for (const NodeId id : lost) {
    if (placement::FindNode(survey.map, id) != nullptr) continue;
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("node {} is not in the cluster map; `kvctl status` lists the nodes",
                            id.value()));
  }
  RETURN_IF_ERROR(RefuseReachable(cluster.options(), survey.map, lost));
  RETURN_IF_ERROR(RefreshSurvey(cluster.options(), lost, survey));
  return survey;
}

Status CheckNeedInPlace(const RecoveryPlan& plan) {
  if (plan.without_majority > 0 || !plan.orders.empty()) return {};
  if (plan.stopped > 0) return Fail(GroupsAreStopped(plan.stopped));
  return Fail(ErrorCode::kConflict,
              "every group has a majority of intact replicas, so there is nothing to recover");
}

Result<uint64_t> RunRecovery(client::RemoteCluster& cluster, const std::vector<NodeId>& lost,
                             const std::function<void(const std::string&)>& progress) {
  // The operator may have taken a long time to confirm, so check everything again.
  ASSIGN_OR_RETURN(RecoverySurvey survey, SurveyForRecovery(cluster, lost));
  if (lost.empty()) RETURN_IF_ERROR(ConfirmNeedInPlace(cluster.options(), survey));
  return RecoveryRun(cluster.options(), lost, std::move(survey)).Run(progress);
}

}  // namespace metaring::ctl
