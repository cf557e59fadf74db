// SPDX-License-Identifier: Apache-2.0
//
// kvctl cluster verify: has every leader compare the replicas of its groups. A group whose leader
// changed meanwhile, or whose replicas did not all take part, is asked for again. Each
// eventual keyspace then gets a repair, which checks all of its records.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <chrono>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>
#include <thread>
#include <vector>

#include "kvnode/ctl/cluster/cluster_nodes.h"
#include "kvnode/ctl/cluster/eventual_repair.h"
#include "kvnode/ctl/cluster/repair.h"
#include "kvnode/ctl/declare.h"
#include "kvnode/ctl/exit_status.h"
#include "kvnode/ctl/store_access.h"
#include "kvnode/placement/cluster_version.h"

namespace metaring::ctl {
namespace {

using client::CheckOutcome;
using client::GroupCheck;
using Checks = std::map<uint32_t, GroupCheck>;

constexpr int kVerifyRounds = 4;
constexpr std::chrono::milliseconds kVerifyPauseMin{100};
constexpr std::chrono::milliseconds kVerifyPauseMax{1'000};

// Compares `groups`, or all if it is empty, and adds the outcomes to `checks`.
Status VerifyOnce(ClusterNodes& cluster, const std::vector<uint32_t>& groups, Checks& checks) {
  std::vector<client::VerifyProgress> progress(cluster.nodes().size());
  cluster.Ask([](size_t) { return true; },
              [&](size_t i, client::RemoteCluster& node) -> Status {
                ASSIGN_OR_RETURN(progress[i], client::RemoteRepair(node).StartVerify(groups));
                return {};
              });
  if (cluster.failures().size() == progress.size()) return Fail(cluster.failures().begin()->second);
  for (const client::VerifyProgress& each : progress) {
    for (const uint32_t group : each.held) checks[group].group = group;
  }
  const auto is_pending = [&](size_t i) {
    return progress[i].pending && !cluster.failures().contains(cluster.nodes()[i].id);
  };
  for (auto pause = kVerifyPauseMin;; pause = std::min(2 * pause, kVerifyPauseMax)) {
    bool any = false;
    for (size_t i = 0; i < progress.size(); ++i) any = any || is_pending(i);
    if (!any) break;
    std::this_thread::sleep_for(pause);
    cluster.Ask(is_pending, [&](size_t i, client::RemoteCluster& node) -> Status {
      ASSIGN_OR_RETURN(progress[i], client::RemoteRepair(node).PollVerify());
      return {};
    });
  }
  for (const client::VerifyProgress& each : progress) {
    for (const GroupCheck& check : each.checks) {
      GroupCheck& known = checks[check.group];
      const bool is_worse =
          check.outcome >= CheckOutcome::kDamaged && check.outcome > known.outcome;
      if (known.outcome == CheckOutcome::kIncomplete || is_worse) known = check;
    }
  }
  return {};
}

// Stopped replicas take part in no comparison.
void AddHeldCopies(const CopiesByGroup& copies, Checks& checks) {
  for (const auto& [group, by_node] : copies) {
    GroupCheck check{group, CheckOutcome::kDamaged, {}, {}, 0};
    for (const auto& [node, copy] : by_node) {
      if (copy.diverged) check.outcome = CheckOutcome::kDiverged;
      if (copy.incomplete) check.damaged.push_back(static_cast<int64_t>(node.value()));
    }
    checks[group] = check;
  }
}

const char* OutcomeName(CheckOutcome outcome) {
  if (outcome == CheckOutcome::kEqual) return "equal";
  if (outcome == CheckOutcome::kIncomplete) return "not_compared";
  return outcome == CheckOutcome::kDamaged ? "damaged" : "diverged";
}

std::string Explain(const GroupCheck& check) {
  if (check.outcome == CheckOutcome::kDiverged) {
    return "diverged and stopped; choose a copy with `kvctl cluster resolve`";
  }
  if (check.outcome == CheckOutcome::kDamaged) {
    return fmt::format("damaged on node {}; it is rebuilt if another node has an intact replica",
                       fmt::join(check.damaged, ", "));
  }
  if (check.missing.empty()) return "not compared: it has no leader";
  return fmt::format("not compared with node {}", fmt::join(check.missing, ", "));
}

struct EventualChecks {
  bool all_intact = true;
  std::string text{};
  nlohmann::json json = nlohmann::json::array();
};

EventualChecks VerifyEventual(ClusterNodes& cluster) {
  EventualChecks checks;
  for (const client::KeyspaceInfo& keyspace : cluster.map().keyspaces) {
    if (!keyspace.options.IsEventual()) continue;
    const auto [total, complete] = RepairEventual(cluster, keyspace.name);
    CheckOutcome outcome = CheckOutcome::kEqual;
    std::string remark = "equal";
    if (!complete || !total.checks_records) {
      outcome = CheckOutcome::kIncomplete;
      remark =
          complete ? "some nodes did not check theirs; upgrade them" : complete.error().message;
    } else if (total.damage_found > 0) {
      remark = fmt::format("{} were damaged and are repaired", total.damage_found);
    }
    if (total.damage_found + total.damaged > 0) outcome = CheckOutcome::kDamaged;
    checks.all_intact = checks.all_intact && outcome == CheckOutcome::kEqual;
    checks.text += fmt::format("keyspace {}, {} stored records: {}\n", keyspace.name,
                               total.records_checked, remark);
    checks.json.push_back({{"keyspace", keyspace.name},
                           {"outcome", OutcomeName(outcome)},
                           {"records_checked", total.records_checked},
                           {"damage_found", total.damage_found},
                           {"damaged", total.damaged}});
  }
  return checks;
}

Result<int> ShowChecks(const ClusterNodes& cluster, const Checks& checks,
                       const EventualChecks& eventual, bool as_json) {
  std::map<std::string, size_t> counts;
  int64_t records = 0;
  std::string text = eventual.text;
  nlohmann::json all = {{"problems", nlohmann::json::array()},
                        {"eventual", eventual.json},
                        {"unreachable", nlohmann::json::array()}};
  for (const auto& [node, error] : cluster.failures()) {
    text += fmt::format("node {} was not verified: {}\n", node.value(), error.message);
    all["unreachable"].push_back(node.value());
  }
  for (const auto& [group, check] : checks) {
    ++counts[OutcomeName(check.outcome)];
    if (group != 0) records += check.records;
    if (check.outcome == CheckOutcome::kEqual) continue;
    text += fmt::format("{}: {}\n", GroupName(group), Explain(check));
    all["problems"].push_back({{"group", group},
                               {"slot", SlotOfGroup(group)},
                               {"outcome", OutcomeName(check.outcome)},
                               {"damaged", check.damaged},
                               {"missing", check.missing}});
  }
  if (as_json) {
    all.update({{"groups", checks.size()}, {"equal", counts["equal"]}, {"records", records}});
    RETURN_IF_ERROR(PrintJson(all));
  } else {
    Print(text + fmt::format("{} groups, {} records: {} equal, {} damaged, {} diverged, {} not "
                             "compared\n",
                             checks.size(), records, counts["equal"], counts["damaged"],
                             counts["diverged"], counts["not_compared"]));
  }
  const bool all_equal = counts["equal"] == checks.size() && eventual.all_intact;
  return all_equal && cluster.failures().empty() ? kExitOk : kExitFailure;
}

Result<int> VerifyCluster(client::RemoteCluster& remote, const StoreOptions& options) {
  ASSIGN_OR_RETURN(ClusterNodes cluster, ClusterNodes::Of(remote));
  RETURN_IF_ERROR(placement::RequireClusterVersion(cluster.map(), placement::kClusterVersion2,
                                                   "verifying replicas"));
  Checks checks;
  std::vector<uint32_t> groups;
  for (int round = 0; round < kVerifyRounds; ++round) {
    if (round > 0) std::this_thread::sleep_for(kVerifyPauseMax);
    RETURN_IF_ERROR(VerifyOnce(cluster, groups, checks));
    AddHeldCopies(cluster.ListCopies(), checks);
    groups.clear();
    for (const auto& [group, check] : checks) {
      if (check.outcome == CheckOutcome::kIncomplete) groups.push_back(group);
    }
    if (groups.empty() || !cluster.failures().empty()) break;
  }
  return ShowChecks(cluster, checks, VerifyEventual(cluster), options.json());
}

}  // namespace

Command DeclareVerify(CLI::App& group) {
  CLI::App* app = AddCommand(group, "verify", "Check that all replicas are intact and equal");
  auto options = std::make_shared<StoreOptions>();
  DeclareClusterOptions(*app, *options);
  app->footer(
      "Every replica is read in full, at the same log index as the others of its group, while\n"
      "clients continue. A damaged replica is rebuilt. A group whose intact replicas differ is\n"
      "stopped until `kvctl cluster resolve` chooses a copy. Eventual keyspaces are checked and\n"
      "repaired as by `kvctl repair`.\n"
      "Exit status 1 unless all replicas were compared and found equal.");
  return {app, [options] {
            return RunOnCluster(*options, [&](client::RemoteCluster& cluster) {
              return VerifyCluster(cluster, *options);
            });
          }};
}

}  // namespace metaring::ctl
