// SPDX-License-Identifier: Apache-2.0
#include "kvnode/findings/eventual_findings.h"

#include <fmt/format.h>

#include <chrono>
#include <nlohmann/json.hpp>
#include <string>

#include "kvnode/base/bytes.h"
#include "kvnode/findings/cluster_findings.h"

namespace metaring::findings {
namespace {

Finding DamagedRecords(const std::string& node, const client::EventualStatus& status) {
  const std::string keyspace = Escaped(status.damaged_keyspace);
  return {Severity::kProblem, "eventual",
          fmt::format("{}: {} eventual records are damaged, such as key \"{}\" of keyspace {}",
                      node, status.damaged, Escaped(status.damaged_key), keyspace),
          "repair the keyspace; if no replica has an intact copy, delete the key and put it again",
          "kvctl repair " + keyspace};
}

Finding FutureStamps(const std::string& node, const std::string& keyspace,
                     std::chrono::milliseconds ahead) {
  return {
      Severity::kWarning, "eventual",
      fmt::format("{}: keyspace {} has stamps up to {} minutes in the future, from a wrong clock",
                  node, keyspace, std::chrono::ceil<std::chrono::minutes>(ahead).count()),
      "synchronize the clocks; until that time the keys' tombstones stay, their writes are not "
      "retried, and lww writes need every copy",
      "timedatectl status"};
}

}  // namespace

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
  std::vector<Finding> found;
  if (status.damaged > 0) found.push_back(DamagedRecords(name, status));
  if (status.future_stamp) {
    found.push_back(FutureStamps(name, Escaped(status.future_keyspace),
                                 *status.future_stamp - facts.status->clock));
  }
  if (age < kDisagreementMax) return found;
  found.push_back(
      {Severity::kWarning, "eventual",
       fmt::format("{}: some eventual replicas have not agreed for {} minutes; it holds {} hints",
                   name, std::chrono::duration_cast<std::chrono::minutes>(age).count(),
                   status.hints),
       "start or remove the nodes that are down; a repair names the nodes that do not answer",
       "kvctl repair KEYSPACE"});
  return found;
}

nlohmann::json EventualJson(const client::EventualStatus& status) {
  nlohmann::json to = {{"hints", status.hints},
                       {"hint_bytes", status.hint_bytes},
                       {"agreed_at_ms", nullptr},
                       {"incoming", status.incoming},
                       {"outgoing", status.outgoing}};
  if (status.agreed_at) to["agreed_at_ms"] = status.agreed_at->count();
  if (status.damaged > 0) to["damaged"] = status.damaged;
  if (status.future_stamp) to["future_stamp_ms"] = status.future_stamp->count();
  if (!status.failure.empty()) to["failure"] = status.failure;
  return to;
}

}  // namespace metaring::findings
