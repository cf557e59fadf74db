// SPDX-License-Identifier: Apache-2.0
#include "kvnode/findings/snapshot_findings.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <utility>

#include "kvnode/findings/cluster_findings.h"

namespace metaring::findings {
namespace {

// How large the average node's store can grow, given its quota and its disk. 0: unknown.
double MeanCapacityBytes(const std::vector<NodeFacts>& nodes) {
  double sum = 0;
  double known = 0;
  for (const NodeFacts& facts : nodes) {
    const auto free = facts.counters.find("metaring_disk_free_bytes");
    if (facts.error || !facts.status || free == facts.counters.end()) continue;
    const uint64_t disk = facts.status->bytes_used + static_cast<uint64_t>(free->second);
    const uint64_t quota = facts.status->bytes_quota;
    sum += static_cast<double>(quota == 0 ? disk : std::min(quota, disk));
    ++known;
  }
  return known == 0 ? 0 : sum / known;
}

// An estimate, because the bytes held are known by keyspace and not by node.
double HeldPercent(const std::vector<SnapshotFacts>& keyspaces,
                   const std::vector<NodeFacts>& nodes) {
  const double capacity = MeanCapacityBytes(nodes);
  if (capacity == 0) return 0;
  double spread = 0;
  double in_one_slot = 0;
  for (const SnapshotFacts& facts : keyspaces) {
    const auto held = static_cast<double>(facts.bytes_held.value_or(0));
    const auto& options = facts.keyspace.options;
    spread += held * std::min(1.0, options.replicas / static_cast<double>(nodes.size()));
    if (options.placement == placement::Placement::kWhole) {
      in_one_slot = std::max(in_one_slot, held);
    }
  }
  return 100 * std::max(spread, in_one_slot) / capacity;
}

Finding SnapshotWarning(const SnapshotFacts& facts, const char* check, std::string text,
                        const char* advice) {
  return {Severity::kWarning, check, std::move(text), advice,
          "kvctl snapshot list " + facts.keyspace.name};
}

Finding HeldSpace(const SnapshotFacts& facts, const std::string& consequence) {
  const std::string held =
      facts.bytes_held ? ShownBytes(*facts.bytes_held) + (*facts.bytes_held < 1024 ? " bytes" : "")
                       : "an unknown amount";
  return SnapshotWarning(
      facts, "snapshot_space",
      fmt::format("snapshots of \"{}\" hold {} per replica; {}", facts.keyspace.name, held,
                  consequence),
      "delete the oldest ones with `kvctl snapshot delete`, or lower the schedule's --keep");
}

Finding FailingSchedule(const SnapshotFacts& facts) {
  return SnapshotWarning(facts, "snapshot_schedule",
                         fmt::format("the snapshot schedule of \"{}\" is failing: {}",
                                     facts.keyspace.name, facts.schedule_failure),
                         "remove that cause; the schedule then continues");
}

Finding IncompleteSnapshots(const SnapshotFacts& facts) {
  const size_t more = facts.incomplete.size() - 1;
  return SnapshotWarning(
      facts, "snapshot_lost",
      fmt::format("snapshot \"{}\"{} of \"{}\" lost slots and cannot be read in full",
                  facts.incomplete.front(), more == 0 ? "" : fmt::format(" and {} more", more),
                  facts.keyspace.name),
      "copy out what is still needed, delete the incomplete snapshots, and create a new one");
}

Finding UncheckedSnapshots(const SnapshotFacts& facts) {
  return SnapshotWarning(
      facts, "snapshot_unchecked",
      fmt::format("snapshots of \"{}\" were not checked: the request failed or time ran out",
                  facts.keyspace.name),
      "list them separately");
}

// A warning for each of the first keyspaces to which it applies. The last one counts the rest.
template <typename Applies, typename Warning>
void WarnOfFirst(const std::vector<SnapshotFacts>& keyspaces, const Applies& applies,
                 const Warning& warning, std::vector<Finding>& to) {
  constexpr size_t kKeyspacesNamedMax = 5;
  size_t count = 0;
  for (const SnapshotFacts& facts : keyspaces) {
    if (applies(facts) && ++count <= kKeyspacesNamedMax) to.push_back(warning(facts));
  }
  if (count <= kKeyspacesNamedMax) return;
  to.back().text +=
      fmt::format(" (further keyspaces with this warning: {})", count - kKeyspacesNamedMax);
}

}  // namespace

std::vector<Finding> SnapshotFindings(std::vector<SnapshotFacts> keyspaces,
                                      const std::vector<NodeFacts>& nodes,
                                      const std::vector<Finding>& others) {
  std::ranges::stable_sort(keyspaces, std::greater(), &SnapshotFacts::bytes_held);
  std::vector<Finding> found;
  const double percent = HeldPercent(keyspaces, nodes);
  const bool is_short = std::ranges::find(others, "space", &Finding::check) != others.end();
  if (is_short || percent >= kSnapshotWarningPercent) {
    const std::string consequence =
        is_short ? "space is short, and deleting data that is in a snapshot frees none"
                 : fmt::format("all snapshots together take about {:.0f} % of a node's capacity",
                               percent);
    WarnOfFirst(
        keyspaces,
        [&](const auto& facts) { return is_short ? facts.count > 0 : facts.bytes_held > 0U; },
        [&](const auto& facts) { return HeldSpace(facts, consequence); }, found);
  }
  WarnOfFirst(
      keyspaces, [](const auto& facts) { return !facts.schedule_failure.empty(); }, FailingSchedule,
      found);
  WarnOfFirst(
      keyspaces, [](const auto& facts) { return !facts.incomplete.empty(); }, IncompleteSnapshots,
      found);
  const bool has_outage = std::ranges::any_of(others, [](const Finding& other) {
    return other.severity == Severity::kProblem && other.check != "space" && other.check != "mount";
  });
  WarnOfFirst(
      keyspaces, [&](const auto& facts) { return !facts.checked && !has_outage; },
      UncheckedSnapshots, found);
  return found;
}

}  // namespace metaring::findings
