// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/cluster/upgrade.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <unistd.h>

#include <algorithm>
#include <charconv>
#include <cstdio>
#include <iostream>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "kvnode/base/bytes.h"
#include "kvnode/client/remote/remote_admin.h"
#include "kvnode/ctl/cluster/ask_nodes.h"
#include "kvnode/ctl/cluster/cluster_setup.h"
#include "kvnode/ctl/cluster/versions.h"
#include "kvnode/ctl/declare.h"
#include "kvnode/ctl/exit_status.h"
#include "kvnode/ctl/store_access.h"

namespace metaring::ctl {
namespace {

constexpr size_t kUnreadyShownMax = 8;

struct UpgradeArguments {
  StoreOptions store;
  bool yes = false;
  std::vector<std::string> without;
};

Result<std::vector<NodeId>> ExcusedNodes(const client::ClusterMap& map,
                                         const std::vector<std::string>& ids) {
  std::vector<NodeId> nodes;
  for (const std::string& text : ids) {
    uint64_t id = 0;
    const char* const last = text.data() + text.size();
    const auto [end, error] = std::from_chars(text.data(), last, id);
    if (error != std::errc() || end != last || FindNode(map, NodeId(id)) == nullptr) {
      return Fail(ErrorCode::kInvalidArgument,
                  fmt::format("--without: the cluster has no node with id \"{}\"; `kvctl status` "
                              "lists the ids",
                              Escaped(text)));
    }
    nodes.emplace_back(id);
  }
  return nodes;
}

// The node that changes the map checks this again. Checking here gives the reason before the
// question, and also when that node is itself too old to know the request.
Status RefuseUnready(const std::vector<findings::NodeFacts>& nodes,
                     const std::vector<NodeId>& without) {
  std::vector<std::string> reasons;
  for (const findings::NodeFacts& facts : nodes) {
    const uint64_t id = facts.node.id.value();
    if (facts.status && facts.status->cluster_version_max < placement::kClusterVersionMax) {
      reasons.push_back(
          fmt::format("node {} supports only version {}", id, facts.status->cluster_version_max));
    } else if (facts.error && std::count(without.begin(), without.end(), facts.node.id) == 0) {
      reasons.push_back(fmt::format("node {} is unreachable", id));
    }
  }
  if (reasons.empty()) return {};
  if (reasons.size() > kUnreadyShownMax) {
    const size_t more = reasons.size() - kUnreadyShownMax;
    reasons.resize(kUnreadyShownMax);
    reasons.push_back(fmt::format("{} more nodes are not ready", more));
  }
  return Fail(ErrorCode::kConflict,
              fmt::format("cannot upgrade to cluster version {}: {}; upgrade and start every node, "
                          "or name nodes that are lost with --without",
                          placement::kClusterVersionMax, fmt::join(reasons, ", ")));
}

Status ConfirmUpgrade() {
  if (::isatty(STDIN_FILENO) == 0) {
    return Fail(ErrorCode::kInvalidArgument,
                "an upgrade cannot be undone, and there is no terminal to confirm it; pass --yes");
  }
  (void)std::fflush(stdout);
  std::cerr << "Nodes cannot be rolled back afterwards. Upgrade the cluster? [y/N] ";
  std::string answer;
  std::getline(std::cin, answer);
  if (answer == "y" || answer == "Y" || answer == "yes") return {};
  return Fail(ErrorCode::kCancelled, "not confirmed; the cluster version is unchanged");
}

Result<int> ReportUpgrade(const StoreOptions& options, uint32_t before, uint32_t after) {
  if (options.json()) {
    RETURN_IF_ERROR(PrintJson({{"previous_cluster_version", before}, {"cluster_version", after}}));
  } else if (before == after) {
    Print(fmt::format("the cluster is already at version {}\n", after));
  } else {
    Print(fmt::format("upgraded the cluster from version {} to {}\n", before, after));
  }
  return kExitOk;
}

Result<int> RunUpgrade(client::RemoteCluster& cluster, const UpgradeArguments& args) {
  RETURN_IF_ERROR(RefuseWaiting(cluster));
  ASSIGN_OR_RETURN(const client::ClusterMap map,
                   client::RemoteAdmin(cluster).GetClusterMap(cluster.DefaultDeadline()));
  ASSIGN_OR_RETURN(const std::vector<NodeId> without, ExcusedNodes(map, args.without));
  if (map.version >= placement::kClusterVersionMax) {
    return ReportUpgrade(args.store, map.version, map.version);
  }
  const std::vector<findings::NodeFacts> nodes = FactsOf(cluster.options(), map);
  RETURN_IF_ERROR(RefuseUnready(nodes, without));
  if (!args.yes) {
    if (!args.store.json()) Print(VersionLines(map, nodes));
    RETURN_IF_ERROR(ConfirmUpgrade());
  }
  ASSIGN_OR_RETURN(const client::RemoteOptions options, OptionsOfMap(cluster.options(), map));
  ASSIGN_OR_RETURN(const auto all, client::RemoteCluster::Open(options));
  ASSIGN_OR_RETURN(const uint32_t version,
                   client::RemoteAdmin(*all).UpgradeCluster(placement::kClusterVersionMax, without,
                                                            all->DefaultDeadline()));
  return ReportUpgrade(args.store, map.version, version);
}

}  // namespace

Command DeclareUpgrade(CLI::App& group) {
  CLI::App* app =
      AddCommand(group, "upgrade", "Raise the cluster version once every node is upgraded");
  auto args = std::make_shared<UpgradeArguments>();
  DeclareClusterOptions(*app, args->store);
  AddFlag(*app, "--yes", args->yes, "Do not ask for confirmation");
  AddOption(*app, "--without", args->without,
            "ID[,ID...]: nodes that are down for good, and need not answer")
      ->delimiter(',');
  app->footer(
      "Install the new release and restart the nodes one at a time, then run this command. It\n"
      "enables the features of the new release. Until then, any node can be rolled back.\n"
      "Afterwards an older kvnode refuses the data directory, and the nodes refuse an older peer.");
  return {app, [args] {
            return RunOnCluster(args->store, [&](client::RemoteCluster& cluster) {
              return RunUpgrade(cluster, *args);
            });
          }};
}

}  // namespace metaring::ctl
