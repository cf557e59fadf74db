// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/cluster/ring.h"

#include <fmt/format.h>

#include <charconv>
#include <memory>
#include <nlohmann/json.hpp>

#include "kvnode/client/remote/remote_admin.h"
#include "kvnode/ctl/bytes_argument.h"
#include "kvnode/ctl/cluster/ask_nodes.h"
#include "kvnode/ctl/cluster/cluster_setup.h"
#include "kvnode/ctl/cluster/eventual_key.h"
#include "kvnode/ctl/cluster/key_slot.h"
#include "kvnode/ctl/cluster/ring_picture.h"
#include "kvnode/ctl/declare.h"
#include "kvnode/ctl/exit_status.h"
#include "kvnode/ctl/store_access.h"

namespace metaring::ctl {
namespace {

using client::ReplicaRole;
using nlohmann::json;

struct RingArguments {
  StoreOptions store;
  std::string keyspace;
  std::string key;
  bool hex = false;
  uint32_t replicas = 3;
  std::string node;  // transfer-leader
};

const char* RoleName(ReplicaRole role) {
  switch (role) {
    case ReplicaRole::kNone:
      return "none";
    case ReplicaRole::kFollower:
      return "follower";
    case ReplicaRole::kCandidate:
      return "candidate";
    case ReplicaRole::kLeader:
      return "leader";
  }
  return "unknown";
}

std::string NameOf(const client::ClusterMap& map, NodeId id) {
  const client::ClusterNode* node = placement::FindNode(map, id);
  return node == nullptr ? fmt::format("node {}", id.value()) : Shown(node->name);
}

// What its leader knows of a replica.
const client::ReplicaView* ViewOf(const KeySlot& found, NodeId id) {
  const ReplicaAnswer* leader = found.Leader();
  if (leader == nullptr) return nullptr;
  for (const client::ReplicaView& member : leader->status->members) {
    if (member.node == id) return &member;
  }
  return nullptr;
}

json ReplicaJson(const KeySlot& found, const ReplicaAnswer& replica) {
  json to = {{"id", replica.node.id.value()},
             {"name", replica.node.name},
             {"wanted", replica.wanted},
             {"answers", replica.status.has_value()}};
  if (const client::ReplicaView* view = ViewOf(found, replica.node.id); view != nullptr) {
    to["voter"] = view->voter;
    if (view->match) to["match"] = *view->match;
  }
  if (!replica.status) {
    to["error"] = {{"code", ErrorCodeName(replica.status.error().code)},
                   {"message", replica.status.error().message}};
    return to;
  }
  to["role"] = RoleName(replica.status->role);
  to["term"] = replica.status->term;
  to["applied"] = replica.status->applied;
  if (replica.status->version) to["version"] = *replica.status->version;
  return to;
}

json ToJson(const KeySlot& found) {
  json replicas = json::array();
  for (const ReplicaAnswer& each : found.replicas) replicas.push_back(ReplicaJson(found, each));
  json to = {{"slot", found.slot.value()}, {"replicas", std::move(replicas)}};
  if (const ReplicaAnswer* leader = found.Leader(); leader != nullptr) {
    to["leader"] = leader->node.id.value();
    to["term"] = leader->status->term;
  }
  return to;
}

std::string TableOf(const KeySlot& found) {
  constexpr auto kRow = "{:>5} {:<16} {:<10} {:<10} {:<8} {:>8} {:>12} {:>12}\n";
  const ReplicaAnswer* leader = found.Leader();
  std::string text =
      fmt::format("slot       {}\nleader     {}\n", found.slot.value(),
                  leader == nullptr
                      ? "none reachable"
                      : fmt::format("{}, term {}", Shown(leader->node.name), leader->status->term));
  text += fmt::format(fmt::runtime(kRow), "NODE", "NAME", "RACK", "ROLE", "VOTES", "TERM",
                      "APPLIED", "VERSION");
  for (const ReplicaAnswer& each : found.replicas) {
    const client::ReplicaView* view = ViewOf(found, each.node.id);
    const char* votes = view == nullptr ? "-" : view->voter ? "voter" : "learner";
    const std::string rack = each.node.rack.empty() ? "-" : Shown(each.node.rack);
    if (!each.status) {
      text += fmt::format(fmt::runtime(kRow), each.node.id.value(), Shown(each.node.name), rack,
                          "unreachable", votes, "-", "-", "-");
      continue;
    }
    const client::SlotStatus& status = *each.status;
    text += fmt::format(fmt::runtime(kRow), each.node.id.value(), Shown(each.node.name), rack,
                        RoleName(status.role), votes, status.term, status.applied,
                        status.version ? std::to_string(*status.version) : "-");
  }
  return text;
}

Result<int> ShowKey(client::RemoteCluster& cluster, const RingArguments& args) {
  ASSIGN_OR_RETURN(const Bytes key, ParseBytes(args.key, args.hex));
  RETURN_IF_ERROR(RefuseWaiting(cluster));
  ASSIGN_OR_RETURN(const client::KeyspaceInfo info, client::RemoteAdmin(cluster).FindKeyspace(
                                                        args.keyspace, cluster.DefaultDeadline()));
  if (info.options.IsEventual()) return ShowEventualKey(cluster, info, key, args.store.json());
  ASSIGN_OR_RETURN(const KeySlot found, FindKeySlot(cluster, args.keyspace, key));
  if (args.store.json()) {
    RETURN_IF_ERROR(PrintJson(ToJson(found)));
  } else {
    Print(TableOf(found));
  }
  if (found.Leader() != nullptr) return kExitOk;
  return Fail(ErrorCode::kUnavailable,
              fmt::format("slot {} has no reachable leader", found.slot.value()));
}

Result<int> ShowRing(client::RemoteCluster& cluster, const RingArguments& args) {
  RETURN_IF_ERROR(RefuseWaiting(cluster));
  client::RemoteAdmin admin(cluster);
  ASSIGN_OR_RETURN(client::ClusterMap map, admin.GetClusterMap(cluster.DefaultDeadline()));
  RETURN_IF_ERROR(placement::ValidateMap(map));
  const RingPicture picture(std::move(map), args.replicas);
  if (args.store.json()) {
    RETURN_IF_ERROR(PrintJson(picture.ToJson()));
  } else {
    Print(picture.Table() + picture.Picture());
  }
  return kExitOk;
}

// By name, else by id. kNotFound.
Result<NodeId> NodeNamed(const client::ClusterMap& map, const std::string& text) {
  uint64_t id = 0;
  const char* end = text.data() + text.size();
  const auto parsed = std::from_chars(text.data(), end, id);
  const bool number = parsed.ec == std::errc() && parsed.ptr == end;
  const client::ClusterNode* by_id = nullptr;
  for (const client::ClusterNode& node : map.nodes) {
    if (node.state == placement::NodeState::kRemoved) continue;
    if (node.name == text) return node.id;
    if (number && node.id == NodeId(id)) by_id = &node;
  }
  if (by_id != nullptr) return by_id->id;
  return Fail(
      ErrorCode::kNotFound,
      fmt::format("node \"{}\" does not exist; `kvctl status` lists the nodes", Escaped(text)));
}

Result<int> Transfer(client::RemoteCluster& cluster, const RingArguments& args) {
  ASSIGN_OR_RETURN(const Bytes key, ParseBytes(args.key, args.hex));
  ASSIGN_OR_RETURN(const KeySlot found, FindKeySlot(cluster, args.keyspace, key));
  ASSIGN_OR_RETURN(const NodeId to, NodeNamed(found.map, args.node));
  const ReplicaAnswer* leader = found.Leader();
  if (leader == nullptr) {
    return Fail(ErrorCode::kUnavailable,
                fmt::format("slot {} has no reachable leader", found.slot.value()));
  }
  const bool led = leader->node.id == to;
  if (!led) {
    ASSIGN_OR_RETURN(const client::RemoteOptions options,
                     OptionsOfNode(cluster.options(), found.map, leader->node));
    ASSIGN_OR_RETURN(const auto node, client::RemoteCluster::Open(options));
    RETURN_IF_ERROR(
        client::RemoteAdmin(*node).TransferLeader(args.keyspace, key, to, node->DefaultDeadline()));
  }
  if (args.store.json()) {
    RETURN_IF_ERROR(PrintJson(
        {{"slot", found.slot.value()}, {"from", leader->node.id.value()}, {"to", to.value()}}));
  } else {
    Print(fmt::format("slot {} is led by {}{}\n", found.slot.value(), NameOf(found.map, to),
                      led ? ", as before" : ""));
  }
  return kExitOk;
}

Command DeclareRing(CLI::App& root) {
  CLI::App* app =
      AddCommand(root, "ring", "Show how slots are distributed, or where a key is stored");
  auto args = std::make_shared<RingArguments>();
  DeclareClusterOptions(*app, args->store);
  CLI::Option* keyspace = AddOption(*app, "KEYSPACE", args->keyspace, "Keyspace of the key");
  CLI::Option* key = AddOption(*app, "KEY", args->key, "Key whose slot and replicas are shown");
  keyspace->needs(key);
  AddFlag(*app, "--hex", args->hex, "KEY is hexadecimal");
  AddOption(*app, "--replicas", args->replicas, "Compute the shares for this replication factor")
      ->check(InRange(1U, client::kReplicasMax))
      ->capture_default_str();
  app->footer(
      "FIRST: slots for which the node is the preferred leader. The picture shows the node that "
      "owns\n"
      "each slot's token; the slot's other replicas are on the next nodes clockwise, other racks "
      "first.\n"
      "With a key, the exit status is 1 if its slot has no reachable leader. For an eventual\n"
      "keyspace it is 1 if no replica is reachable.");
  return {app, [args] {
            return RunOnCluster(args->store, [&](client::RemoteCluster& cluster) {
              return args->keyspace.empty() ? ShowRing(cluster, *args) : ShowKey(cluster, *args);
            });
          }};
}

Command DeclareTransfer(CLI::App& root) {
  CLI::App* app = AddCommand(root, "transfer-leader",
                             "Transfer the leadership of a key's slot to another replica");
  auto args = std::make_shared<RingArguments>();
  DeclareClusterOptions(*app, args->store);
  AddOption(*app, "KEYSPACE", args->keyspace, "The keyspace")->required();
  AddOption(*app, "KEY", args->key, "Whose slot")->required();
  AddOption(*app, "NODE", args->node, "Name or id of the new leader")->required();
  AddFlag(*app, "--hex", args->hex, "KEY is hexadecimal");
  return {app, [args] {
            return RunOnCluster(args->store, [&](client::RemoteCluster& cluster) {
              return Transfer(cluster, *args);
            });
          }};
}

}  // namespace

std::vector<Command> AddRingCommands(CLI::App& root) {
  return {DeclareRing(root), DeclareTransfer(root)};
}

}  // namespace metaring::ctl
