// SPDX-License-Identifier: Apache-2.0
#include "kvnode/findings/cluster_findings.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <string_view>
#include <utility>

#include "kvnode/base/bytes.h"
#include "kvnode/client/discovery/endpoint.h"
#include "kvnode/findings/clock_findings.h"
#include "kvnode/findings/damage_findings.h"
#include "kvnode/findings/eventual_findings.h"
#include "kvnode/findings/founder_findings.h"
#include "kvnode/findings/setting_findings.h"

namespace metaring::findings {
namespace {

constexpr char kReadLog[] = "journalctl -u metaring-node -n 50";

// What came from a node, as part of a command that somebody types into a shell.
std::string Typed(const std::string& text, const char* otherwise) {
  constexpr std::string_view kMarks = "-._:";
  const bool harmless = std::all_of(text.begin(), text.end(), [&](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
           kMarks.find(c) != std::string_view::npos;
  });
  return harmless && !text.empty() ? text : otherwise;
}

std::string SlotCount(uint64_t count) {
  return fmt::format("{} {}", count, count == 1 ? "slot" : "slots");
}

Finding Silent(const NodeFacts& facts) {
  if (facts.node.out && facts.node.state != placement::NodeState::kLeaving) {
    return {Severity::kProblem, "answer",
            fmt::format("{} is unreachable and marked out: its slots were assigned to other nodes",
                        Escaped(facts.node.name)),
            "start it to have it taken back or, if it is lost, remove it",
            fmt::format("kvctl cluster remove {}", facts.node.id.value())};
  }
  return {Severity::kProblem, "answer",
          fmt::format("{} is unreachable: {}", Escaped(facts.node.name), facts.error->message),
          "read its log on " + HostOf(facts.node), kReadLog};
}

Finding Unwell(const NodeFacts& facts) {
  const bool full = facts.health.health == client::Health::kReadOnly;
  Finding finding{Severity::kProblem,
                  full ? "space" : "answer",
                  fmt::format("{} is {}: {}", Escaped(facts.node.name),
                              HealthName(facts.health.health), Escaped(facts.health.message)),
                  {},
                  {}};
  if (full) {
    finding.advice =
        "delete data; if the node stays full, enlarge the disk or raise store.quota_bytes on ";
    finding.command = "df -h /var/lib/metaring";
  } else {
    finding.advice = "if it should run, start it again once it has stopped, on ";
    finding.command = "systemctl start metaring-node";
  }
  finding.advice += HostOf(facts.node);
  return finding;
}

Finding StoppedReplicas(const NodeFacts& facts) {
  const client::NodeStatus& status = *facts.status;
  std::string text = fmt::format("{} has stopped {} {}", Escaped(facts.node.name), status.stopped,
                                 status.stopped == 1 ? "replica" : "replicas");
  if (!status.stopped_replicas.empty()) {
    const client::StoppedReplica& first = status.stopped_replicas.front();
    text += fmt::format("; group {:#x}: {}", first.group, Escaped(first.reason, 1024));
  }
  return {Severity::kProblem, "stopped", std::move(text),
          "their data is kept; the log has the reason for each, on " + HostOf(facts.node),
          kReadLog};
}

// What a node that answers has to complain of.
void AddProblems(const NodeFacts& facts, const SeenBy& seen, std::vector<Finding>& to) {
  const std::string name = Escaped(facts.node.name);
  if (facts.health.health != client::Health::kOk) to.push_back(Unwell(facts));
  if (WarnsOf(facts.health, kClaimedWarning)) {
    to.push_back({Severity::kProblem, "cluster", fmt::format("{} {}", name, kClaimedWarning),
                  kClaimedAdvice, kReadLog});
  }
  if (seen.alive < seen.all()) {
    to.push_back({Severity::kProblem, "network",
                  fmt::format("{} is reachable from here, but {} of {} other nodes cannot reach it",
                              name, seen.all() - seen.alive, seen.all()),
                  fmt::format("check the network: every node must be able to reach {}",
                              Escaped(facts.node.peer_address)),
                  kReadLog});
  }
  if (!facts.status) return;
  if (facts.status->stopped > 0) to.push_back(StoppedReplicas(facts));
  if (facts.status->under_replicated > 0) {
    to.push_back({Severity::kProblem, "replicas",
                  fmt::format("{} leads {} whose replicas are not all up to date", name,
                              SlotCount(facts.status->under_replicated)),
                  "replicas catch up while their nodes run and have space; check that UNDER and "
                  "LAG decrease",
                  "kvctl status"});
  }
}

// What a node warns of by itself is a sentence, also of nodes that are older or newer than this
// program. What can be done goes by words that it has; tests/cluster/test_doctor.py has them from a
// real node.
struct KnownWarning {
  std::string_view words;
  const char* check;
  const char* advice;
  const char* command;
};
constexpr std::string_view kOfSetting = "should be the same";
constexpr KnownWarning kKnownWarnings[] = {
    {"healing is suspended", "healing", "see which nodes are down", "kvctl status"},
    {"revocation list", "certificate",
     "renew it on the machine that has ca.key, then copy ca.crl to every node",
     "kvctl cert revoke --renew"},
    {"CA certificate", "certificate",
     "create a new CA, add it to tls.ca everywhere, reissue all certificates, then remove the old "
     "CA",
     "kvctl cert create-ca --dir new-pki"},
    {"wall clock", "clock", "enable time synchronization on every node",
     "timedatectl set-ntp true"},
    {kDoubtsWarning, "clock", "it does so automatically; see whether a node is down",
     "kvctl status"},
    {kBlockedKeysWarning, "clock", "see which nodes are down", "kvctl status"},
    {kOfSetting, "setting", kShareSetting, kRestartNode},
    {kStartAloneWarning, "setting", "set it to false, and restart that node", kRestartNode},
    {"copy of its data directory", "copy",
     "stop one of the two processes, then follow \"A data directory was copied or rolled back\"",
     "less /usr/share/doc/metaring/operations.md"},
    {"not spoken to", "network", "read the logs of both nodes", kReadLog},
};

Finding OfWarning(const std::string& text, const client::ClusterNode& node) {
  const auto says = [&](std::string_view words) { return text.find(words) != std::string::npos; };
  const std::string own = node.name + ": ";  // who says it is told before it anyway
  const std::string shown = Escaped(text.starts_with(own) ? text.substr(own.size()) : text, 1024);
  for (const KnownWarning& known : kKnownWarnings) {
    if (!says(known.words)) continue;
    return {Severity::kWarning, known.check, shown, known.advice, known.command};
  }
  if (says("certificate")) {
    return {
        Severity::kWarning, "certificate", shown,
        "reissue it on the machine that has ca.key, then replace the old one on " + HostOf(node),
        fmt::format("kvctl cert create-node {} --host {} --force", Typed(node.name, "NAME"),
                    HostOf(node))};
  }
  return {Severity::kWarning, "other", shown, "see the runbooks",
          "less /usr/share/doc/metaring/operations.md"};
}

void AddSpaceWarnings(const NodeFacts& facts, std::vector<Finding>& to) {
  const client::NodeStatus& status = *facts.status;
  if (facts.health.health == client::Health::kReadOnly) return;
  const std::string advice = "free space before writes are refused, on " + HostOf(facts.node);
  if (status.bytes_quota > 0 && status.bytes_used >= status.bytes_quota / 100 * kQuotaUsedMax) {
    to.push_back({Severity::kWarning, "space",
                  fmt::format("{} of its {} quota is used", ShownBytes(status.bytes_used),
                              ShownBytes(status.bytes_quota)),
                  advice, "kvctl status"});
  }
  const auto disk = facts.counters.find("metaring_disk_free_bytes");
  if (disk != facts.counters.end() && disk->second < kDiskFreeMin) {
    to.push_back({Severity::kWarning, "space",
                  disk->second == 0 ? "its disk has no free space"
                                    : fmt::format("its disk has only {} free",
                                                  ShownBytes(static_cast<uint64_t>(disk->second))),
                  advice, "df -h /var/lib/metaring"});
  }
}

// What several nodes say is said once, with the name of the first. Of settings each says only how
// another one's are not its own: when all were asked for them, SettingFindings says it better.
std::vector<Finding> WarningsOf(const std::vector<NodeFacts>& nodes) {
  const bool knows_settings = std::any_of(nodes.begin(), nodes.end(), [](const NodeFacts& facts) {
    return facts.status && !facts.status->settings.empty();
  });
  struct Said {
    Finding finding;
    std::string first;
    size_t more = 0;
  };
  std::vector<Said> all;
  for (const NodeFacts& facts : nodes) {
    if (facts.error) continue;
    std::vector<Finding> own;
    for (const std::string& warning : facts.health.warnings) {
      if (knows_settings && warning.find(kOfSetting) != std::string::npos) continue;
      if (warning == kClaimedWarning) continue;  // AddProblems reports it
      own.push_back(OfWarning(warning, facts.node));
    }
    if (facts.status) {
      AddSpaceWarnings(facts, own);
      if (std::chrono::abs(facts.clock_difference) > kClockDifferenceMax) {
        own.push_back({Severity::kWarning, "clock",
                       fmt::format("its clock differs from this machine's by {}",
                                   ShownDifference(facts.clock_difference)),
                       "enable time synchronization here and on " + HostOf(facts.node),
                       "timedatectl set-ntp true"});
      }
    }
    for (Finding& finding : own) {
      const auto same = std::find_if(all.begin(), all.end(), [&](const Said& each) {
        return each.finding.text == finding.text;
      });
      if (same != all.end()) {
        ++same->more;
      } else {
        all.push_back({std::move(finding), Escaped(facts.node.name)});
      }
    }
  }
  std::vector<Finding> warnings;
  for (Said& said : all) {
    const std::string more = said.more == 0 ? "" : fmt::format(" and {} more", said.more);
    said.finding.text = fmt::format("{}{}: {}", said.first, more, said.finding.text);
    warnings.push_back(std::move(said.finding));
  }
  return warnings;
}

}  // namespace

const char* HealthName(client::Health health) {
  switch (health) {
    case client::Health::kOk:
      return "ok";
    case client::Health::kReadOnly:
      return "read_only";
    case client::Health::kDraining:
      return "draining";
  }
  return "unknown";
}

std::string ShownBytes(uint64_t bytes) {
  constexpr std::string_view kUnits = "KMGTPE";
  auto value = static_cast<double>(bytes);
  if (bytes < 1024) return std::to_string(bytes);
  size_t unit = 0;
  for (value /= 1024; value >= 1024 && unit + 1 < kUnits.size(); value /= 1024) ++unit;
  return fmt::format("{:.1f}{}", value, kUnits[unit]);
}

std::string ShownDifference(std::chrono::milliseconds difference) {
  if (std::chrono::abs(difference) < std::chrono::seconds(10)) {
    return fmt::format("{:+} ms", difference.count());
  }
  return fmt::format("{:+.0f} s", static_cast<double>(difference.count()) / 1e3);
}

std::string HostOf(const client::ClusterNode& node) {
  const auto endpoint = client::ParseEndpoint(node.address);
  return Typed(endpoint ? endpoint->host : "", "HOST");
}

std::vector<Finding> ClusterFindings(const std::vector<NodeFacts>& nodes) {
  std::vector<Finding> findings;
  for (const NodeFacts& facts : nodes) {
    if (facts.error) findings.push_back(Silent(facts));
  }
  const bool all_answer = findings.empty();
  if (auto old_copies = OldCopiesFinding(nodes)) findings.push_back(*std::move(old_copies));
  std::vector<Finding> damage_warnings;
  bool any_status = false;
  std::map<NodeId, SeenBy> seen = SeenOf(nodes);
  for (const NodeFacts& facts : MostMissedFirst(nodes)) {
    if (facts.error) continue;
    AddProblems(facts, seen[facts.node.id], findings);
    for (Finding& each : DamageFindings(facts)) {
      (each.severity == Severity::kProblem ? findings : damage_warnings).push_back(std::move(each));
    }
    for (Finding& each : EventualFindings(facts)) {
      (each.severity == Severity::kProblem ? findings : damage_warnings).push_back(std::move(each));
    }
    any_status = any_status || facts.status;
  }
  if (any_status && MapLeaderOf(nodes) == nullptr) {
    findings.push_back({Severity::kProblem, "map", "no reachable node leads the cluster map",
                        all_answer
                            ? "all nodes run; fix the problems above, or read the nodes' logs"
                            : "a majority must run; on each stopped node",
                        all_answer ? kReadLog : "systemctl start metaring-node"});
  }
  for (Finding& warning : damage_warnings) findings.push_back(std::move(warning));
  for (Finding& warning : SettingFindings(nodes)) findings.push_back(std::move(warning));
  for (Finding& warning : WarningsOf(nodes)) findings.push_back(std::move(warning));
  return findings;
}

}  // namespace metaring::findings
