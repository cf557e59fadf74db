// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/cluster/recover.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <charconv>
#include <cstdio>
#include <iostream>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>
#include <string_view>
#include <vector>

#include "kvnode/base/bytes.h"
#include "kvnode/base/user_input.h"
#include "kvnode/ctl/cluster/recovery_run.h"
#include "kvnode/ctl/declare.h"
#include "kvnode/ctl/exit_status.h"
#include "kvnode/ctl/store_access.h"
#include "kvnode/placement/fence.h"

namespace metaring::ctl {
namespace {

struct RecoverArguments {
  StoreOptions store;
  std::string lost;
  bool dry_run = false;
  bool yes = false;
};

Result<std::vector<NodeId>> ParseLostIds(std::string_view list) {
  std::vector<NodeId> ids;
  if (list == "none") return ids;
  for (const std::string_view item : SplitAtCommas(list)) {
    uint64_t id = 0;
    const auto [stop, error] = std::from_chars(item.data(), item.data() + item.size(), id);
    if (error != std::errc() || stop != item.data() + item.size() || id < 1 || id > INT64_MAX) {
      return Fail(ErrorCode::kInvalidArgument,
                  fmt::format("--lost: \"{}\" is not a node id; use a list such as 2,3, or none",
                              Escaped(item)));
    }
    ids.emplace_back(id);
  }
  std::sort(ids.begin(), ids.end());
  ids.erase(std::unique(ids.begin(), ids.end()), ids.end());
  return ids;
}

const char* LossName(Loss loss) {
  switch (loss) {
    case Loss::kNone:
      return "none";
    case Loss::kNoneIfInSync:
      return "none_if_in_sync";
    case Loss::kUnknown:
      return "unknown";
    case Loss::kRecentWrites:
      return "recent_writes";
    case Loss::kEverything:
      break;
  }
  return "everything";
}

std::string LossText(Loss loss) {
  switch (loss) {
    case Loss::kNone:
      return "no loss";
    case Loss::kNoneIfInSync:
      return "complete if the survivor stayed in sync to the end, as it last knew";
    case Loss::kUnknown:
      return "unknown: see the report of the earlier run";
    case Loss::kRecentWrites:
      return "recent writes may be missing";
    case Loss::kEverything:
      break;
  }
  return "ALL DATA IS LOST: no survivor has a copy";
}

nlohmann::json RecoveryJson(const RecoverySurvey& survey, const std::vector<NodeId>& lost,
                            const RecoveryPlan& plan) {
  nlohmann::json report = {{"lost", nlohmann::json::array()},
                           {"survivors", nlohmann::json::array()},
                           {"map_epoch", survey.map.epoch},
                           {"map_loss", LossName(plan.map_loss)},
                           {"groups_without_majority", plan.without_majority},
                           {"eventual_slots_stranded", plan.stranded},
                           {"keyspaces", nlohmann::json::array()},
                           {"recovered", false}};
  for (const NodeId id : lost) report["lost"].push_back(id.value());
  for (const auto& [id, list] : survey.survivors) report["survivors"].push_back(id.value());
  for (const KeyspaceLoss& each : plan.keyspaces) {
    nlohmann::json slots = nlohmann::json::object();
    for (const auto& [loss, count] : each.slots) slots[LossName(loss)] = count;
    report["keyspaces"].push_back({{"name", each.name},
                                   {"replicas", each.replicas},
                                   {"loss", LossName(each.worst())},
                                   {"slots", slots}});
  }
  return report;
}

std::string CancelledRemovalsText(const placement::ClusterMap& map,
                                  const std::vector<NodeId>& lost) {
  placement::ClusterMap fenced = map;
  if (!placement::FenceLost(fenced, lost)) return "";
  std::string text;
  for (const placement::ClusterNode& node : map.nodes) {
    if (node.state != placement::NodeState::kLeaving) continue;
    if (placement::FindNode(fenced, node.id)->state != placement::NodeState::kUp) continue;
    text += fmt::format("The removal of node {} is cancelled: too few nodes would remain.\n",
                        node.id.value());
  }
  return text.empty() ? text : "\n" + text;
}

std::string RecoveryText(const RecoverySurvey& survey, const std::vector<NodeId>& lost,
                         const RecoveryPlan& plan) {
  std::string text;
  for (const NodeId id : lost) {
    const placement::ClusterNode& node = *placement::FindNode(survey.map, id);
    text += fmt::format("lost node {} {}{}\n", id.value(), Shown(node.name),
                        node.state == placement::NodeState::kRemoved ? " (fenced already)" : "");
  }
  text += fmt::format("surviving nodes: {}; groups without a majority: {}\n",
                      survey.survivors.size(), plan.without_majority);
  if (plan.stranded > 0) {
    text += fmt::format("eventual slots that cannot be rebuilt without the lost nodes: {}\n",
                        plan.stranded);
  }
  text += "\n";
  constexpr auto kLossRow = "{:<24} {:>8} {:>6}  {}\n";
  text += fmt::format(kLossRow, "KEYSPACE", "REPLICAS", "SLOTS", "AFTER RECOVERY");
  for (const KeyspaceLoss& each : plan.keyspaces) {
    for (auto at = each.slots.rbegin(); at != each.slots.rend(); ++at) {
      const bool first = at == each.slots.rbegin();
      // "No loss" is said only of a whole keyspace.
      const bool part = !first && at->first == Loss::kNone;
      const bool untouched = lost.empty() && at->first == Loss::kNone;
      const std::string outcome = part ? "intact" : LossText(at->first);
      text += fmt::format(kLossRow, first ? Shown(each.name) : "",
                          first ? std::to_string(each.replicas) : "", at->second,
                          untouched ? "unchanged" : outcome);
    }
  }
  if (lost.empty()) {
    text +=
        "\nThis report leaves out eventual keyspaces, losses that `kvctl cluster resolve` has\n"
        "accepted, and, if all nodes were restored, the writes after the newest copy.\n";
  }
  const bool has_eventual = std::ranges::any_of(
      survey.map.keyspaces, [](const auto& each) { return each.options.IsEventual(); });
  if (plan.stranded > 0 || (has_eventual && !lost.empty())) {
    text +=
        "\nEventual keyspaces lose every write that only the lost nodes had, at any level and of\n"
        "any age. Overwritten values and deleted keys can then return.\n";
  }
  if (plan.map_loss != Loss::kNone) {
    text += fmt::format(
        "\nChanges to keyspaces, grants or nodes after epoch {} of the cluster map may be "
        "missing.\n",
        survey.map.epoch);
  }
  return text + CancelledRemovalsText(survey.map, lost);
}

Status CheckNeed(const RecoveryPlan& plan, const std::vector<NodeId>& lost) {
  if (lost.empty()) return CheckNeedInPlace(plan);
  if (plan.without_majority + plan.stopped > 0) return {};
  if (plan.stranded > 0 || plan.map_loss != Loss::kNone) return {};
  return Fail(ErrorCode::kConflict,
              "every group still has a majority, and no eventual slot needs the lost nodes, so "
              "there is nothing to recover; use `kvctl cluster remove ID` to replace the "
              "replicas of a dead node");
}

Status ConfirmRecovery(const std::vector<NodeId>& lost) {
  if (::isatty(STDIN_FILENO) == 0) {
    return Fail(
        ErrorCode::kInvalidArgument,
        "recovery can lose acknowledged writes and cannot be undone; pass --yes to confirm");
  }
  std::fflush(stdout);
  std::cerr << (lost.empty() ? "\n" : "\nThe lost nodes will be fenced for ever. ")
            << "This cannot be undone.\n"
               "Type \"recover\" to continue: ";
  std::string answer;
  if (std::getline(std::cin, answer) && answer == "recover") return {};
  return Fail(ErrorCode::kCancelled, "not confirmed; nothing was changed");
}

Result<int> RecoverCluster(client::RemoteCluster& cluster, const RecoverArguments& args,
                           const std::vector<NodeId>& lost) {
  ASSIGN_OR_RETURN(const RecoverySurvey survey, SurveyForRecovery(cluster, lost));
  const RecoveryPlan plan = PlanRecovery(survey.map, lost, survey.survivors, survey.eventual);
  const bool as_json = args.store.json();
  nlohmann::json report = RecoveryJson(survey, lost, plan);
  const auto say = [as_json](const std::string& line) {
    if (!as_json) Print(line);
    std::fflush(stdout);
  };
  say(RecoveryText(survey, lost, plan));
  if (args.dry_run) {
    say("\nDry run: nothing was changed.\n");
    if (as_json) RETURN_IF_ERROR(PrintJson(report));
    return kExitOk;
  }
  RETURN_IF_ERROR(CheckNeed(plan, lost));
  // A later run cannot reconstruct the report, so it must not depend on this run's success.
  if (as_json) std::cerr << RecoveryText(survey, lost, plan);
  if (!args.yes) RETURN_IF_ERROR(ConfirmRecovery(lost));
  say("\n");
  ASSIGN_OR_RETURN(const uint64_t settled,
                   RunRecovery(cluster, lost, [&](const std::string& line) { say(line + "\n"); }));
  say(fmt::format("Recovered: every slot has a leader. Prepared transactions resolved: {}.\n",
                  settled));
  if (lost.empty()) {
    say("Next, run `kvctl doctor`, take a backup, and repair each volume that may have lost "
        "writes.\n");
  } else {
    say("Never start the lost nodes on their old data directories. Next, take a backup, check "
        "each\n"
        "volume that may have lost writes, and add new nodes with new ids (`kvctl cluster "
        "add`).\n");
  }
  if (plan.stranded > 0) {
    say("Eventual slots are now being rebuilt. `kvctl doctor` names any that need a further "
        "step.\n");
  }
  report["recovered"] = true;
  report["transactions_resolved"] = settled;
  if (as_json) RETURN_IF_ERROR(PrintJson(report));
  return kExitOk;
}

}  // namespace

Command DeclareRecover(CLI::App& group) {
  CLI::App* app = AddCommand(group, "recover", "Revive a cluster that has lost its majority");
  auto args = std::make_shared<RecoverArguments>();
  DeclareClusterOptions(*app, args->store);
  AddOption(*app, "--lost", args->lost, "ID[,ID...]: the nodes that are gone for good, or none")
      ->required();
  AddFlag(*app, "--dry-run", args->dry_run, "Report what may be lost and change nothing");
  AddFlag(*app, "--yes", args->yes, "Do not ask for confirmation");
  app->footer(
      "Use this only if the lost nodes cannot be brought back: it can lose acknowledged writes.\n"
      "Every other node must be running. The lost node ids are fenced for ever.\n"
      "With --lost none, it revives the slots of which too many replicas were wiped or rolled "
      "back.\n"
      "If the command is interrupted, run it again.");
  return {app, [args] {
            const auto lost = ParseLostIds(args->lost);
            if (!lost) return ExitStatusOf(Fail(lost.error()));
            return RunOnCluster(args->store, [&](client::RemoteCluster& cluster) {
              return RecoverCluster(cluster, *args, *lost);
            });
          }};
}

}  // namespace metaring::ctl
