// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/data/keyspace_alter.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <memory>
#include <nlohmann/json.hpp>
#include <set>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "kvnode/base/bytes.h"
#include "kvnode/client/remote/remote_admin.h"
#include "kvnode/ctl/cluster/ask_nodes.h"
#include "kvnode/ctl/cluster/movement_wait.h"
#include "kvnode/ctl/data/history.h"
#include "kvnode/ctl/data/keyspace.h"
#include "kvnode/ctl/declare.h"
#include "kvnode/ctl/exit_status.h"
#include "kvnode/ctl/note.h"
#include "kvnode/ctl/store_access.h"
#include "kvnode/placement/cluster_version.h"
#include "kvnode/placement/dedicated_class.h"
#include "kvnode/placement/ring.h"
#include "kvnode/placement/shared_class.h"

namespace metaring::ctl {
namespace {

constexpr std::chrono::milliseconds kAlterPoll{500};

struct AlterArguments {
  StoreOptions store;
  std::string name;
  uint32_t replicas = 0;  // 0: unchanged
  HistoryArguments history;
  bool wait = false;
};

// The slots whose leader reports exactly the voters that the ring wants, all in sync.
Result<size_t> CountSettledSlots(const client::RemoteOptions& options,
                                 const client::ClusterMap& map, const placement::ReplicaClass& of) {
  if (of.splitting || !of.founded) return 0;
  const auto nodes = NodesOf(map);
  const uint32_t first = uint32_t{placement::ClassId(of)} << 16;
  std::vector<client::ReplicaList> lists(nodes.size());
  const auto outcomes =
      AskNodes(options, map, nodes, [&](size_t i, client::RemoteCluster& node) -> Status {
        ASSIGN_OR_RETURN(
            lists[i], client::RemoteAdmin(node).ListReplicas(node.DefaultDeadline(), GroupId(first),
                                                             GroupId(first + map.ring_size - 1)));
        return {};
      });
  const placement::Ring ring(map);
  std::set<uint32_t> settled;
  for (size_t i = 0; i < nodes.size(); ++i) {
    if (!outcomes[i] && outcomes[i].error().code == ErrorCode::kPermissionDenied) {
      return Fail(ErrorCode::kPermissionDenied,
                  "the keyspace was altered, but --wait needs an admin certificate");
    }
    for (const client::ReplicaReport& report : lists[i].replicas) {
      const uint32_t slot = report.group.value() - first;
      if (!report.leads || slot >= map.ring_size) continue;
      const auto wanted = ring.ReplicasOf(SlotId(static_cast<uint16_t>(slot)), of.replicas);
      const bool placed = std::is_permutation(wanted.begin(), wanted.end(), report.voters.begin(),
                                              report.voters.end());
      if (placed && report.in_sync == report.voters) settled.insert(slot);
    }
  }
  return settled.size();
}

Status AwaitAltered(client::RemoteCluster& cluster, const AlterArguments& args, KeyspaceId id,
                    int64_t epoch_before) {
  client::RemoteAdmin admin(cluster);
  for (std::string shown;; std::this_thread::sleep_for(kAlterPoll)) {
    ASSIGN_OR_RETURN(const client::ClusterMap map, admin.GetClusterMap(cluster.DefaultDeadline()));
    const auto keyspace = std::find_if(map.keyspaces.begin(), map.keyspaces.end(),
                                       [&](const auto& each) { return each.id == id; });
    if (keyspace == map.keyspaces.end()) {
      return Fail(ErrorCode::kNotFound,
                  fmt::format("keyspace \"{}\" was dropped meanwhile", Escaped(args.name)));
    }
    // The node that answered may not have the change yet.
    if (map.epoch <= epoch_before && keyspace->options.replicas != args.replicas) continue;
    const placement::KeyspaceOptions& options = keyspace->options;
    if (options.IsEventual()) return AwaitMovement(cluster.options(), map);
    const placement::ReplicaClass* of = placement::FindDedicatedClass(map, id);
    if (of == nullptr) of = placement::FindSharedClass(map, options);
    if (of == nullptr || options.replicas != args.replicas) {
      return Fail(ErrorCode::kConflict,
                  fmt::format("keyspace \"{}\" was altered again meanwhile, to {} replicas",
                              Escaped(args.name), options.replicas));
    }
    ASSIGN_OR_RETURN(const size_t settled, CountSettledSlots(cluster.options(), map, *of));
    const std::string line =
        fmt::format("{} of {} slots have their replicas\n", settled, map.ring_size);
    if (!args.store.json() && line != std::exchange(shown, line)) Print(line);
    std::fflush(stdout);
    if (settled == map.ring_size) return {};
  }
}

void PrintHistorySettings(const client::KeyspaceInfo& info) {
  Print(fmt::format("keyspace {}: history is {}\n", Shown(info.name),
                    HistoryText(info.options.history)));
}

Result<int> AlterReplicas(client::RemoteCluster& cluster, const AlterArguments& args,
                          const placement::HistoryChange& history) {
  client::RemoteAdmin admin(cluster);
  ASSIGN_OR_RETURN(const client::ClusterMap map, admin.GetClusterMap(cluster.DefaultDeadline()));
  RETURN_IF_ERROR(
      placement::RequireClusterVersion(map, placement::kClusterVersion2, "altering a keyspace"));
  ASSIGN_OR_RETURN(
      client::KeyspaceInfo info,
      admin.FindKeyspace(args.name, cluster.DefaultDeadline(), client::Unconfirmed::kRefused));
  if (!info.options.IsEventual() && args.replicas > client::kReplicasMax) {
    PrintNote("--replicas: a strong keyspace has 1 to 9 replicas");
    return kExitUsage;
  }
  RETURN_IF_ERROR(
      admin.AlterKeyspace(args.name, args.replicas, history, cluster.DefaultDeadline()));
  RETURN_IF_ERROR(placement::ChangeHistory(info.options, history));
  if (!history.empty() && !args.store.json()) PrintHistorySettings(info);
  const uint32_t before = std::exchange(info.options.replicas, args.replicas);
  if (!args.store.json()) {
    Print(before == args.replicas
              ? fmt::format("keyspace {}: replicas is {} already\n", Shown(info.name), before)
              : fmt::format("keyspace {}: replicas changed from {} to {}\n", Shown(info.name),
                            before, args.replicas));
  }
  if (const uint32_t nodes = placement::Ring(map).node_count(); nodes < args.replicas) {
    PrintNote(
        fmt::format("the cluster has room for {} replicas; the others follow when you add "
                    "nodes",
                    nodes));
  }
  if (args.wait) RETURN_IF_ERROR(AwaitAltered(cluster, args, info.id, map.epoch));
  if (args.store.json()) RETURN_IF_ERROR(PrintJson(KeyspaceJson(info)));
  return kExitOk;
}

Result<int> AlterKeyspace(Store& store, const AlterArguments& args) {
  ASSIGN_OR_RETURN(const placement::HistoryChange history, HistoryChangeOf(args.history));
  if (args.replicas != 0) return AlterReplicas(*store.cluster(), args, history);
  ASSIGN_OR_RETURN(client::KeyspaceInfo info, store.FindCurrent(args.name));
  RETURN_IF_ERROR(store.Alter(args.name, history));
  RETURN_IF_ERROR(placement::ChangeHistory(info.options, history));
  if (args.store.json()) {
    RETURN_IF_ERROR(PrintJson(KeyspaceJson(info)));
  } else {
    PrintHistorySettings(info);
  }
  return kExitOk;
}

int RunAlter(const AlterArguments& args) {
  const HistoryArguments& history = args.history;
  if (history.keep_versions_option->count() == 0 && history.keep_for_option->count() == 0) {
    if (args.replicas == 0) {
      return ExitStatusOf(Fail(ErrorCode::kInvalidArgument,
                               "--replicas, --keep-versions or --keep-for is required"));
    }
    return RunOnCluster(args.store, [&](client::RemoteCluster& cluster) {
      return AlterReplicas(cluster, args, {});
    });
  }
  return RunOnStore(args.store, store::IfMissing::kFail, [&](Store& opened) -> Result<int> {
    if (args.replicas == 0 || opened.cluster() != nullptr) return AlterKeyspace(opened, args);
    return Fail(ErrorCode::kInvalidArgument, "--replicas: an embedded store has only one replica");
  });
}

}  // namespace

Command DeclareKeyspaceAlter(CLI::App& group) {
  CLI::App* app = AddCommand(group, "alter",
                             "Change the replication factor or the history of a keyspace, online");
  auto args = std::make_shared<AlterArguments>();
  DeclareStoreOptions(*app, args->store);
  AddOption(*app, "NAME", args->name, "The keyspace or volume")->required();
  AddOption(*app, "--replicas", args->replicas, "Replication factor, capped at the number of nodes")
      ->check(InRange(1U, placement::kEventualReplicasMax));
  AddFlag(*app, "--wait", args->wait, "Wait until every slot has its new replicas");
  DeclareHistoryOptions(*app, args->history);
  return {app, [args] { return RunAlter(*args); }};
}

}  // namespace metaring::ctl
