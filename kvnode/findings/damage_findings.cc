// SPDX-License-Identifier: Apache-2.0
#include "kvnode/findings/damage_findings.h"

#include <fmt/format.h>

#include <algorithm>
#include <string>

#include "kvnode/base/bytes.h"
#include "kvnode/findings/cluster_findings.h"

namespace metaring::findings {
namespace {

constexpr char kKernelLog[] = "journalctl -k -p err";

uint64_t GaugeOf(const NodeFacts& facts, const char* name) {
  const auto at = facts.counters.find(name);
  return at == facts.counters.end() ? 0 : static_cast<uint64_t>(std::max<int64_t>(at->second, 0));
}

uint64_t HungSeconds(const NodeFacts& facts) {
  const uint64_t seconds = GaugeOf(facts, "metaring_disk_stall_microseconds") / 1'000'000;
  return seconds >= kDiskStallSecondsMax ? seconds : 0;
}

uint64_t DivergedReplicas(const NodeFacts& facts) {
  return GaugeOf(facts, "metaring_raft_diverged");
}

// The node counts diverged replicas as damaged too, so that older programs report them.
uint64_t DamagedReplicas(const NodeFacts& facts) {
  const uint64_t all = facts.status ? facts.status->damaged : 0;
  return all - std::min(all, DivergedReplicas(facts));
}

std::string ReplicaCount(uint64_t count, const char* kind) {
  return fmt::format("{} {} replica{}", count, kind, count == 1 ? "" : "s");
}

}  // namespace

std::vector<Finding> DamageFindings(const NodeFacts& facts) {
  const std::string name = Escaped(facts.node.name);
  std::vector<Finding> findings;
  if (const uint64_t seconds = HungSeconds(facts)) {
    findings.push_back(
        {Severity::kProblem, "disk",
         fmt::format("the disk of {} has completed no write for {} s", name, seconds),
         "check the disk and its controller on " + HostOf(facts.node), kKernelLog});
  }
  if (const uint64_t count = DivergedReplicas(facts)) {
    findings.push_back({Severity::kProblem, "diverged",
                        fmt::format("{} has {}, whose slots are unavailable", name,
                                    ReplicaCount(count, "diverged")),
                        "every copy is kept; list them and choose the one to continue from",
                        "kvctl cluster resolve"});
  }
  if (const uint64_t count = DamagedReplicas(facts)) {
    findings.push_back(
        {Severity::kProblem, "damage",
         fmt::format("{} has {}", name, ReplicaCount(count, "damaged")),
         "they are rebuilt if most other replicas are intact (for keyspaces with one replica, see "
         "--give-up-lost-slots in kvnode(8)); this is normal after a disk was "
         "replaced, otherwise check for a failing disk or an old copy of the data directory on " +
             HostOf(facts.node),
         kKernelLog});
  }
  if (const uint64_t bytes = GaugeOf(facts, "metaring_store_set_aside_bytes")) {
    findings.push_back(
        {Severity::kWarning, "set_aside",
         fmt::format("{} keeps {} of damaged or replaced data", name, ShownBytes(bytes)),
         "remove it when `kvctl cluster verify` passes and no data is missing, on " +
             HostOf(facts.node),
         "ls -l /var/lib/metaring/damaged"});
  }
  return findings;
}

std::optional<Finding> OldCopiesFinding(const std::vector<NodeFacts>& nodes) {
  constexpr std::chrono::seconds kStarting{10};
  size_t leaderless = 0;
  bool has_started = false;
  bool awaits_repair = false;
  for (const NodeFacts& facts : nodes) {
    if (facts.error || !facts.status) return std::nullopt;
    if (GaugeOf(facts, "metaring_raft_leaderless") <= facts.status->stopped) continue;
    ++leaderless;
    if (facts.health.uptime >= kStarting) has_started = true;
    // Stopped replicas count as damaged too, but have another remedy. The counter of rollbacks is
    // of no use here, because a restart resets it.
    if (facts.status->damaged > facts.status->stopped) awaits_repair = true;
  }
  // A single node that is starting may not have heard from its leaders yet.
  if ((leaderless < 2 && !has_started) || !awaits_repair) return std::nullopt;
  return Finding{Severity::kProblem, "copy",
                 "old or damaged replicas have no leader to repair them, although all nodes are up",
                 "if this lasts, as after a restore from copies of different ages, resolve any "
                 "stopped replicas; then see what a recovery in place would lose",
                 "kvctl cluster recover --lost none --dry-run"};
}

const char* DamageState(const NodeFacts& facts) {
  if (HungSeconds(facts) > 0) return "disk_hung";
  if (DivergedReplicas(facts) > 0) return "diverged";
  return DamagedReplicas(facts) > 0 ? "damaged" : nullptr;
}

}  // namespace metaring::findings
