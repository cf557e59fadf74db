// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/cluster/eventual_repair.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>
#include <thread>
#include <utility>

#include "kvnode/client/remote/remote_admin.h"
#include "kvnode/ctl/cluster/cluster_nodes.h"
#include "kvnode/ctl/cluster/progress_bar.h"
#include "kvnode/ctl/declare.h"
#include "kvnode/ctl/exit_status.h"
#include "kvnode/ctl/store_access.h"

namespace metaring::ctl {
namespace {

constexpr std::chrono::milliseconds kRepairPollEvery{200};
constexpr int kRepairPassesMax = 3;

struct RepairArguments {
  StoreOptions store;
  std::string keyspace;
};

client::RepairProgress TotalOf(const std::vector<client::RepairProgress>& nodes) {
  client::RepairProgress total{.checks_records = true};
  for (const client::RepairProgress& node : nodes) {
    total.checks_records = total.checks_records && (node.checks_records || !node.started);
    total.records_checked += node.records_checked;
    total.damage_found += node.damage_found;
    total.damaged += node.damaged;
    total.running = total.running || node.running;
    total.slots += node.slots;
    total.slots_done += node.slots_done;
    total.slots_failed += node.slots_failed;
    total.records += node.records;
    total.bytes += node.bytes;
  }
  return total;
}

client::RepairProgress RunPass(ClusterNodes& cluster, const std::string& keyspace) {
  std::vector<client::RepairProgress> nodes(cluster.nodes().size());
  ProgressBar bar("comparisons");
  for (bool start = true, is_last = false;; start = false) {
    // A node's damage may be repaired by a peer after its own part has ended, so all report last.
    const auto is_asked = [&](size_t i) {
      if (start || nodes[i].running) return true;
      return is_last && nodes[i].damaged > 0 && !cluster.failures().contains(cluster.nodes()[i].id);
    };
    cluster.Ask(is_asked, [&](size_t i, client::RemoteCluster& node) -> Status {
      nodes[i].running = false;  // a node that fails is not waited for
      ASSIGN_OR_RETURN(const client::RepairProgress progress,
                       client::RemoteRepair(node).Repair(keyspace, start));
      if (!progress.started) return Fail(ErrorCode::kUnavailable, "it restarted");
      nodes[i] = progress;
      return {};
    });
    for (size_t i = 0; i < nodes.size(); ++i) {
      if (cluster.failures().contains(cluster.nodes()[i].id)) nodes[i].running = false;
    }
    const client::RepairProgress total = TotalOf(nodes);
    bar.Show(static_cast<uint64_t>(std::max<int64_t>(total.slots - total.slots_done, 0)));
    if (!total.running && (total.damaged == 0 || std::exchange(is_last, true))) {
      bar.EndLine();
      return total;
    }
    std::this_thread::sleep_for(kRepairPollEvery);
  }
}

Status CheckRepairComplete(const ClusterNodes& cluster, const client::RepairProgress& total) {
  if (!cluster.failures().empty()) {
    const auto& [node, error] = *cluster.failures().begin();
    const size_t more = cluster.failures().size() - 1;
    return Fail(
        error.code,
        fmt::format("the repair is incomplete: node {}{} did not take part: {}", node.value(),
                    more == 0 ? "" : fmt::format(" and {} more", more), error.message));
  }
  if (total.damaged > 0) {
    return Fail(ErrorCode::kCorrupt,
                fmt::format("the repair is incomplete: {} damaged records or slots could not be "
                            "restored from other replicas; run `kvctl doctor`",
                            total.damaged));
  }
  if (total.slots_failed == 0) return {};
  return Fail(ErrorCode::kUnavailable,
              fmt::format("the repair is incomplete: {} slot comparisons failed because a replica "
                          "was down or the slot moved; check `kvctl status`, then run it again",
                          total.slots_failed));
}

Result<int> RepairKeyspace(client::RemoteCluster& remote, const RepairArguments& args) {
  ASSIGN_OR_RETURN(const client::KeyspaceInfo info, client::RemoteAdmin(remote).FindKeyspace(
                                                        args.keyspace, remote.DefaultDeadline()));
  if (!info.options.IsEventual()) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("keyspace \"{}\" is strong, so its replicas follow one log and need no "
                            "repair; `kvctl cluster verify` compares them",
                            info.name));
  }
  ASSIGN_OR_RETURN(ClusterNodes cluster, ClusterNodes::Of(remote));
  const auto [total, complete] = RepairEventual(cluster, args.keyspace);
  if (args.store.json()) {
    nlohmann::json failed = nlohmann::json::array();
    for (const auto& [node, error] : cluster.failures()) failed.push_back(node.value());
    RETURN_IF_ERROR(PrintJson({{"keyspace", info.name},
                               {"complete", complete.has_value()},
                               {"slots", total.slots},
                               {"slots_failed", total.slots_failed},
                               {"records", total.records},
                               {"bytes", total.bytes},
                               {"records_checked", total.records_checked},
                               {"damage_found", total.damage_found},
                               {"damaged", total.damaged},
                               {"failed_nodes", failed}}));
  } else {
    Print(fmt::format("keyspace {}: {} slot comparisons, {} records repaired, {} bytes sent\n",
                      info.name, total.slots_done - total.slots_failed, total.records,
                      total.bytes));
    if (total.damage_found > 0)
      Print(fmt::format("{} damaged records found\n", total.damage_found));
    if (!total.checks_records) Print("some nodes did not check their records; upgrade them\n");
  }
  RETURN_IF_ERROR(complete);
  return kExitOk;
}

}  // namespace

RepairOutcome RepairEventual(ClusterNodes& cluster, const std::string& keyspace) {
  client::RepairProgress total;
  for (int pass = 0; pass < kRepairPassesMax; ++pass) {
    const client::RepairProgress before = std::exchange(total, RunPass(cluster, keyspace));
    const bool is_clean = total.damage_found + total.damaged + total.slots_failed == 0;
    total.records += before.records;
    total.bytes += before.bytes;
    total.damage_found += before.damage_found;
    if (is_clean || !cluster.failures().empty()) break;
  }
  return {total, CheckRepairComplete(cluster, total)};
}

std::vector<Command> AddRepairCommand(CLI::App& root) {
  CLI::App* app = AddCommand(root, "repair", "Make the replicas of an eventual keyspace agree now");
  auto args = std::make_shared<RepairArguments>();
  DeclareClusterOptions(*app, args->store);
  AddOption(*app, "KEYSPACE", args->keyspace, "The keyspace")->required();
  app->footer(
      "Nodes repair continuously, so there is no need to schedule this command. The pass goes on\n"
      "if you interrupt it. Every record is checked, and damaged ones are fetched from intact\n"
      "replicas. The exit status is 1 if a replica could not be compared or damage remains.");
  return {{app, [args] {
             return RunOnCluster(args->store, [&](client::RemoteCluster& cluster) {
               return RepairKeyspace(cluster, *args);
             });
           }}};
}

}  // namespace metaring::ctl
