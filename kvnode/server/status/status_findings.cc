// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/status/status_findings.h"

#include <fmt/format.h>

#include <algorithm>
#include <string_view>

#include "kvnode/base/clock.h"
#include "kvnode/findings/cluster_findings.h"
#include "kvnode/findings/eventual_health_findings.h"
#include "kvnode/findings/keyspace_findings.h"

namespace metaring::server {

using findings::Finding;
using findings::Severity;

namespace {

std::string CountOf(uint64_t count, std::string_view what) {
  return fmt::format("{} {}{}", count, what, count == 1 ? "" : "s");
}

}  // namespace

int64_t NumberOf(const Numbers& numbers, const std::string& name) {
  const auto number = numbers.find(name);
  return number == numbers.end() ? 0 : number->second;
}

size_t CountWith(const std::vector<Finding>& findings, Severity severity) {
  return static_cast<size_t>(
      std::count_if(findings.begin(), findings.end(),
                    [&](const Finding& finding) { return finding.severity == severity; }));
}

std::vector<Finding> FindingsOf(const ClusterSight& sight, const MemberReport& report,
                                const client::HealthReport& health, const Numbers& numbers) {
  std::vector<findings::NodeFacts> nodes;
  std::string_view own_name;
  for (const NodeSight& each : sight.nodes()) {
    if (each.node->id == sight.self()) own_name = each.node->name;
  }
  for (const NodeSight& each : sight.nodes()) {
    findings::NodeFacts& facts = nodes.emplace_back();
    facts.node = *each.node;
    if (each.IsMissing()) {
      facts.error = Error{ErrorCode::kUnavailable,
                          fmt::format("{} receives no heartbeats from it", own_name)};
    }
    if (each.node->id != sight.self()) continue;
    facts.health = health;
    client::NodeStatus& status = facts.status.emplace();
    status.under_replicated = report.replicas.under_replicated;
    status.eventual = report.eventual;
    status.clock = std::chrono::milliseconds(SystemClock().WallNanos() / 1'000'000);
    status.damaged = report.replicas.damaged;
    status.stopped = report.stopped.size();
    if (const auto first = report.stopped.begin(); first != report.stopped.end()) {
      status.stopped_replicas = {{first->first.value(), first->second}};
    }
    status.bytes_used = static_cast<uint64_t>(NumberOf(numbers, "metaring_store_used_bytes"));
    status.bytes_quota = static_cast<uint64_t>(NumberOf(numbers, "metaring_store_quota_bytes"));
    facts.counters = numbers;
    // Who has no replica of the map does not know who leads it.
    status.leads_map = sight.knows_map_leader() || !sight.hears_map();
  }
  std::vector<Finding> findings = findings::ClusterFindings(nodes);
  AddEventualHealth(sight.map(), nodes, findings);
  for (Finding& each : findings::KeyspaceFindings(sight.keyspaces())) {
    findings.push_back(std::move(each));
  }
  if (report.replicas.leaderless == 0) return findings;
  const bool all_run = sight.missing_nodes() == 0;
  const auto first_warning =
      std::find_if(findings.begin(), findings.end(),
                   [](const Finding& finding) { return finding.severity == Severity::kWarning; });
  findings.insert(first_warning,
                  {Severity::kProblem, "leader",
                   fmt::format("{} of {} slots on {} have no leader, and cannot be written",
                               report.replicas.leaderless, report.replicas.replicas, own_name),
                   "they elect one when a majority of their replicas is running and intact; " +
                       std::string(all_run ? "find the cause" : "start the stopped nodes, on each"),
                   all_run ? "kvctl doctor" : "systemctl start metaring-node"});
  return findings;
}

std::string SentenceOf(const ClusterSight& sight, const MemberReport& report,
                       const std::vector<Finding>& findings) {
  const size_t missing = sight.missing_nodes();
  const std::string who =
      fmt::format("{} of {} {} unreachable", missing, CountOf(sight.nodes().size(), "node"),
                  missing == 1 ? "is" : "are");
  if (missing > 0 && sight.stopped_slots() > 0) {
    return fmt::format("{}, and {} of {} slots cannot be written.", who, sight.stopped_slots(),
                       sight.slots());
  }
  if (missing > 0 && report.replicas.leaderless > 0) {
    return fmt::format("{}; {} for a new leader.", who,
                       report.replicas.leaderless == 1
                           ? "a slot waits"
                           : fmt::format("{} slots wait", report.replicas.leaderless));
  }
  const auto unavailable =
      std::ranges::find(findings, findings::kUnavailableCheck, &Finding::check);
  if (missing > 0 && unavailable != findings.end()) {
    return fmt::format("{}, and {}.", who, unavailable->text);
  }
  if (missing > 0) return who + "; all data can still be read and written.";
  const size_t problems = CountWith(findings, Severity::kProblem);
  if (problems > 0) {
    const std::string more = problems == 1 ? "" : fmt::format("; and {} more", problems - 1);
    return fmt::format("Problem: {}{}.", findings[0].text, more);
  }
  if (!findings.empty()) {
    return fmt::format("The cluster is serving, with {}.", CountOf(findings.size(), "warning"));
  }
  if (sight.replicas() == 1) {
    return fmt::format("Healthy: {}, and every slot has its replica.",
                       CountOf(sight.nodes().size(), "node"));
  }
  return fmt::format("Healthy: {}, and every slot has its {} replicas.",
                     CountOf(sight.nodes().size(), "node"), sight.replicas());
}

}  // namespace metaring::server
