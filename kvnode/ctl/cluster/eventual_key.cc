// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/cluster/eventual_key.h"

#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "kvnode/client/remote/remote_admin.h"
#include "kvnode/ctl/exit_status.h"
#include "kvnode/ctl/store_access.h"

namespace metaring::ctl {
namespace {

using client::KeyCopy;
using KeyCopies = std::vector<KeyCopy>;

int64_t CountAnswers(const KeyCopies& copies) {
  return std::ranges::count(copies, true, &KeyCopy::answered);
}

// Of the replicas that answered.
bool CopiesAgree(const KeyCopies& copies) {
  std::set<std::pair<uint64_t, bool>> states;
  for (const KeyCopy& copy : copies) {
    if (copy.answered) states.emplace(copy.digest, copy.damaged);
  }
  return states.size() == 1;
}

// The replicas that still have to send the key to `node`.
int64_t CountHintsFor(const KeyCopies& copies, NodeId node) {
  return std::ranges::count_if(
      copies, [node](const KeyCopy& copy) { return std::ranges::count(copy.hints_for, node) > 0; });
}

std::string CopyState(const KeyCopy& copy) {
  if (!copy.answered) return "unreachable";
  if (copy.damaged) return "damaged";
  if (copy.version == 0) return "absent";
  if (copy.values == 0) return "deleted";
  return copy.values == 1 ? "value" : "siblings";
}

// The map may be older than the one that the replicas were found by.
client::ClusterNode NodeOrUnknown(const client::ClusterMap& map, NodeId id) {
  const client::ClusterNode* const node = placement::FindNode(map, id);
  return node == nullptr ? client::ClusterNode() : *node;
}

nlohmann::json CopiesJson(const client::ClusterMap& map, const client::SlotStatus& status) {
  nlohmann::json replicas = nlohmann::json::array();
  for (const KeyCopy& copy : status.copies) {
    nlohmann::json replica = {
        {"id", copy.node.value()},  {"name", NodeOrUnknown(map, copy.node).name},
        {"answers", copy.answered}, {"incoming", copy.incoming},
        {"state", CopyState(copy)}, {"hints", CountHintsFor(status.copies, copy.node)}};
    if (copy.version != 0) {
      replica["version"] = copy.version;
      replica["values"] = copy.values;
    }
    replicas.push_back(std::move(replica));
  }
  return {{"slot", status.slot.value()},
          {"mode", "eventual"},
          {"agree", CopiesAgree(status.copies)},
          {"replicas", std::move(replicas)}};
}

std::string CopiesTable(const client::ClusterMap& map, const client::SlotStatus& status) {
  constexpr auto kRow = "{:>5} {:<16} {:<10} {:<9} {:<12} {:>6} {:>17} {:>6}\n";
  const int64_t answers = CountAnswers(status.copies);
  const char* const verdict = CopiesAgree(status.copies) ? " and agree" : ", and they differ";
  std::string text =
      fmt::format("slot       {}\nreplicas   {} of {} answer{}\n", status.slot.value(), answers,
                  status.copies.size(), answers < 2 ? "" : verdict);
  text += fmt::format(kRow, "NODE", "NAME", "RACK", "ROLE", "STATE", "VALUES", "VERSION", "HINTS");
  for (const KeyCopy& copy : status.copies) {
    const client::ClusterNode node = NodeOrUnknown(map, copy.node);
    text += fmt::format(kRow, copy.node.value(), Shown(node.name),
                        node.rack.empty() ? "-" : Shown(node.rack),
                        copy.incoming ? "incoming" : "replica", CopyState(copy),
                        copy.version == 0 ? "-" : std::to_string(copy.values),
                        copy.version == 0 ? "-" : std::to_string(copy.version),
                        CountHintsFor(status.copies, copy.node));
  }
  return text;
}

}  // namespace

Result<int> ShowEventualKey(client::RemoteCluster& cluster, const client::KeyspaceInfo& keyspace,
                            ByteView key, bool as_json) {
  client::RemoteAdmin admin(cluster);
  ASSIGN_OR_RETURN(const client::ClusterMap map, admin.GetClusterMap(cluster.DefaultDeadline()));
  ASSIGN_OR_RETURN(const client::SlotStatus status,
                   admin.GetSlotStatus(keyspace.name, key, cluster.DefaultDeadline()));
  if (as_json) {
    RETURN_IF_ERROR(PrintJson(CopiesJson(map, status)));
  } else {
    Print(CopiesTable(map, status));
  }
  if (CountAnswers(status.copies) > 0) return kExitOk;
  return Fail(ErrorCode::kUnavailable,
              fmt::format("slot {} has no reachable replica", status.slot.value()));
}

}  // namespace metaring::ctl
