// SPDX-License-Identifier: Apache-2.0
//
// kvctl cluster compact: gives disk space back, one node at a time. A node applies no writes for a
// part of its compaction, so the next one starts only when every group has all of its replicas.
#include <fmt/format.h>

#include <chrono>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>
#include <thread>
#include <vector>

#include "kvnode/client/remote/remote_admin.h"
#include "kvnode/ctl/cluster/cluster_nodes.h"
#include "kvnode/ctl/cluster/repair.h"
#include "kvnode/ctl/declare.h"
#include "kvnode/ctl/exit_status.h"
#include "kvnode/ctl/store_access.h"
#include "kvnode/findings/cluster_findings.h"
#include "kvnode/placement/cluster_version.h"

namespace metaring::ctl {
namespace {

constexpr std::chrono::milliseconds kCompactPause{200};
constexpr std::chrono::seconds kCatchUpWithin{60};

struct CompactArguments {
  StoreOptions store;
  uint64_t node = 0;  // 0: all
};

// Empty if the node can spare another one.
Result<std::string> WhyNotReady(client::RemoteCluster& node) {
  ASSIGN_OR_RETURN(const client::NodeStatus status,
                   client::RemoteAdmin(node).GetNodeStatus(node.DefaultDeadline()));
  ASSIGN_OR_RETURN(const client::CompactProgress progress,
                   client::RemoteRepair(node).Compact(false));
  if (progress.running) return std::string("is being compacted");
  if (status.damaged > 0) return std::string("has damaged replicas");
  return std::string(status.under_replicated > 0 ? "leads under-replicated slots" : "");
}

Status AwaitAllReady(ClusterNodes& cluster) {
  const auto deadline = std::chrono::steady_clock::now() + kCatchUpWithin;
  for (;;) {
    std::vector<std::string> reasons(cluster.nodes().size());
    cluster.Ask([](size_t) { return true; },
                [&](size_t i, client::RemoteCluster& node) -> Status {
                  ASSIGN_OR_RETURN(reasons[i], WhyNotReady(node));
                  return {};
                });
    const auto refuse = [](ErrorCode code, NodeId node, const std::string& why) {
      return Fail(code, fmt::format("compaction stopped: node {} {}; run it again when `kvctl "
                                    "status` is clean, or name one node with --node",
                                    node.value(), why));
    };
    if (!cluster.failures().empty()) {
      const auto& [node, error] = *cluster.failures().begin();
      return refuse(error.code, node, fmt::format("failed ({})", error.message));
    }
    size_t waits = 0;
    while (waits < reasons.size() && reasons[waits].empty()) ++waits;
    if (waits == reasons.size()) return {};
    if (std::chrono::steady_clock::now() >= deadline) {
      return refuse(ErrorCode::kUnavailable, cluster.nodes()[waits].id, reasons[waits]);
    }
    std::this_thread::sleep_for(kCompactPause);
  }
}

struct Compacted {
  uint64_t bytes_before = 0;
  uint64_t bytes_after = 0;
};

Result<Compacted> CompactNode(client::RemoteCluster& node) {
  client::RemoteRepair repair(node);
  ASSIGN_OR_RETURN(const client::CompactProgress before, repair.Compact(false));
  ASSIGN_OR_RETURN(client::CompactProgress now, repair.Compact(true));
  // One look more than it runs: the last file of the log is removed a moment later.
  for (bool ran = true; ran;) {
    ran = now.running;
    std::this_thread::sleep_for(kCompactPause);
    ASSIGN_OR_RETURN(now, repair.Compact(false));
  }
  if (now.finished <= before.finished) {
    return Fail(ErrorCode::kUnavailable, "it restarted meanwhile; run the command again");
  }
  if (!now.error.empty()) return Fail(ErrorCode::kUnavailable, Shown(now.error));
  return Compacted{static_cast<uint64_t>(before.disk_bytes), static_cast<uint64_t>(now.disk_bytes)};
}

Result<int> CompactCluster(client::RemoteCluster& remote, const CompactArguments& args) {
  ASSIGN_OR_RETURN(ClusterNodes cluster, ClusterNodes::Of(remote));
  RETURN_IF_ERROR(placement::RequireClusterVersion(cluster.map(), placement::kClusterVersion2,
                                                   "compacting a node"));
  if (args.node != 0) RETURN_IF_ERROR(cluster.Connect(NodeId(args.node)));
  nlohmann::json shown = nlohmann::json::array();
  for (const client::ClusterNode& node : cluster.nodes()) {
    if (args.node != 0 && node.id != NodeId(args.node)) continue;
    if (args.node == 0) RETURN_IF_ERROR(AwaitAllReady(cluster));
    ASSIGN_OR_RETURN(const auto connection, cluster.Connect(node.id));
    const Result<Compacted> done = CompactNode(*connection);
    if (!done) {
      return Fail(done.error().code, fmt::format("node {} was not compacted: {}", node.id.value(),
                                                 done.error().message));
    }
    shown.push_back({{"id", node.id.value()},
                     {"name", node.name},
                     {"bytes_before", done->bytes_before},
                     {"bytes_after", done->bytes_after}});
    if (args.store.json()) continue;
    Print(fmt::format("node {} {}: {} -> {}\n", node.id.value(), Shown(node.name),
                      findings::ShownBytes(done->bytes_before),
                      findings::ShownBytes(done->bytes_after)));
  }
  if (args.store.json()) RETURN_IF_ERROR(PrintJson({{"nodes", shown}}));
  return kExitOk;
}

}  // namespace

Command DeclareCompact(CLI::App& group) {
  CLI::App* app = AddCommand(group, "compact", "Return the disk space of deleted data");
  auto args = std::make_shared<CompactArguments>();
  DeclareClusterOptions(*app, args->store);
  AddOption(*app, "--node", args->node,
            "ID of the only node to compact, whatever the others' state")
      ->check(InRange(1, INT64_MAX));
  app->footer(
      "Rewrites data.mdb and trims the log, one node at a time. A node needs free disk space for "
      "a\n"
      "copy of its live data. The command and the nodes may be interrupted at any time.");
  return {app, [args] {
            return RunOnCluster(args->store, [&](client::RemoteCluster& cluster) {
              return CompactCluster(cluster, *args);
            });
          }};
}

}  // namespace metaring::ctl
