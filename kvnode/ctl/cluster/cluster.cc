// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/cluster/cluster.h"

#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <nlohmann/json.hpp>

#include "kvnode/client/remote/remote_admin.h"
#include "kvnode/ctl/cluster/ask_nodes.h"
#include "kvnode/ctl/cluster/cluster_setup.h"
#include "kvnode/ctl/cluster/node_commands.h"
#include "kvnode/ctl/cluster/policy.h"
#include "kvnode/ctl/cluster/recover.h"
#include "kvnode/ctl/cluster/repair.h"
#include "kvnode/ctl/cluster/status_report.h"
#include "kvnode/ctl/cluster/upgrade.h"
#include "kvnode/ctl/declare.h"
#include "kvnode/ctl/exit_status.h"
#include "kvnode/ctl/note.h"
#include "kvnode/ctl/store_access.h"

namespace metaring::ctl {
namespace {

using nlohmann::json;

json ToJson(const client::HealthReport& report) {
  return {{"health", findings::HealthName(report.health)},
          {"message", report.message},
          {"uptime_seconds", report.uptime.count()},
          {"warnings", report.warnings}};
}

std::string Line(const client::HealthReport& report) {
  return report.message.empty()
             ? findings::HealthName(report.health)
             : fmt::format("{}: {}", findings::HealthName(report.health), report.message);
}

void PrintWarnings(const client::HealthReport& report) {
  for (const std::string& warning : report.warnings) {
    Print(fmt::format("warning    {}\n", Shown(warning)));
  }
}

Result<int> Health(client::RemoteCluster& cluster, const StoreOptions& options) {
  client::RemoteAdmin admin(cluster);
  ASSIGN_OR_RETURN(const auto report, admin.HealthCheck(cluster.DefaultDeadline()));
  RETURN_IF_ERROR(RefuseClaimed(cluster, report));
  if (options.json()) {
    RETURN_IF_ERROR(PrintJson(ToJson(report)));
  } else {
    Print(Line(report) + "\n");
    PrintWarnings(report);
  }
  return report.health == client::Health::kOk ? kExitOk : kExitFailure;
}

Result<int> HealthOfCluster(client::RemoteCluster& cluster, const StoreOptions& options) {
  // This finds a member if there is one. Otherwise the report says what is wrong.
  static_cast<void>(RefuseWaiting(cluster));
  client::RemoteAdmin admin(cluster);
  ASSIGN_OR_RETURN(const auto report, admin.CheckCluster(cluster.DefaultDeadline()));
  const client::DataHealth data = report.data.value_or(client::DataHealth());
  if (options.json()) {
    json shown = ToJson(report);
    shown.update(
        {{"readable", data.readable}, {"writable", data.writable}, {"data_message", data.message}});
    RETURN_IF_ERROR(PrintJson(shown));
  } else {
    const char* const state = data.writable ? "ok" : data.readable ? "read-only" : "unavailable";
    Print(data.message.empty() ? fmt::format("{}: data can be read and written\n", state)
                               : fmt::format("{}: {}\n", state, Shown(data.message)));
    PrintWarnings(report);
  }
  return data.readable && data.writable ? kExitOk : kExitFailure;
}

Result<int> Stats(client::RemoteCluster& cluster, const StoreOptions& options) {
  client::RemoteAdmin admin(cluster);
  ASSIGN_OR_RETURN(const auto counters, admin.Stats(cluster.DefaultDeadline()));
  if (options.json()) {
    RETURN_IF_ERROR(PrintJson(json(counters)));
    return kExitOk;
  }
  size_t width = 0;
  for (const auto& [name, value] : counters) width = std::max(width, name.size());
  for (const auto& [name, value] : counters) Print(fmt::format("{:<{}} {}\n", name, width, value));
  return kExitOk;
}

// --- making clusters -----------------------------------------------------------------------------

struct InitArguments {
  StoreOptions store;
  std::string nodes;
  uint32_t ring_size = 0;        // 0: not given
  uint32_t expected_nodes = 0;   // 0: not given
  uint32_t cluster_version = 0;  // 0: not given
};

Result<std::vector<std::string>> ParseAddresses(const std::string& list) {
  std::vector<std::string> addresses;
  if (list.empty()) return addresses;
  auto endpoints = client::ParseEndpoints(list, client::kPeerPort);
  if (!endpoints) {
    return Fail(ErrorCode::kInvalidArgument, "--nodes: " + endpoints.error().message);
  }
  for (const client::Endpoint& endpoint : *endpoints) addresses.push_back(endpoint.ToString());
  return addresses;
}

json ToJson(const client::ClusterMap& map) {
  json nodes = json::array();
  for (const client::ClusterNode& node : NodesOf(map)) {
    nodes.push_back({{"id", node.id.value()},
                     {"name", node.name},
                     {"address", node.address},
                     {"peer_address", node.peer_address},
                     {"rack", node.rack}});
  }
  return {{"cluster_id", map.cluster_id},
          {"epoch", map.epoch},
          {"ring_size", map.ring_size},
          {"nodes", std::move(nodes)}};
}

Result<int> Init(const InitArguments& args) {
  ASSIGN_OR_RETURN(const client::RemoteOptions options, ClusterOptionsOf(args.store));
  ClusterSetup wanted;
  ASSIGN_OR_RETURN(wanted.peer_addresses, ParseAddresses(args.nodes));
  if (args.ring_size != 0) wanted.ring_size = args.ring_size;
  if (args.expected_nodes != 0) {
    ASSIGN_OR_RETURN(wanted.ring_size,
                     RingSizeFor(args.expected_nodes, wanted.peer_addresses.size()));
  }
  if (args.cluster_version != 0) wanted.cluster_version = args.cluster_version;
  const bool as_json = args.store.json();
  ASSIGN_OR_RETURN(const client::ClusterMap map,
                   SetUpCluster(options, wanted, [as_json](const std::string& line) {
                     if (!as_json) Print(line + "\n");
                   }));
  const size_t nodes = NodesOf(map).size();
  if (as_json) {
    RETURN_IF_ERROR(PrintJson(ToJson(map)));
  } else {
    Print(fmt::format("cluster {}: {} slots, nodes: {}\n", Shown(map.cluster_id), map.ring_size,
                      nodes));
  }
  if (const std::string note = NoteOnRing(map.ring_size, nodes); !note.empty()) PrintNote(note);
  return kExitOk;
}

Command DeclareInit(CLI::App& group) {
  CLI::App* app = AddCommand(group, "init", "Create a cluster from new nodes");
  auto args = std::make_shared<InitArguments>();
  DeclareClusterOptions(*app, args->store);
  AddOption(*app, "--nodes", args->nodes,
            "Peer addresses of all nodes, including the first, as HOST:PORT[,HOST:PORT...] "
            "(listen.nodes, usually port 7401) [only the node of -e]");
  AddOption(*app, "--ring-size", args->ring_size,
            "Number of slots; cannot change later, so allow 16 or more per node [1024]")
      ->check(InRange(1U, placement::kRingSizeMax));
  AddOption(*app, "--expected-nodes", args->expected_nodes,
            "Size the ring for the most nodes that the cluster will ever have")
      ->check(InRange(1U, placement::kRingSizeMax / placement::kSlotsPerNodeMin))
      ->excludes("--ring-size");
  AddOption(*app, "--cluster-version", args->cluster_version,
            "Start at this cluster version, so that older nodes can join [the newest]")
      ->check(InRange(1U, placement::kClusterVersionMax));
  app->footer(
      "Start the nodes first, with empty data directories. The first node of -e (a client "
      "address)\n"
      "creates the cluster and adds the others by their peer addresses (listen.nodes).\n"
      "If the command is interrupted, run it again. It refuses a node of another cluster.");
  return {app, [args] { return ExitStatusOf(Init(*args)); }};
}

struct AddArguments {
  StoreOptions store;
  std::vector<std::string> addresses;
  bool gives_up_old_directory = false;
};

Status PrintAdded(const client::ClusterMap& before, const client::ClusterNode& node, bool as_json) {
  const client::ClusterNode* const known = placement::FindNode(before, node.id);
  const bool was_in = known != nullptr;
  const bool is_readmitted = was_in && !known->MayHave(node.directory);
  if (as_json) {
    return PrintJson({{"id", node.id.value()},
                      {"name", node.name},
                      {"address", node.address},
                      {"peer_address", node.peer_address},
                      {"rack", node.rack},
                      {"new", !was_in},
                      {"readmitted", is_readmitted}});
  }
  if (is_readmitted) {
    Print(fmt::format("node {} {} is readmitted; the cluster now refuses its old data directory\n",
                      node.id.value(), Shown(node.name)));
    return {};
  }
  Print(fmt::format("node {} {} is in cluster {}{}\n", node.id.value(), Shown(node.name),
                    Shown(before.cluster_id), was_in ? " already" : ""));
  return {};
}

Result<int> Add(client::RemoteCluster& cluster, const AddArguments& args) {
  RETURN_IF_ERROR(RefuseWaiting(cluster));
  std::vector<std::string> addresses;
  for (const std::string& each : args.addresses) {
    ASSIGN_OR_RETURN(const client::Endpoint endpoint,
                     client::ParseEndpoint(each, client::kPeerPort));
    std::string address = endpoint.ToString();
    if (std::ranges::count(addresses, address) == 0) addresses.push_back(std::move(address));
  }
  ASSIGN_OR_RETURN(const client::ClusterMap map,
                   client::RemoteAdmin(cluster).GetClusterMap(cluster.DefaultDeadline()));
  size_t nodes = NodesOf(map).size();
  const auto report = [&](const client::ClusterNode& node) {
    if (placement::FindNode(map, node.id) == nullptr) ++nodes;
    return PrintAdded(map, node, args.store.json());
  };
  const client::GiveUpOldDirectory give_up{args.gives_up_old_directory};
  RETURN_IF_ERROR(TakeIn(cluster.options(), map, addresses, give_up, report));
  if (const std::string note = NoteOnRing(map.ring_size, nodes); !note.empty()) PrintNote(note);
  return kExitOk;
}

Command DeclareAdd(CLI::App& group) {
  CLI::App* app = AddCommand(group, "add", "Add nodes to the cluster");
  auto args = std::make_shared<AddArguments>();
  DeclareClusterOptions(*app, args->store);
  AddOption(*app, "ADDRESS", args->addresses,
            "Peer address of each new node, HOST:PORT (listen.nodes, usually port 7401)")
      ->required();
  AddFlag(*app, "--give-up-old-directory", args->gives_up_old_directory,
          "Readmit an empty member even if its old directory has the last copy of some data");
  return {app, [args] {
            return RunOnCluster(
                args->store, [&](client::RemoteCluster& cluster) { return Add(cluster, *args); });
          }};
}

using Body = Result<int> (*)(client::RemoteCluster& cluster, const StoreOptions& options);

Command Declare(CLI::App& root, const char* name, const char* what, Body body) {
  CLI::App* app = AddCommand(root, name, what);
  auto options = std::make_shared<StoreOptions>();
  DeclareClusterOptions(*app, *options);
  return {app, [options, body] {
            return RunOnCluster(
                *options, [&](client::RemoteCluster& cluster) { return body(cluster, *options); });
          }};
}

Command DeclareHealth(CLI::App& root) {
  struct Arguments {
    StoreOptions store;
    bool whole_cluster = false;
  };
  CLI::App* app =
      AddCommand(root, "health", "Check one node or the cluster; exit with status 0 if healthy");
  auto args = std::make_shared<Arguments>();
  DeclareClusterOptions(*app, args->store);
  AddFlag(*app, "--cluster", args->whole_cluster,
          "Check that all data in the cluster can be read and written");
  return {app, [args] {
            return RunOnCluster(args->store, [&](client::RemoteCluster& cluster) {
              return (args->whole_cluster ? HealthOfCluster : Health)(cluster, args->store);
            });
          }};
}

}  // namespace

std::vector<Command> AddClusterCommands(CLI::App& root) {
  CLI::App& group = *AddCommand(root, "cluster", "Create a cluster and manage its nodes");
  group.require_subcommand(1);
  std::vector<Command> commands = {DeclareInit(group), DeclareAdd(group), DeclareUpgrade(group),
                                   DeclareHealth(root),
                                   Declare(root, "stats", "Show the counters of one node", Stats)};
  for (Command& each : AddNodeCommands(group)) commands.push_back(std::move(each));
  for (Command& each : AddPolicyCommands(group)) commands.push_back(std::move(each));
  commands.push_back(DeclareRecover(group));
  commands.insert(commands.end(),
                  {DeclareVerify(group), DeclareResolve(group), DeclareCompact(group)});
  return commands;
}

}  // namespace metaring::ctl
