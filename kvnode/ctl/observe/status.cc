// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/observe/status.h"

#include <fmt/format.h>

#include <memory>
#include <nlohmann/json.hpp>

#include "kvnode/client/remote/remote_admin.h"
#include "kvnode/ctl/cluster/ask_nodes.h"
#include "kvnode/ctl/cluster/cluster_setup.h"
#include "kvnode/ctl/cluster/status_report.h"
#include "kvnode/ctl/declare.h"
#include "kvnode/ctl/exit_status.h"
#include "kvnode/ctl/store_access.h"

namespace metaring::ctl {
namespace {

using nlohmann::json;

Result<int> ShowStatus(client::RemoteCluster& cluster, const StoreOptions& options,
                       bool shows_all) {
  RETURN_IF_ERROR(RefuseWaiting(cluster));
  client::RemoteAdmin admin(cluster);
  const auto deadline = cluster.DefaultDeadline();
  ASSIGN_OR_RETURN(client::ClusterMap map, admin.GetClusterMap(deadline));
  ASSIGN_OR_RETURN(const auto health, admin.HealthCheck(deadline));
  RETURN_IF_ERROR(RefuseClaimed(cluster, health));
  ASSIGN_OR_RETURN(const auto keyspaces,
                   admin.ListKeyspaces(deadline, client::Unconfirmed::kAccepted));
  const auto hello = cluster.nodes().hello();
  auto facts = FactsOf(cluster.options(), map);
  const StatusReport report(std::move(map), std::move(facts));
  if (options.json()) {
    json all = report.ToJson();
    all["asked"] = {
        {"name", hello ? hello->node_name : ""},         {"software", hello ? hello->software : ""},
        {"health", findings::HealthName(health.health)}, {"message", health.message},
        {"uptime_seconds", health.uptime.count()},       {"warnings", health.warnings}};
    json names = json::array();
    for (const client::KeyspaceInfo& info : keyspaces) names.push_back(info.name);
    all["keyspaces"] = std::move(names);
    RETURN_IF_ERROR(PrintJson(all));
  } else {
    Print(report.Table(shows_all));
    for (const client::KeyspaceInfo& info : keyspaces) {
      Print(fmt::format("keyspace   {}{}\n", info.name,
                        info.options.filled_from == 0 ? "" : ", unfinished"));
    }
    Print(fmt::format("asked      {}, {}, up {} s\n", hello ? Shown(hello->node_name) : "",
                      hello ? Shown(hello->software) : "", health.uptime.count()));
  }
  const auto problems = report.Problems();
  if (problems.empty()) return kExitOk;
  const size_t others = problems.size() - 1;
  const std::string more =
      others == 0 ? "" : fmt::format("; and {} more problem{}", others, others == 1 ? "" : "s");
  return Fail(ErrorCode::kUnavailable, "the cluster is not healthy: " + problems[0] + more);
}

}  // namespace

std::vector<Command> AddStatusCommand(CLI::App& root) {
  CLI::App* app = AddCommand(root, "status", "Show the nodes of a cluster and their health");
  auto options = std::make_shared<StoreOptions>();
  DeclareClusterOptions(*app, *options);
  auto shows_all = std::make_shared<bool>(false);
  AddFlag(*app, "--all", *shows_all, "List every node and problem, also in a large cluster");
  app->footer(
      "SEEN AS: its liveness according to the other nodes. LEADS: slots that it leads.\n"
      "UNDER: how many of those are under-replicated. LAG: the largest replica lag among them, in\n"
      "log entries. CLOCK: its clock minus this machine's. The figures need an admin certificate.\n"
      "Exit status 1 if a node is unreachable or damaged, a disk hangs, or slots are "
      "under-replicated.");
  return {{app, [options, shows_all] {
             return RunOnCluster(*options, [&](client::RemoteCluster& cluster) {
               return ShowStatus(cluster, *options, *shows_all);
             });
           }}};
}

}  // namespace metaring::ctl
