// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/status/operators.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "kvnode/base/logging.h"
#include "kvnode/metrics/process.h"
#include "kvnode/server/api/watch_service.h"
#include "kvnode/server/config/tls_options.h"
#include "kvnode/server/status/keyspace_list.h"
#include "kvnode/server/status/node_metrics.h"
#include "kvnode/server/status/status_page.h"

namespace metaring::server {
namespace {

constexpr int kServiceUnavailable = 503;
// In which the engine's loop must turn. One that is stuck is so for longer.
constexpr std::chrono::seconds kLoopTurnsWithin{2};

http::Response Verdict(const std::vector<std::string>& reasons) {
  if (reasons.empty()) return {200, "ok\n"};
  return {kServiceUnavailable, fmt::format("{}\n", fmt::join(reasons, "\n"))};
}

}  // namespace

Operators::Operators(const Parts& parts)
    : parts_(parts), pages_([&] {
        http::Options options;
        const Address address = ParseAddress(parts.config.listen_http);
        options.address = address.host;
        options.port = address.port;
        if (!parts.config.insecure_plain_text) options.tls = TlsOptionsOf(parts.config);
        options.may_read = [this](const rpc::Identity& peer) { return MayRead(peer); };
        return options;
      }()) {
  Apply(parts.config);
  AddPages();
}

void Operators::AddPages() {
  pages_.Add("/metrics", [this](const http::Request&) {
    metrics::Families families = Gather();
    if (Member* const member = parts_.membership.Get()) {
      AddVolumes(families, parts_.volumes.Get(*member, VolumeCache::Which::kLedHere));
    }
    return http::Response{200, families.Text(), metrics::Families::kTextType};
  });
  pages_.Add("/healthz", [this](const http::Request&) {
    if (IsAlive()) return Verdict({});
    return Verdict({"the replication thread is not responding; restart the node"});
  });
  pages_.Add("/readyz", [this](const http::Request&) { return Verdict(WhyNotReady()); });
  AddStatusPage(pages_, parts_, [this] { return Gather().Scalars(); });
}

void Operators::Start() {
  if (parts_.config.listen_http.empty()) return;
  if (const Status started = pages_.Start(); !started) {
    LogWarn("server",
            "cannot start the HTTP listener (listen.http), so /metrics and the status page are "
            "unavailable: {}",
            started.error().message);
  }
}

void Operators::Apply(const Config& config) {
  std::set<std::string, std::less<>> clients;
  for (std::string& name : SplitNames(config.http_clients)) clients.insert(std::move(name));
  const MutexLock lock(mutex_);
  clients_.swap(clients);
}

bool Operators::MayRead(const rpc::Identity& peer) const {
  if (peer.role == rpc::Role::kAdmin || peer.role == rpc::Role::kNode) return true;
  const MutexLock lock(mutex_);
  return peer.role == rpc::Role::kClient && clients_.contains(peer.name);
}

bool Operators::IsAlive() const {
  Member* const member = parts_.membership.Get();
  return member == nullptr || member->LoopTurns(kLoopTurnsWithin);
}

std::vector<std::string> Operators::WhyNotReady() const {
  if (parts_.facts.draining) return {"the node is shutting down"};
  const Member* const member = parts_.membership.Get();
  if (member == nullptr) {
    return {"the node is still starting, or is not in a cluster yet (kvctl cluster init)"};
  }
  if (const Status own = parts_.membership.CheckUnclaimed(); !own) return {own.error().message};
  const cluster::ReplicaCounts counts = member->LastReport().replicas;
  if (2 * counts.leaderless <= counts.replicas) return {};
  return {fmt::format("{} of {} local replicas have no leader: too few other nodes are reachable",
                      counts.leaderless, counts.replicas)};
}

metrics::Families Operators::Gather() const {
  metrics::Families families;
  AddNode(families, parts_.facts, WhyNotReady().empty());
  parts_.counters.AddTo(families);
  parts_.watches.AddMetrics(families);
  AddListeners(families, parts_.clients.stats(), parts_.nodes.stats(), pages_.stats());
  AddQueues(families, {{"writes", parts_.fibers.live(), parts_.limits.writes_max},
                       {"reads", parts_.reads.queued(), parts_.reads.queued_max()},
                       {"nodes", parts_.node_fibers.live(), parts_.limits.writes_max},
                       {"admins", parts_.admins.queued(), parts_.admins.queued_max()}});
  if (const auto expiry = parts_.clients.tls_expiry()) AddCertificates(families, *expiry);
  if (const Member* const member = parts_.membership.Get()) AddMember(families, *member);
  AddDisk(families, parts_.config.data_directory);
  AddProcess(families);
  return families;
}

}  // namespace metaring::server
