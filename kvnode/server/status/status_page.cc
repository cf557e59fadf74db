// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/status/status_page.h"

#include <fmt/format.h>

#include <nlohmann/json.hpp>
#include <string_view>
#include <utility>

#include "kvnode/base/clock.h"
#include "kvnode/findings/cluster_findings.h"
#include "kvnode/findings/eventual_findings.h"
#include "kvnode/server/status/keyspace_list.h"
#include "kvnode/server/status/page_files.h"

namespace metaring::server {
namespace {

using findings::Finding;
using findings::Severity;
using nlohmann::json;

constexpr char kPagePolicy[] =
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

Finding Waiting(const NodeFacts& facts) {
  if (facts.cluster_id()) {
    return {Severity::kProblem, "answer", "the node is still starting",
            "wait, or follow its progress in the log", "journalctl -u metaring-node -n 50"};
  }
  return {Severity::kProblem, "cluster", "the node is not in a cluster yet",
          "add it to a cluster with kvctl cluster add, or create a new one", "kvctl cluster init"};
}

// Under the names that the metrics have, without their beginning.
constexpr std::string_view kStoreNumbers[] = {"used_bytes", "quota_bytes", "reserve_bytes",
                                              "free_bytes", "keys",        "full"};
constexpr std::string_view kDiskNumbers[] = {"size_bytes", "free_bytes"};

template <size_t kCount>
json Group(const Numbers& numbers, const std::string& prefix,
           const std::string_view (&names)[kCount]) {
  json group = json::object();
  for (const std::string_view name : names) {
    group[std::string(name)] = NumberOf(numbers, prefix + std::string(name));
  }
  return group;
}

json QueuesJson(const Numbers& numbers) {
  json queues = json::object();
  for (const char* name : {"writes", "reads", "nodes", "admins"}) {
    const auto of = [&](const char* metric) {
      return NumberOf(numbers, fmt::format("{}{{queue=\"{}\"}}", metric, name));
    };
    queues[name] = {{"length", of("metaring_queue_length")}, {"limit", of("metaring_queue_limit")}};
  }
  return queues;
}

json RequestsJson(const Counters& counters) {
  json requests = json::object();
  for (const Counters::KindTotal& total : counters.Totals()) {
    requests[std::string(total.kind)] = {{"answered", total.micros.count()},
                                         {"failed", total.failed},
                                         {"microseconds", total.micros.sum},
                                         {"at_most_microseconds", total.micros.scale->bounds},
                                         {"counts", total.micros.counts}};
  }
  return requests;
}

json CertificatesJson(const std::optional<rpc::TlsExpiry>& expiry) {
  if (!expiry) return json::object();
  json certificates = {{"node", expiry->certificate_at}, {"ca", expiry->ca_at}};
  if (expiry->crl_at) certificates["crl"] = *expiry->crl_at;
  return certificates;
}

json ReplicasJson(const MemberReport& report) {
  const cluster::ReplicaCounts& counts = report.replicas;
  return {{"replicas", counts.replicas},     {"leaders", counts.leaders},
          {"leaderless", counts.leaderless}, {"under_replicated", counts.under_replicated},
          {"lag_max", counts.lag_max},       {"damaged", counts.damaged},
          {"leads_map", report.leads_map}};
}

ClusterSight SightOf(const Member& member, const MemberReport& report, const NodeFacts& facts) {
  const SystemClock clock;  // monotonic time is that of every clock of the process
  return ClusterSight({member.map().Get(), facts.node, report, clock.MonotonicNanos(),
                       [&](GroupId group) { return member.loop().reads().Leader(group); }});
}

// What all nodes have, and those in no cluster too.
json OwnJson(const Operators::Parts& parts, const client::HealthReport& health,
             const Numbers& numbers) {
  return {{"time_ms", parts.facts.clock_ms()},
          {"self",
           {{"id", parts.facts.node.value()},
            {"name", parts.facts.name},
            {"software", parts.facts.software},
            {"health", findings::HealthName(health.health)},
            {"uptime_seconds", health.uptime.count()}}},
          {"requests", RequestsJson(parts.counters)},
          {"queues", QueuesJson(numbers)},
          {"certificates", CertificatesJson(parts.clients.tls_expiry())},
          {"disk", Group(numbers, "metaring_disk_", kDiskNumbers)}};
}

// `known_epoch`: the ring of that epoch is known to who asks.
json StatusJson(const Operators::Parts& parts, const Numbers& numbers,
                std::string_view known_epoch) {
  const client::HealthReport health = HealthOf(parts.facts);
  json status = OwnJson(parts, health, numbers);
  const auto judge = [&](const std::string& sentence, const std::vector<Finding>& findings) {
    status["sentence"] = sentence;
    status["well"] = CountWith(findings, Severity::kProblem) == 0;
    status["findings"] = findings::FindingsJson(findings);
  };
  Member* const member = parts.membership.Get();
  if (member == nullptr) {
    const Finding finding = Waiting(parts.facts);
    judge(fmt::format("Not serving: {}.", finding.text), {finding});
    return status;
  }
  const MemberReport report = member->LastReport();
  const ClusterSight sight = SightOf(*member, report, parts.facts);
  const auto findings = FindingsOf(sight, report, health, numbers);
  judge(SentenceOf(sight, report, findings), findings);
  status["cluster_id"] = member->identity().cluster_id;
  status["epoch"] = sight.epoch();
  status["self"].update(ReplicasJson(report));
  status["nodes"] = sight.NodesJson();
  status["slots"] = sight.SlotsJson();
  status["movement"] = sight.MovementJson();
  if (report.eventual) status["eventual"] = findings::EventualJson(*report.eventual);
  status["keyspace_count"] = sight.keyspaces().size();
  const VolumeCache::Listing volumes = parts.volumes.Get(*member, VolumeCache::Which::kAll);
  status["keyspaces"] = KeyspacesJson(member->keyspaces().List(), volumes);
  status["volumes"] = VolumesJson(volumes);
  status["volumes_omitted"] = volumes.omitted;
  if (known_epoch != std::to_string(sight.epoch())) status["ring"] = sight.RingJson();
  status["store"] = Group(numbers, "metaring_store_", kStoreNumbers);
  return status;
}

}  // namespace

void AddStatusPage(http::Listener& pages, const Operators::Parts& parts,
                   std::function<Numbers()> numbers) {
  for (const PageFile& file : PageFiles()) {
    pages.Add(file.path, [&file](const http::Request&) {
      return http::Response{
          200, file.content, file.type, {{"Content-Security-Policy", kPagePolicy}}};
    });
  }
  pages.Add("/status.json", [parts, numbers = std::move(numbers)](const http::Request& request) {
    constexpr std::string_view kEpoch = "epoch=";
    const std::string_view query = request.query;
    const std::string_view known = query.starts_with(kEpoch) ? query.substr(kEpoch.size()) : "";
    // Names come from outside, and need not be UTF-8.
    return http::Response{
        200,
        StatusJson(parts, numbers(), known).dump(-1, ' ', false, json::error_handler_t::replace) +
            "\n",
        "application/json"};
  });
}

}  // namespace metaring::server
