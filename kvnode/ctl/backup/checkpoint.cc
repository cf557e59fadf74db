// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/backup/checkpoint.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>
#include <utility>

#include "kvnode/client/remote/remote_admin.h"
#include "kvnode/client/remote/remote_checkpoints.h"
#include "kvnode/ctl/cluster/ask_nodes.h"
#include "kvnode/ctl/declare.h"
#include "kvnode/ctl/exit_status.h"
#include "kvnode/ctl/note.h"
#include "kvnode/ctl/store_access.h"

namespace metaring::ctl {
namespace {

struct CheckpointArguments {
  StoreOptions store;
  std::string keyspace;
  std::string id;
};

// By the name of the keyspace and the id.
using CheckpointTable =
    std::map<std::pair<std::string, client::CheckpointId>, client::CheckpointInfo>;

std::string CheckpointIdText(client::CheckpointId id) {
  return fmt::format("{:016x}", id.value());
}

Result<client::CheckpointId> ParseCheckpointId(const std::string& text) {
  uint64_t id = 0;
  const char* const end = text.data() + text.size();
  const auto parsed = std::from_chars(text.data(), end, id, 16);
  if (parsed.ec == std::errc() && parsed.ptr == end) return client::CheckpointId(id);
  return Fail(ErrorCode::kInvalidArgument,
              "ID must be a hexadecimal number, as `kvctl checkpoint list` shows it");
}

// Asks every node, because an interrupted drop leaves a checkpoint in some slots only.
Result<CheckpointTable> CollectCheckpoints(client::RemoteCluster& cluster,
                                           const std::vector<client::KeyspaceInfo>& keyspaces) {
  ASSIGN_OR_RETURN(const client::ClusterMap map,
                   client::RemoteAdmin(cluster).GetClusterMap(cluster.DefaultDeadline()));
  const std::vector<client::ClusterNode> nodes = NodesOf(map);
  std::vector<CheckpointTable> by_node(nodes.size());
  const auto ask = [&](size_t index, client::RemoteCluster& node) -> Status {
    for (const client::KeyspaceInfo& keyspace : keyspaces) {
      if (keyspace.options.IsEventual()) continue;
      ASSIGN_OR_RETURN(const auto list, client::ListCheckpoints(node, keyspace));
      for (const auto& each : list) by_node[index][{keyspace.name, each.id}] = each;
    }
    return {};
  };
  const std::vector<Status> asked = AskNodes(cluster.options(), map, nodes, ask);
  const auto has_answered = [](const Status& status) { return status.has_value(); };
  if (!asked.empty() && std::ranges::none_of(asked, has_answered)) return Fail(asked[0].error());
  CheckpointTable all;
  for (size_t i = 0; i < nodes.size(); ++i) {
    if (!asked[i]) {
      PrintNote(fmt::format("checkpoints that only {} holds are not shown: {}",
                            Escaped(nodes[i].name), asked[i].error().message));
    }
    for (const auto& [key, checkpoint] : by_node[i]) {
      client::CheckpointInfo& merged = all.emplace(key, checkpoint).first->second;
      merged.idle = std::min(merged.idle, checkpoint.idle);
    }
  }
  return all;
}

Status PrintCheckpoints(const CheckpointTable& all, bool json) {
  nlohmann::json objects = nlohmann::json::array();
  static constexpr char kRow[] = "{:<24} {:<16} {:<24} {:>8} {:>8}\n";
  std::string table = fmt::format(kRow, "KEYSPACE", "ID", "CLIENT", "IDLE", "LIMIT");
  for (const auto& [key, each] : all) {
    const std::string id = CheckpointIdText(each.id);
    objects.push_back(
        {{"keyspace", key.first},
         {"id", id},
         {"client", each.client.empty() ? nlohmann::json() : nlohmann::json(each.client)},
         {"idle_seconds", each.idle.count()},
         {"idle_seconds_max", each.idle_max.count()}});
    table += fmt::format(kRow, Shown(key.first), id, each.client.empty() ? "-" : Shown(each.client),
                         fmt::format("{}s", each.idle.count()),
                         fmt::format("{}s", each.idle_max.count()));
  }
  if (json) return PrintJson(objects);
  Print(table);
  return {};
}

Result<int> ListCheckpoints(client::RemoteCluster& cluster, const CheckpointArguments& args) {
  client::RemoteAdmin admin(cluster);
  std::vector<client::KeyspaceInfo> keyspaces;
  if (args.keyspace.empty()) {
    ASSIGN_OR_RETURN(keyspaces, admin.ListKeyspaces(cluster.DefaultDeadline()));
  } else {
    ASSIGN_OR_RETURN(keyspaces.emplace_back(),
                     admin.FindKeyspace(args.keyspace, cluster.DefaultDeadline(),
                                        client::Unconfirmed::kRefused));
  }
  ASSIGN_OR_RETURN(const CheckpointTable all, CollectCheckpoints(cluster, keyspaces));
  RETURN_IF_ERROR(PrintCheckpoints(all, args.store.json()));
  return kExitOk;
}

Result<int> DropCheckpoint(client::RemoteCluster& cluster, const CheckpointArguments& args) {
  ASSIGN_OR_RETURN(const client::CheckpointId id, ParseCheckpointId(args.id));
  client::RemoteAdmin admin(cluster);
  ASSIGN_OR_RETURN(
      const client::KeyspaceInfo keyspace,
      admin.FindKeyspace(args.keyspace, cluster.DefaultDeadline(), client::Unconfirmed::kRefused));
  ASSIGN_OR_RETURN(const CheckpointTable all, CollectCheckpoints(cluster, {keyspace}));
  if (!all.contains({keyspace.name, id})) {
    return Fail(ErrorCode::kNotFound,
                fmt::format("keyspace \"{}\" has no checkpoint {}; see `kvctl checkpoint list`",
                            keyspace.name, CheckpointIdText(id)));
  }
  RETURN_IF_ERROR(admin.DropCheckpoint(keyspace, id, cluster.DefaultDeadline()));
  return kExitOk;
}

}  // namespace

std::vector<Command> AddCheckpointCommands(CLI::App& root) {
  CLI::App& group = *AddCommand(root, "checkpoint", "List and drop checkpoints");
  group.require_subcommand(1);
  group.footer("Backups, copies, `fusefs check` and clients read a keyspace at a checkpoint.");

  const auto listed = std::make_shared<CheckpointArguments>();
  CLI::App& list = *AddCommand(group, "list", "List checkpoints and their clients");
  DeclareClusterOptions(list, listed->store);
  AddOption(list, "KEYSPACE", listed->keyspace, "List only those of this keyspace or volume");

  const auto dropped = std::make_shared<CheckpointArguments>();
  CLI::App& drop = *AddCommand(group, "drop", "Drop a checkpoint, which fails the reads from it");
  DeclareClusterOptions(drop, dropped->store);
  AddOption(drop, "KEYSPACE", dropped->keyspace, "Keyspace or volume name")->required();
  AddOption(drop, "ID", dropped->id, "Checkpoint, as `list` shows it")->required();

  const auto runs = [](const std::shared_ptr<CheckpointArguments>& args, auto body) {
    return [args, body] {
      return RunOnCluster(args->store,
                          [&](client::RemoteCluster& cluster) { return body(cluster, *args); });
    };
  };
  return {{&list, runs(listed, ListCheckpoints)}, {&drop, runs(dropped, DropCheckpoint)}};
}

}  // namespace metaring::ctl
