// SPDX-License-Identifier: Apache-2.0
//
// kvctl cluster resolve: lets the operator choose the copy from which a stopped group continues.
// The other copies are saved to files and emptied first, so that they vote for the chosen one and
// receive its data. An interrupted run is completed by running it again.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <set>
#include <string>
#include <vector>

#include "kvnode/ctl/cluster/cluster_nodes.h"
#include "kvnode/ctl/cluster/repair.h"
#include "kvnode/ctl/declare.h"
#include "kvnode/ctl/exit_status.h"
#include "kvnode/ctl/note.h"
#include "kvnode/ctl/store_access.h"

namespace metaring::ctl {
namespace {

using client::CopyAction;
using GroupCopies = std::map<NodeId, client::HeldCopy>;

struct ResolveArguments {
  StoreOptions store;
  uint64_t keep = 0;
  uint32_t group = 0;
  const CLI::Option* group_given = nullptr;
  bool export_all = false;
  bool dry_run = false;
  bool yes = false;
};

bool IsDiverged(const GroupCopies& copies) {
  return std::any_of(copies.begin(), copies.end(),
                     [](const auto& each) { return each.second.diverged; });
}

// An incomplete replica is rebuilt without help, unless no replica is complete.
bool NeedsChoice(const GroupCopies& copies) {
  return IsDiverged(copies) || static_cast<int32_t>(copies.size()) >= copies.begin()->second.voters;
}

std::set<std::string> KeyspaceNames(const client::ClusterMap& map, const GroupCopies& copies) {
  std::set<std::string> names;
  for (const auto& [node, copy] : copies) {
    for (const client::KeyspaceInfo& keyspace : map.keyspaces) {
      if (std::count(copy.keyspaces.begin(), copy.keyspaces.end(), keyspace.id) > 0) {
        names.insert(keyspace.name);
      }
    }
  }
  return names;
}

// What the command does to one copy.
const char* PlannedAction(const ResolveArguments& args, const GroupCopies& copies, NodeId node) {
  if (args.export_all) return "export";
  if (!copies.contains(NodeId(args.keep))) return "none";
  return node == NodeId(args.keep) ? "keep" : "replace";
}

class Resolver {
 public:
  Resolver(const ClusterNodes& cluster, const ResolveArguments& args)
      : cluster_(cluster), args_(args) {}

  // Returns the files in which copies were saved.
  Result<std::map<NodeId, std::string>> Run(uint32_t group, const GroupCopies& copies) {
    const NodeId keep(args_.keep);
    std::map<NodeId, std::string> files;
    if (!args_.export_all && !copies.contains(keep)) return files;
    for (const auto& [node, copy] : copies) {
      if (node == keep) continue;
      // An incomplete copy asks its leader for a snapshot by itself.
      const bool discards = copy.diverged && !args_.export_all;
      ASSIGN_OR_RETURN(files[node],
                       Do(node, group, discards ? CopyAction::kDiscard : CopyAction::kExport));
    }
    if (!args_.export_all) RETURN_IF_ERROR(Do(keep, group, CopyAction::kKeep));
    return files;
  }

 private:
  Result<std::string> Do(NodeId node, uint32_t group, CopyAction action) {
    std::unique_ptr<client::RemoteCluster>& connection = connections_[node];
    if (connection == nullptr) {
      ASSIGN_OR_RETURN(connection, cluster_.Connect(node));
    }
    auto file = client::RemoteRepair(*connection).Resolve(group, action);
    if (file) return file;
    return Fail(ErrorCode::kUnavailable,
                fmt::format("{} on node {}: {}; run the command again to continue",
                            GroupName(group), node.value(), file.error().message));
  }

  const ClusterNodes& cluster_;
  const ResolveArguments& args_;
  std::map<NodeId, std::unique_ptr<client::RemoteCluster>> connections_;
};

// Prints the group, unless the output is JSON, and returns it as JSON.
nlohmann::json ShowGroup(const ClusterNodes& cluster, const ResolveArguments& args, uint32_t group,
                         const GroupCopies& copies, std::map<NodeId, std::string> files) {
  const std::set<std::string> keyspaces = KeyspaceNames(cluster.map(), copies);
  const char* const state = IsDiverged(copies) ? "diverged" : "incomplete";
  std::string text =
      fmt::format("{}: {}{}{}\n", GroupName(group), state,
                  keyspaces.empty() ? "" : "; keyspaces: ", fmt::join(keyspaces, ", "));
  nlohmann::json list = nlohmann::json::array();
  for (const auto& [node, copy] : copies) {
    const std::string action = PlannedAction(args, copies, node);
    const std::string& file = files[node];
    text += fmt::format("  node {}: at entry {}{}{}{}\n", node.value(), copy.applied,
                        copy.incomplete ? ", has lost records" : "",
                        action == "none" ? "" : "; " + action,
                        file.empty() ? "" : "; saved in " + Shown(file));
    list.push_back({{"node", node.value()},
                    {"applied", copy.applied},
                    {"incomplete", copy.incomplete},
                    {"action", action},
                    {"file", file}});
  }
  if (!args.store.json()) Print(text);
  return {{"group", group},
          {"slot", SlotOfGroup(group)},
          {"state", state},
          {"keyspaces", keyspaces},
          {"copies", list}};
}

Result<int> ResolveCluster(client::RemoteCluster& remote, const ResolveArguments& args) {
  ASSIGN_OR_RETURN(ClusterNodes cluster, ClusterNodes::Of(remote));
  if (args.keep != 0) RETURN_IF_ERROR(cluster.Connect(NodeId(args.keep)));
  CopiesByGroup groups = cluster.ListCopies();
  if (cluster.failures().size() == cluster.nodes().size()) {
    return Fail(cluster.failures().begin()->second);
  }
  for (const auto& [node, error] : cluster.failures()) {
    PrintNote(fmt::format("node {} is left out, and may stop its groups again when it returns: {}",
                          node.value(), error.message));
  }
  std::erase_if(groups, [&](const auto& each) {
    if (args.group_given->count() == 0) return !NeedsChoice(each.second);
    // The complete replicas may be on nodes that are lost.
    return each.first != args.group || (!NeedsChoice(each.second) && cluster.failures().empty());
  });
  const bool acts = !args.dry_run && (args.export_all || args.yes);
  Resolver resolver(cluster, args);
  nlohmann::json shown = nlohmann::json::array();
  size_t without_copy = 0;
  for (const auto& [group, copies] : groups) {
    std::map<NodeId, std::string> files;
    if (acts) {
      ASSIGN_OR_RETURN(files, resolver.Run(group, copies));
    }
    shown.push_back(ShowGroup(cluster, args, group, copies, files));
    if (!copies.contains(NodeId(args.keep))) ++without_copy;
  }
  if (args.store.json()) RETURN_IF_ERROR(PrintJson({{"groups", shown}, {"done", acts}}));
  if (!args.store.json() && groups.empty()) Print("no group needs to be resolved\n");
  if (groups.empty() || args.keep == 0 || args.dry_run) return kExitOk;
  if (!acts) {
    return Fail(ErrorCode::kInvalidArgument,
                "nothing was changed: writes that only the replaced copies have will be lost to "
                "the cluster; confirm with --yes");
  }
  if (without_copy == 0) return kExitOk;
  return Fail(ErrorCode::kUnavailable,
              fmt::format("node {} has no copy of {} stopped groups; choose another node for them",
                          args.keep, without_copy));
}

}  // namespace

Command DeclareResolve(CLI::App& group) {
  CLI::App* app = AddCommand(group, "resolve", "Choose the copy that a stopped group keeps");
  auto args = std::make_shared<ResolveArguments>();
  DeclareClusterOptions(*app, args->store);
  CLI::Option* keep = AddOption(*app, "--keep", args->keep, "ID of the node whose copies are kept");
  keep->check(InRange(1, INT64_MAX));
  args->group_given =
      AddOption(*app, "--group", args->group, "Only this group, e.g. 0x30002 [all]");
  AddFlag(*app, "--export", args->export_all,
          "Save every copy to a file on its node, and change nothing")
      ->excludes(keep);
  AddFlag(*app, "--dry-run", args->dry_run, "Show what would be done");
  AddFlag(*app, "--yes", args->yes, "Confirm that the other copies are replaced")->needs(keep);
  app->footer(
      "Without options, lists the groups that are stopped because their replicas have diverged or\n"
      "have all lost records. A copy is saved in its node's directory `damaged` before it is\n"
      "replaced.");
  return {app, [args] {
            return RunOnCluster(args->store, [&](client::RemoteCluster& cluster) {
              return ResolveCluster(cluster, *args);
            });
          }};
}

}  // namespace metaring::ctl
