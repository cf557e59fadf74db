// SPDX-License-Identifier: Apache-2.0
#include "kvnode/findings/eventual_health_findings.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <set>
#include <string>
#include <utility>

#include "kvnode/findings/clock_findings.h"

namespace metaring::findings {
namespace {

using placement::EventualHealth;
using Keyspaces = std::vector<EventualHealth>;

// "4,5"
std::string NodeIdsIn(const Keyspaces& keyspaces, std::set<NodeId> EventualHealth::*nodes) {
  std::set<uint64_t> ids;
  for (const EventualHealth& keyspace : keyspaces) {
    for (const NodeId node : keyspace.*nodes) ids.insert(node.value());
  }
  return fmt::format("{}", fmt::join(ids, ","));
}

void AddUnavailable(const Keyspaces& keyspaces, std::vector<Finding>& to) {
  const std::string unreadable = DescribeSlots(keyspaces, &EventualHealth::unreadable);
  const std::string unwritable = DescribeSlots(keyspaces, &EventualHealth::unwritable);
  const auto add = [&to](const std::string& slots, const char* verb) {
    if (slots.empty()) return;
    to.push_back({Severity::kProblem, kUnavailableCheck,
                  fmt::format("{} cannot be {} at the keyspace's default level", slots, verb),
                  "too many of their replicas are unreachable, full or not refilled; fix the other "
                  "problems",
                  "kvctl status"});
  };
  if (unreadable == unwritable) return add(unreadable, "read or written");
  add(unreadable, "read");
  add(unwritable, "written");
}

void AddUnrecoverable(const Keyspaces& keyspaces, std::vector<Finding>& to) {
  if (const std::string slots = DescribeSlots(keyspaces, &EventualHealth::stranded);
      !slots.empty()) {
    const std::string down = NodeIdsIn(keyspaces, &EventualHealth::down);
    to.push_back(
        {Severity::kProblem, "eventual",
         fmt::format("{} cannot be rebuilt or moved without unreachable nodes ({})", slots, down),
         "start these nodes, on their old data directories if those exist; if they are lost for "
         "good, see what a recovery would lose",
         fmt::format("kvctl cluster recover --lost {} --dry-run", down)});
  }
  if (const std::string slots = DescribeSlots(keyspaces, &EventualHealth::lost); !slots.empty()) {
    const std::string emptied = NodeIdsIn(keyspaces, &EventualHealth::emptied);
    to.push_back({Severity::kProblem, "eventual",
                  fmt::format("{} have too few intact replicas to refill the nodes that lost "
                              "data ({}); acknowledged writes may be lost",
                              slots, emptied),
                  "to serve what is left, stop one of these nodes at a time and run it once with "
                  "this option; then restore a backup",
                  "runuser -u metaring -- kvnode --config /etc/metaring/kvnode.toml "
                  "--give-up-lost-slots"});
  }
}

}  // namespace

placement::EventualNodeState EventualStateOf(const client::NodeStatus& status) {
  if (!status.eventual) return {};
  return {.serves = status.eventual->failure.empty(), .unfilled = status.eventual->unfilled};
}

void AddEventualHealth(const client::ClusterMap& map, const std::vector<NodeFacts>& nodes,
                       std::vector<Finding>& findings) {
  placement::EventualNodes states;
  std::vector<Finding> problems;
  bool has_blocked_keys = false;
  for (const NodeFacts& facts : nodes) {
    if (facts.error) continue;
    placement::EventualNodeState& state = states[facts.node.id];
    if (facts.status) {
      state = EventualStateOf(*facts.status);
      state.clock_offset_ms = facts.clock_difference.count();
    }
    state.has_doubts = WarnsOf(facts.health, kDoubtsWarning);
    if (WarnsOf(facts.health, kBlockedKeysWarning)) has_blocked_keys = true;
    state.is_full = facts.health.health == client::Health::kReadOnly;
    if (state.unfilled.empty()) continue;
    problems.push_back(
        {Severity::kProblem, "replicas",
         fmt::format("{} has {} eventual slots that are not refilled yet", Escaped(facts.node.name),
                     facts.status->eventual->incoming),
         "the other replicas refill them if enough are intact; check that the number decreases",
         "kvctl status"});
  }
  const Keyspaces keyspaces = placement::AssessEventual(map, states);
  AddUnavailable(keyspaces, problems);
  for (Finding& each : ClockFindings(keyspaces, has_blocked_keys)) {
    problems.push_back(std::move(each));
  }
  AddUnrecoverable(keyspaces, problems);
  findings.insert(std::ranges::find(findings, Severity::kWarning, &Finding::severity),
                  problems.begin(), problems.end());
}

}  // namespace metaring::findings
