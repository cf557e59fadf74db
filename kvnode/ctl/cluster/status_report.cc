// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/cluster/status_report.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <nlohmann/json.hpp>
#include <utility>

#include "kvnode/base/bytes.h"
#include "kvnode/base/clock.h"
#include "kvnode/client/liveness_name.h"
#include "kvnode/ctl/cluster/eventual_status.h"
#include "kvnode/ctl/cluster/policy.h"
#include "kvnode/ctl/cluster/policy_text.h"
#include "kvnode/ctl/cluster/versions.h"
#include "kvnode/findings/damage_findings.h"
#include "kvnode/findings/eventual_findings.h"

namespace metaring::ctl {
namespace {

using client::LivenessName;
using findings::HealthName;
using findings::SeenBy;
using findings::ShownBytes;
using findings::ShownDifference;
using nlohmann::json;

constexpr auto kNodeRow =
    "{:>5} {:<16} {:<10} {:<22} {:<12} {:<10} {:>8} {:>8} {:>6} {:>8} {:>17} {:>9}\n";

// The worst of what is said.
std::string ShownLiveness(const SeenBy& seen) {
  if (seen.all() == 0) return "-";
  const auto some = [&](const char* name, unsigned count) {
    return count == seen.all() ? std::string(name)
                               : fmt::format("{} {}/{}", name, count, seen.all());
  };
  if (seen.dead > 0) return some("dead", seen.dead);
  if (seen.suspect > 0) return some("suspect", seen.suspect);
  return "alive";
}

std::string StateOf(const NodeFacts& facts) {
  if (facts.error && facts.node.IsActive()) return "unreachable";
  if (const char* const damage = findings::DamageState(facts)) return damage;
  if (facts.health.health != client::Health::kOk) return HealthName(facts.health.health);
  return std::string(placement::NodeStateName(facts.node));
}

constexpr size_t kNodeRowsMax = 16;

std::string NodeHeadings() {
  return fmt::format(fmt::runtime(kNodeRow), "NODE", "NAME", "RACK", "ADDRESS", "STATE", "SEEN AS",
                     "LEADS", "REPLICAS", "UNDER", "LAG", "DISK", "CLOCK");
}

std::string FindingLines(const std::vector<Finding>& all, Severity severity) {
  std::string text;
  for (const Finding& each : all) {
    if (each.severity == severity)
      text += fmt::format("{}    {}\n", SeverityName(severity), each.text);
  }
  return text;
}

struct RackTotals {
  uint64_t nodes = 0;
  uint64_t up = 0;
  uint64_t leaders = 0;
  uint64_t replicas = 0;
  uint64_t under_replicated = 0;
  uint64_t bytes_used = 0;
  uint64_t bytes_used_max = 0;

  void Add(const NodeFacts& facts) {
    ++nodes;
    if (StateOf(facts) == "up") ++up;
    if (!facts.status) return;
    leaders += facts.status->leaders;
    replicas += facts.status->replicas;
    under_replicated += facts.status->under_replicated;
    bytes_used += facts.status->bytes_used;
    bytes_used_max = std::max(bytes_used_max, facts.status->bytes_used);
  }
};

// Of very many racks it shows those that lack the most nodes.
std::string RackLines(const std::vector<NodeFacts>& nodes) {
  constexpr auto kRackRow = "{:<16} {:>6} {:>6} {:>8} {:>8} {:>6} {:>9} {:>12}\n";
  std::map<std::string, RackTotals> by_name;
  RackTotals all;
  for (const NodeFacts& facts : nodes) {
    by_name[facts.node.rack.empty() ? "-" : Escaped(facts.node.rack)].Add(facts);
    all.Add(facts);
  }
  std::vector<std::pair<std::string, RackTotals>> racks(by_name.begin(), by_name.end());
  std::ranges::stable_sort(racks, std::greater<>(),
                           [](const auto& rack) { return rack.second.nodes - rack.second.up; });
  racks.resize(by_name.size() == 1 ? 0 : std::min(racks.size(), kNodeRowsMax));
  racks.emplace_back(by_name.size() == 1 ? "all" : fmt::format("all {}", by_name.size()), all);
  std::string text = fmt::format(fmt::runtime(kRackRow), "RACK", "NODES", "UP", "LEADS", "REPLICAS",
                                 "UNDER", "DISK", "MOST ON ONE");
  for (const auto& [name, rack] : racks) {
    text += fmt::format(fmt::runtime(kRackRow), name, rack.nodes, rack.up, rack.leaders,
                        rack.replicas, rack.under_replicated, ShownBytes(rack.bytes_used),
                        ShownBytes(rack.bytes_used_max));
  }
  return text;
}

}  // namespace

std::vector<std::string> StatusReport::TextsWith(Severity severity) const {
  std::vector<std::string> texts;
  for (const Finding& finding : findings_) {
    if (finding.severity == severity) texts.push_back(finding.text);
  }
  return texts;
}

SeenBy StatusReport::SeenAs(const NodeFacts& facts) const {
  const auto seen = seen_.find(facts.node.id);
  return seen == seen_.end() ? SeenBy() : seen->second;
}

// --- text ----------------------------------------------------------------------------------------

std::string StatusReport::Row(const NodeFacts& facts) const {
  const client::ClusterNode& node = facts.node;
  const std::string rack = node.rack.empty() ? "-" : Escaped(node.rack);
  const std::string seen = ShownLiveness(SeenAs(facts));
  if (!facts.status) {
    return fmt::format(fmt::runtime(kNodeRow), node.id.value(), Escaped(node.name), rack,
                       Escaped(node.address), StateOf(facts), seen, "-", "-", "-", "-", "-", "-");
  }
  const client::NodeStatus& status = *facts.status;
  const std::string disk =
      status.bytes_quota == 0
          ? ShownBytes(status.bytes_used)
          : fmt::format("{} of {}", ShownBytes(status.bytes_used), ShownBytes(status.bytes_quota));
  return fmt::format(fmt::runtime(kNodeRow), node.id.value(), Escaped(node.name), rack,
                     Escaped(node.address), StateOf(facts), seen, status.leaders, status.replicas,
                     status.under_replicated, status.lag_max, disk,
                     ShownDifference(facts.clock_difference));
}

uint64_t StatusReport::Moving() const {
  uint64_t moving = 0;
  for (const NodeFacts& facts : nodes_) moving += facts.status ? facts.status->moving : 0;
  return moving;
}

std::string StatusReport::MovementLines() const {
  if (map_.version < placement::kClusterVersion2) return "";
  const placement::ClusterPolicy& policy = map_.policy;
  std::string text = fmt::format("healing    {}{}", policy.heal_after_ms == 0 ? "" : "after ",
                                 DurationText(policy.heal_after_ms));
  if (policy.maintenance_until_ms != 0) {
    text += ", maintenance " + MaintenanceText(policy, SystemClock().WallNanos() / 1'000'000);
  }
  text += "\n";
  if (Moving() > 0) {
    text += fmt::format("moving     {} groups, move-rate {}\n", Moving(),
                        ByteRateText(policy.move_bytes_per_second));
  }
  for (const NodeId id : map_.full_nodes) {
    text += fmt::format("full       node {} is nearly full and gets no new replicas\n", id.value());
  }
  return text;
}

std::string StatusReport::Overview() const {
  const std::vector<Finding> condensed = Condensed(findings_);
  std::string text =
      FindingLines(condensed, Severity::kProblem) + FindingLines(condensed, Severity::kWarning);
  size_t troubled = 0;
  for (const NodeFacts& facts : MostMissedFirst(nodes_)) {
    const SeenBy seen = SeenAs(facts);
    if (StateOf(facts) == "up" && seen.alive == seen.all()) continue;
    if (++troubled == 1) text += NodeHeadings();
    if (troubled <= kNodeRowsMax) text += Row(facts);
  }
  if (troubled > kNodeRowsMax) text += fmt::format("      and {} more\n", troubled - kNodeRowsMax);
  return text + RackLines(nodes_) +
         fmt::format("nodes      {} of {} are up; --all lists each one\n",
                     std::ranges::count(nodes_, "up", StateOf), nodes_.size());
}

std::string StatusReport::Table(bool shows_all) const {
  const NodeFacts* leader = MapLeaderOf(nodes_);
  const std::string head = fmt::format(
      "cluster    {}\nmap        epoch {}, {} slots{}\n", Escaped(map_.cluster_id), map_.epoch,
      map_.ring_size, leader == nullptr ? "" : ", led by " + Escaped(leader->node.name));
  const std::string details =
      VersionLines(map_, nodes_) + MovementLines() + EventualLines(map_, nodes_);
  if (!shows_all && nodes_.size() > kNodeRowsMax) return head + Overview() + details;
  std::string text = head + NodeHeadings();
  for (const NodeFacts& facts : nodes_) text += Row(facts);
  return text + details + FindingLines(findings_, Severity::kWarning) +
         FindingLines(findings_, Severity::kProblem);
}

// --- JSON ----------------------------------------------------------------------------------------

json StatusReport::NodeJson(const NodeFacts& facts) const {
  const client::ClusterNode& node = facts.node;
  const SeenBy seen = SeenAs(facts);
  json to = {{"id", node.id.value()},
             {"name", node.name},
             {"address", node.address},
             {"peer_address", node.peer_address},
             {"rack", node.rack},
             {"weight", node.weight},
             {"state", placement::NodeStateName(node.state)},
             {"out", node.out},
             {"nearly_full", std::ranges::count(map_.full_nodes, node.id) > 0},
             {"answers", !facts.error},
             {"seen_as", {{"alive", seen.alive}, {"suspect", seen.suspect}, {"dead", seen.dead}}}};
  if (facts.error) {
    to["error"] = {{"code", ErrorCodeName(facts.error->code)}, {"message", facts.error->message}};
    return to;
  }
  to["software"] = facts.software;
  to["health"] = HealthName(facts.health.health);
  to["message"] = facts.health.message;
  to["uptime_seconds"] = facts.health.uptime.count();
  to["warnings"] = facts.health.warnings;
  if (!facts.status) return to;
  const client::NodeStatus& status = *facts.status;
  to["map_epoch"] = status.map_epoch;
  to["leads_map"] = status.leads_map;
  to["leaders"] = status.leaders;
  to["replicas"] = status.replicas;
  to["under_replicated"] = status.under_replicated;
  to["lag_max"] = status.lag_max;
  to["moving"] = status.moving;
  if (status.eventual) to["eventual"] = findings::EventualJson(*status.eventual);
  to["damaged"] = status.damaged;
  to["cluster_version_max"] = status.cluster_version_max;
  to["stopped"] = status.stopped;
  json& stopped = to["stopped_replicas"] = json::array();
  for (const client::StoppedReplica& each : status.stopped_replicas) {
    stopped.push_back({{"group", each.group}, {"reason", each.reason}});
  }
  to["bytes_used"] = status.bytes_used;
  to["bytes_quota"] = status.bytes_quota;
  to["clock_difference_ms"] = facts.clock_difference.count();
  json peers = json::array();
  for (const client::PeerView& view : status.peers) {
    peers.push_back({{"id", view.node.value()},
                     {"liveness", LivenessName(view.liveness)},
                     {"silent_ms", view.silent.count()}});
  }
  to["peers"] = std::move(peers);
  return to;
}

json StatusReport::ToJson() const {
  json nodes = json::array();
  for (const NodeFacts& facts : nodes_) nodes.push_back(NodeJson(facts));
  return {{"cluster_id", map_.cluster_id},    {"epoch", map_.epoch},
          {"ring_size", map_.ring_size},      {"nodes", std::move(nodes)},
          {"warnings", Warnings()},           {"problems", Problems()},
          {"cluster_version", map_.version},  {"moving", Moving()},
          {"policy", PolicyJson(map_.policy)}};
}

}  // namespace metaring::ctl
