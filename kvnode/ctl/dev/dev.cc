// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/dev/dev.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <memory>
#include <nlohmann/json.hpp>
#include <span>

#include "kvnode/ctl/declare.h"
#include "kvnode/ctl/dev/dev_cluster.h"
#include "kvnode/ctl/exit_status.h"
#include "kvnode/ctl/note.h"
#include "kvnode/ctl/store_access.h"
#include "kvnode/placement/slot.h"

namespace metaring::ctl {
namespace {

struct DevArguments {
  std::string directory;
  DevWish wish;
  std::string output = "table";
};

Result<DevCluster> ClusterOf(const DevArguments& args) {
  std::string directory = args.directory;
  if (directory.empty()) {
    const char* home = std::getenv("HOME");
    if (home == nullptr || *home == '\0') {
      return Fail(ErrorCode::kInvalidArgument,
                  "HOME is not set; give the cluster directory with --dir");
    }
    directory = std::string(home) + "/.local/share/metaring/dev";
  }
  // However it is spelled, it is the same in the node's command line.
  std::error_code error;
  auto path = std::filesystem::weakly_canonical(std::filesystem::absolute(directory), error);
  if (error) return Fail(ErrnoError(error.value(), directory));
  if (!path.has_filename()) path = path.parent_path();
  return DevCluster(path.string());
}

std::string Introduction(const DevCluster& cluster, const std::vector<DevNode>& nodes) {
  std::string text;
  std::vector<std::string> endpoints;
  constexpr size_t kAllShownMax = 16;
  constexpr size_t kShownOfMore = 3;
  const size_t shown = nodes.size() > kAllShownMax ? kShownOfMore : nodes.size();
  for (const DevNode& node : std::span(nodes).first(shown)) {
    const std::string rack = node.rack.empty() ? "" : ", " + node.rack;
    text += fmt::format("{:<14} {}{}, process {}, log {}\n", node.name, node.endpoint, rack,
                        node.pid.value_or(0), node.log_file);
    endpoints.push_back(node.endpoint);
  }
  if (shown < nodes.size()) {
    text += fmt::format("and {} more nodes; `kvctl dev status` lists them\n", nodes.size() - shown);
  }
  text += fmt::format(
      "CA             {0}\n"
      "admin          {1} and .key; {2}\n"
      "client         {3} and .key; {4}\n"
      "\n"
      "Try:\n"
      "  kvctl --config {2} status\n"
      "  kvctl --config {2} keyspace create demo\n"
      "  kvctl --config {4} put demo greeting hello\n"
      "  kvctl --config {4} get demo greeting\n"
      "  kvctl --config {4} ring demo greeting\n"
      "  kvctl --config {2} volume create files\n"
      "  fusefs -o config={4} {5}/files MOUNTPOINT\n",
      cluster.Path("pki/ca.crt"), cluster.Path("pki/admin.crt"), cluster.admin_config(),
      cluster.Path("pki/client.crt"), cluster.client_config(), fmt::join(endpoints, ","));
  if (nodes.size() >= 3 && nodes.back().pid) {
    text += fmt::format(
        "Kill a node to see the cluster keep serving. `kvctl dev up` restarts it.\n"
        "  kill -9 {0}; kvctl --config {1} get demo greeting; kvctl --config {2} status\n",
        *nodes.back().pid, cluster.client_config(), cluster.admin_config());
  }
  return text;
}

nlohmann::json ToJson(const DevCluster& cluster, const std::vector<DevNode>& nodes) {
  nlohmann::json all = nlohmann::json::array();
  for (const DevNode& node : nodes) {
    nlohmann::json json = {{"name", node.name},
                           {"rack", node.rack},
                           {"endpoint", node.endpoint},
                           {"peer_endpoint", node.peer_endpoint},
                           {"http_endpoint", node.http_endpoint},
                           {"running", node.pid.has_value()},
                           {"log", node.log_file}};
    if (node.pid) json["pid"] = *node.pid;
    all.push_back(std::move(json));
  }
  return {{"admin_config", cluster.admin_config()},
          {"client_config", cluster.client_config()},
          {"nodes", std::move(all)}};
}

Result<int> Up(const DevArguments& args) {
  const bool as_json = args.output == "json";
  ASSIGN_OR_RETURN(const DevCluster cluster, ClusterOf(args));
  RETURN_IF_ERROR(cluster.Up(args.wish, [](const std::string& line) { PrintNote(line); }));
  ASSIGN_OR_RETURN(const std::vector<DevNode> nodes, cluster.Look());
  if (as_json) {
    RETURN_IF_ERROR(PrintJson(ToJson(cluster, nodes)));
  } else {
    Print(Introduction(cluster, nodes));
  }
  return kExitOk;
}

Result<int> ShowStatus(const DevArguments& args) {
  ASSIGN_OR_RETURN(const DevCluster cluster, ClusterOf(args));
  RETURN_IF_ERROR(cluster.NoteRemoved());
  ASSIGN_OR_RETURN(const std::vector<DevNode> nodes, cluster.Look());
  if (args.output == "json") {
    RETURN_IF_ERROR(PrintJson(ToJson(cluster, nodes)));
  } else {
    for (const DevNode& node : nodes) {
      const std::string state =
          node.pid ? fmt::format("running, process {}", *node.pid) : "not running";
      Print(fmt::format("{}  {}  {}\n", node.name, node.endpoint, state));
    }
  }
  const bool all = std::all_of(nodes.begin(), nodes.end(),
                               [](const DevNode& node) { return node.pid.has_value(); });
  return all ? kExitOk : kExitFailure;
}

Result<int> Down(const DevArguments& args) {
  ASSIGN_OR_RETURN(const DevCluster cluster, ClusterOf(args));
  RETURN_IF_ERROR(cluster.Down());
  return kExitOk;
}

struct Declared {
  CLI::App* app;
  std::shared_ptr<DevArguments> args;
  Command Runs(Result<int> (*body)(const DevArguments& args)) const {
    return {app, [args = args, body] { return ExitStatusOf(body(*args)); }};
  }
};

Declared Declare(CLI::App& group, const char* name, const char* what) {
  Declared declared{AddCommand(group, name, what), std::make_shared<DevArguments>()};
  AddOption(*declared.app, "--dir", declared.args->directory,
            "Cluster directory [~/.local/share/metaring/dev]");
  return declared;
}

}  // namespace

std::vector<Command> AddDevCommands(CLI::App& root) {
  CLI::App& group = *AddCommand(root, "dev", "Run a local cluster for trials and development");
  group.require_subcommand(1);
  const Declared up =
      Declare(group, "up", "Create the cluster if needed and start its stopped nodes");
  AddOption(*up.app, "--nodes", up.args->wish.nodes,
            "Number of nodes; a larger number adds nodes [the current number, or 1]")
      ->check(InRange(1U, kDevNodesMax));
  AddOption(*up.app, "--racks", up.args->wish.racks,
            "Number of racks; new nodes are assigned to them in turn [none]")
      ->check(InRange(1U, kDevNodesMax));
  AddOption(*up.app, "--ring-size", up.args->wish.ring_size,
            "Slots of a new cluster; cannot change later, so allow 16 or more per node")
      ->check(InRange(1U, placement::kRingSizeMax))
      ->capture_default_str();
  const Declared status =
      Declare(group, "status", "List the nodes; exit with status 0 if all are running");
  const Declared down =
      Declare(group, "down", "Stop all nodes and keep their data and certificates");
  for (const Declared& each : {up, status}) {
    AddOption(*each.app, "-o,--output", each.args->output, "Output format")
        ->check(OneOf({"table", "json"}))
        ->capture_default_str();
  }
  return {up.Runs(Up), status.Runs(ShowStatus), down.Runs(Down)};
}

}  // namespace metaring::ctl
