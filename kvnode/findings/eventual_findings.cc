// SPDX-License-Identifier: Apache-2.0
#include "kvnode/findings/eventual_findings.h"

#include <fmt/format.h>

#include <chrono>
#include <nlohmann/json.hpp>
#include <string>

#include "kvnode/base/bytes.h"
#include "kvnode/findings/cluster_findings.h"

namespace metaring::findings {

std::vector<Finding> EventualFindings(const NodeFacts& facts) {
  constexpr std::chrono::hours kDisagreementMax{1};
  if (!facts.status || !facts.status->eventual) return {};
  const client::EventualStatus& status = *facts.status->eventual;
  const std::string name = Escaped(facts.node.name);
  if (!status.failure.empty()) {
    return {{Severity::kProblem, "eventual",
             fmt::format("{} does not serve eventual keyspaces: {}", name,
                         Escaped(status.failure, 1024)),
             "read its log on " + HostOf(facts.node), "journalctl -u metaring-node -n 50"}};
  }
  const std::chrono::milliseconds age =
      status.agreed_at ? facts.status->clock - *status.agreed_at : facts.health.uptime;
  if (age < kDisagreementMax) return {};
  return {{Severity::kWarning, "eventual",
           fmt::format(
               "{}: some eventual replicas have not agreed for {} minutes; it holds {} hints", name,
               std::chrono::duration_cast<std::chrono::minutes>(age).count(), status.hints),
           "start or remove the nodes that are down; a repair names the nodes that do not answer",
           "kvctl repair KEYSPACE"}};
}

nlohmann::json EventualJson(const client::EventualStatus& status) {
  nlohmann::json to = {{"hints", status.hints},
                       {"hint_bytes", status.hint_bytes},
                       {"agreed_at_ms", nullptr},
                       {"incoming", status.incoming},
                       {"outgoing", status.outgoing}};
  if (status.agreed_at) to["agreed_at_ms"] = status.agreed_at->count();
  if (!status.failure.empty()) to["failure"] = status.failure;
  return to;
}

}  // namespace metaring::findings
