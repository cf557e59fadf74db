// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/cluster/node_commands.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <functional>
#include <iostream>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "kvnode/client/remote/remote_admin.h"
#include "kvnode/ctl/cluster/ask_nodes.h"
#include "kvnode/ctl/cluster/cluster_setup.h"
#include "kvnode/ctl/cluster/movement_plan.h"
#include "kvnode/ctl/cluster/movement_wait.h"
#include "kvnode/ctl/cluster/removal_check.h"
#include "kvnode/ctl/declare.h"
#include "kvnode/ctl/exit_status.h"
#include "kvnode/ctl/store_access.h"
#include "kvnode/placement/ring.h"

namespace metaring::ctl {
namespace {

struct NodeArguments {
  StoreOptions store;
  uint64_t id = 0;
  std::vector<uint64_t> more_ids;
  bool dry_run = false;
  bool yes = false;
  bool wait = false;
  bool forced = false;
  bool cancel = false;
  std::string address;
  uint32_t weight = 0;
  std::string rack;
  const CLI::Option* weight_option = nullptr;
  const CLI::Option* rack_option = nullptr;

  NodeId node() const { return NodeId(id); }
  std::vector<NodeId> nodes() const {
    std::vector<NodeId> all{node()};
    for (const uint64_t each : more_ids) all.emplace_back(each);
    return all;
  }
  placement::Force force() const { return static_cast<placement::Force>(forced); }
};

struct NodeChange {
  std::string action;                                      // "Remove"
  std::function<Result<bool>(client::ClusterMap&)> apply;  // to a copy of the map, for the plan
  std::function<Status(client::RemoteAdmin&, client::RemoteAdmin::TimePoint)> request;
  bool removes = false;
};

Status ConfirmNodeChange(const NodeArguments& args) {
  if (args.yes) return {};
  if (::isatty(STDIN_FILENO) != 1) {
    return Fail(ErrorCode::kInvalidArgument,
                "nothing was changed: there is no terminal to confirm on; pass --yes");
  }
  (void)std::fflush(stdout);
  (void)std::fputs("Continue? [y/N] ", stderr);
  std::string answer;
  std::getline(std::cin, answer);
  if (answer == "y" || answer == "Y" || answer == "yes") return {};
  return Fail(ErrorCode::kCancelled, "nothing was changed");
}

// An estimate from one node; 0 if it does not say.
uint64_t MeanReplicaBytes(client::RemoteCluster& cluster, const client::ClusterMap& map) {
  const auto status = client::RemoteAdmin(cluster).GetNodeStatus(cluster.DefaultDeadline());
  if (!status) return 0;
  uint64_t replicas = status->replicas;
  const placement::Ring ring(map.ring_size, map.eventual.current);
  for (const auto& [keyspace, factor] : map.eventual.current.replicas) {
    replicas += ring.SlotsOf(status->node, factor).size();
  }
  return replicas > 0 ? status->bytes_used / replicas : 0;
}

// Returns the map after the change.
Result<client::ClusterMap> RequestNodeChange(const client::RemoteOptions& options,
                                             const client::ClusterMap& map,
                                             const NodeChange& change) {
  ASSIGN_OR_RETURN(const client::RemoteOptions all, OptionsOfMap(options, map));
  ASSIGN_OR_RETURN(const auto cluster, client::RemoteCluster::Open(all));
  client::RemoteAdmin admin(*cluster);
  RETURN_IF_ERROR(change.request(admin, cluster->DefaultDeadline()));
  return admin.GetClusterMap(cluster->DefaultDeadline());
}

Status PrintNodeOutcome(const NodeArguments& args, uint64_t id, const MovementPlan& plan,
                        bool changes, std::string_view state) {
  if (args.store.json()) {
    return PrintJson({{"id", id},
                      {"state", state},
                      {"changed", changes && !args.dry_run},
                      {"dry_run", args.dry_run},
                      {"plan", plan.ToJson()}});
  }
  if (args.dry_run) {
    Print("Dry run: nothing was changed.\n");
  } else if (state == "removed") {
    Print(fmt::format("Node {} is removed. Take it out of the clients' endpoints.\n", id));
  } else if (changes && !args.wait) {
    Print(
        fmt::format("Node {} is {}. Follow the movement with `kvctl cluster wait`.\n", id, state));
  } else {
    Print(fmt::format("Node {} is {}.\n", id, state));
  }
  return {};
}

Status CheckLeavingNodes(const client::RemoteCluster& cluster, const client::ClusterMap& map,
                         const NodeArguments& args, std::string_view so_far) {
  const Status checked = RefuseCutOffNodes(cluster.options(), map, args.nodes());
  if (checked) return {};
  return Fail(checked.error().code, fmt::format("{}: {}", so_far, checked.error().message));
}

Result<int> ChangeNode(client::RemoteCluster& cluster, const NodeArguments& args,
                       const NodeChange& change) {
  RETURN_IF_ERROR(RefuseWaiting(cluster));
  ASSIGN_OR_RETURN(client::ClusterMap map,
                   client::RemoteAdmin(cluster).GetClusterMap(cluster.DefaultDeadline()));
  client::ClusterMap planned = map;
  ASSIGN_OR_RETURN(const bool changes, change.apply(planned));
  const MovementPlan plan(map, planned);
  if (changes && !args.store.json()) {
    const size_t more = args.more_ids.size();
    Print(fmt::format("{} node {} ({}){}.\n{}", change.action, args.id,
                      Shown(FindNode(map, args.node())->name),
                      more == 0 ? "" : fmt::format(" and {} more", more),
                      plan.Table(MeanReplicaBytes(cluster, map))));
  }
  if (!args.dry_run) {
    if (changes && !args.cancel) RETURN_IF_ERROR(ConfirmNodeChange(args));
    (void)std::fflush(stdout);
    if (changes && change.removes)
      RETURN_IF_ERROR(CheckLeavingNodes(cluster, map, args, "nothing was changed"));
    // Also if nothing seems to change: the node that was asked may have an old map.
    const int64_t epoch = map.epoch;
    ASSIGN_OR_RETURN(map, RequestNodeChange(cluster.options(), map, change));
    if (changes && map.epoch <= epoch) {
      map = std::move(planned);
      map.epoch = epoch + 1;
    }
    // A node stops accepting writes alone only once it knows that it is leaving.
    if (change.removes)
      RETURN_IF_ERROR(CheckLeavingNodes(cluster, map, args, "the removal has begun"));
  }
  const bool waits = args.wait && !args.dry_run;
  if (waits) {
    RETURN_IF_ERROR(AwaitMovement(cluster.options(), map,
                                  change.removes ? args.nodes() : std::vector<NodeId>()));
  }
  for (const NodeId node : args.nodes()) {
    const std::string_view state =
        waits && change.removes ? "removed" : NodeStateName(*FindNode(map, node));
    RETURN_IF_ERROR(PrintNodeOutcome(args, node.value(), plan, changes, state));
  }
  return kExitOk;
}

Result<bool> PlanRemovals(client::ClusterMap& map, const NodeArguments& args) {
  bool any = false;
  for (const NodeId node : args.nodes()) {
    ASSIGN_OR_RETURN(const bool changed, args.cancel ? CancelRemoval(map, node)
                                                     : BeginRemoval(map, node, args.force()));
    any = any || changed;
  }
  return any;
}

Status RequestRemovals(client::RemoteAdmin& admin, const NodeArguments& args,
                       client::RemoteAdmin::TimePoint deadline) {
  const std::vector<NodeId> nodes = args.nodes();
  if (args.cancel) {
    for (const NodeId node : nodes) RETURN_IF_ERROR(admin.CancelRemoval(node, deadline));
    return {};
  }
  RETURN_IF_ERROR(admin.RemoveNodes(nodes, args.force(), deadline));
  if (nodes.size() == 1) return {};
  // An older leader has removed only the first.
  ASSIGN_OR_RETURN(const client::ClusterMap map, admin.GetClusterMap(deadline));
  for (const NodeId id : nodes) {
    const client::ClusterNode* const node = FindNode(map, id);
    if (node != nullptr && node->state >= placement::NodeState::kLeaving) continue;
    RETURN_IF_ERROR(admin.RemoveNode(id, args.force(), deadline));
  }
  return {};
}

Result<NodeChange> RemovalOf(const NodeArguments& args) {
  return NodeChange{
      args.cancel ? "Cancel the removal of" : "Remove",
      [&args](auto& map) { return PlanRemovals(map, args); },
      [&args](auto& admin, auto deadline) { return RequestRemovals(admin, args, deadline); },
      !args.cancel};
}

// The new node has not been asked yet, so the plan assumes the next free id and the same rack.
Result<bool> PlanReplacement(client::ClusterMap& map, NodeId old, const std::string& address) {
  client::ClusterNode successor;
  for (const client::ClusterNode& node : NodesOf(map)) {
    if (node.peer_address == address && node.id != old) return ReplaceNode(map, old, node);
  }
  for (const client::ClusterNode& node : map.nodes) {
    if (node.id == old) successor.rack = node.rack;
    successor.id = std::max(successor.id, NodeId(node.id.value() + 1));
  }
  successor.name = "(new node)";
  successor.address = successor.peer_address = address;
  return ReplaceNode(map, old, std::move(successor));
}

Result<NodeChange> ReplacementOf(const NodeArguments& args) {
  ASSIGN_OR_RETURN(const client::Endpoint endpoint,
                   client::ParseEndpoint(args.address, client::kPeerPort));
  const std::string address = endpoint.ToString();
  return NodeChange{
      "Replace", [&args, address](auto& map) { return PlanReplacement(map, args.node(), address); },
      [&args, address](client::RemoteAdmin& admin, auto deadline) -> Status {
        RETURN_IF_ERROR(admin.ReplaceNode(args.node(), address, deadline));
        return {};
      },
      true};
}

Result<NodeChange> UpdateOf(const NodeArguments& args) {
  placement::NodeUpdate update{.node = args.node(), .force = args.force()};
  if (args.weight_option->count() > 0) update.weight = args.weight;
  if (args.rack_option->count() > 0) update.rack = args.rack;
  if (!update.weight && !update.rack) {
    return Fail(ErrorCode::kInvalidArgument, "give --weight, --rack or both");
  }
  return NodeChange{
      "Change", [update](auto& map) { return UpdateNode(map, update); },
      [update](auto& admin, auto deadline) { return admin.UpdateNode(update, deadline); }};
}

struct NodeCommand {
  CLI::App* app;
  std::shared_ptr<NodeArguments> args = std::make_shared<NodeArguments>();

  NodeCommand(CLI::App& group, const char* name, const char* what)
      : app(AddCommand(group, name, what)) {
    DeclareClusterOptions(*app, args->store);
    AddOption(*app, "ID", args->id, "Node id, as `kvctl status` shows it")->required();
    AddFlag(*app, "--dry-run", args->dry_run, "Show the plan and change nothing");
    AddFlag(*app, "-y,--yes", args->yes, "Do not ask for confirmation");
    AddFlag(*app, "--wait", args->wait, "Show progress until the data has moved");
  }

  void AddForce() const {
    AddFlag(*app, "--force", args->forced, "Allow fewer nodes than a keyspace has replicas");
  }

  Command Runs(Result<NodeChange> (*change_of)(const NodeArguments&)) const {
    return {app, [given = args, change_of] {
              const Result<NodeChange> change = change_of(*given);
              if (!change) return ExitStatusOf(Fail(change.error()));
              return RunOnCluster(given->store, [&](client::RemoteCluster& cluster) {
                return ChangeNode(cluster, *given, *change);
              });
            }};
  }
};

Command DeclareRemoveNode(CLI::App& group) {
  const NodeCommand command(group, "remove", "Move a node's replicas to other nodes and remove it");
  AddOption(*command.app, "MORE", command.args->more_ids,
            "Further ids, whose data moves at the same time");
  command.AddForce();
  AddFlag(*command.app, "--cancel", command.args->cancel, "Keep a node that is still leaving");
  command.app->footer(
      "The node may be running or dead. The cluster continues the removal on its own, also after\n"
      "restarts. A running node stops when it is removed. Its id can never be used again.\n"
      "If it is only cut off, stop it first: writes that it accepts would be lost.");
  return command.Runs(RemovalOf);
}

Command DeclareReplaceNode(CLI::App& group) {
  const NodeCommand command(group, "replace", "Add a node in place of another one");
  AddOption(*command.app, "ADDRESS", command.args->address,
            "Peer address of the new node, HOST:PORT (listen.nodes, usually port 7401)")
      ->required();
  command.app->footer(
      "Start the new node first, with its own node.id, its own certificate and an empty data\n"
      "directory. It takes over the slots and the weight of node ID, which is then removed.");
  return command.Runs(ReplacementOf);
}

Command DeclareSetNode(CLI::App& group) {
  const NodeCommand command(group, "set-node", "Change a node's weight or rack");
  command.args->weight_option =
      AddOption(*command.app, "--weight", command.args->weight,
                "Share of the slots relative to other nodes, which have 100 by default")
          ->check(InRange(0U, placement::kWeightMax));
  command.args->rack_option =
      AddOption(*command.app, "--rack", command.args->rack, "Failure domain");
  command.AddForce();
  return command.Runs(UpdateOf);
}

Result<int> WaitForMovement(client::RemoteCluster& cluster, const StoreOptions& options,
                            Unreachable unreachable) {
  RETURN_IF_ERROR(RefuseWaiting(cluster));
  client::RemoteAdmin admin(cluster);
  ASSIGN_OR_RETURN(client::ClusterMap map, admin.GetClusterMap(cluster.DefaultDeadline()));
  RETURN_IF_ERROR(
      RequireClusterVersion(map, placement::kClusterVersion2, "following data movement"));
  // Fails at once for a caller who is not an admin.
  RETURN_IF_ERROR(admin.GetNodeStatus(cluster.DefaultDeadline()));
  if (map.nodes.size() == 1) {
    ASSIGN_OR_RETURN(const auto health, admin.HealthCheck(cluster.DefaultDeadline()));
    RETURN_IF_ERROR(RefuseClaimed(cluster, health));
  }
  ASSIGN_OR_RETURN(const std::set<NodeId> unchecked,
                   AwaitReplicas(cluster.options(), std::move(map), unreachable));
  if (options.json()) {
    nlohmann::json ids = nlohmann::json::array();
    for (const NodeId node : unchecked) ids.push_back(node.value());
    RETURN_IF_ERROR(PrintJson({{"moving", 0}, {"unchecked", ids}}));
  } else if (unchecked.empty()) {
    Print("All replicas are in place.\n");
  } else {
    Print("No replicas are moving, but some nodes are unreachable; --all-nodes waits for them.\n");
  }
  return kExitOk;
}

Command DeclareWaitForMovement(CLI::App& group) {
  CLI::App* app = AddCommand(group, "wait", "Show progress until all replicas are in place");
  auto options = std::make_shared<StoreOptions>();
  auto all_nodes = std::make_shared<bool>(false);
  AddFlag(*app, "--all-nodes", *all_nodes, "Also wait for unreachable nodes that are not out");
  DeclareClusterOptions(*app, *options);
  return {app, [options, all_nodes] {
            return RunOnCluster(*options, [&](client::RemoteCluster& cluster) {
              return WaitForMovement(cluster, *options,
                                     *all_nodes ? Unreachable::kAwait : Unreachable::kSkip);
            });
          }};
}

}  // namespace

std::vector<Command> AddNodeCommands(CLI::App& group) {
  return {DeclareRemoveNode(group), DeclareReplaceNode(group), DeclareSetNode(group),
          DeclareWaitForMovement(group)};
}

}  // namespace metaring::ctl
