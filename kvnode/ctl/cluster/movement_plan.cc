// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/cluster/movement_plan.h"

#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "kvnode/base/bytes.h"
#include "kvnode/ctl/cluster/policy_text.h"
#include "kvnode/findings/cluster_findings.h"
#include "kvnode/placement/ring.h"

namespace metaring::ctl {

MovementPlan::MovementPlan(const placement::ClusterMap& before, const placement::ClusterMap& after)
    : move_bytes_per_second_(after.policy.move_bytes_per_second) {
  std::vector<uint32_t> factors;
  factors.reserve(after.classes.size());
  for (const placement::ReplicaClass& each : after.classes) factors.push_back(each.replicas);
  for (const auto& [keyspace, factor] : after.eventual.current.replicas) factors.push_back(factor);
  const placement::Ring from(before, placement::kEventualReplicasMax);
  const placement::Ring to(after, placement::kEventualReplicasMax);
  for (const uint32_t factor : factors) {
    for (uint32_t number = 0; number < after.ring_size; ++number) {
      const SlotId slot(static_cast<uint16_t>(number));
      const auto old_list = from.ReplicasOf(slot, factor);
      const auto new_list = to.ReplicasOf(slot, factor);
      for (const NodeId node : old_list) {
        ++changes_[node].before;
        if (std::ranges::count(new_list, node) == 0) ++changes_[node].loses;
      }
      for (const NodeId node : new_list) {
        if (std::ranges::count(old_list, node) == 0) ++changes_[node].gains;
      }
      replicas_ += new_list.size();
    }
  }
  std::erase_if(changes_,
                [](const auto& each) { return each.second.gains + each.second.loses == 0; });
  for (auto& [node, change] : changes_) {
    change.name = FindNode(after, node)->name;
    copies_ += change.gains;
    if (change.gains > 0 && std::ranges::count(after.full_nodes, node) > 0) {
      warnings_.push_back(fmt::format("{} is nearly full; its new replicas wait until it has room",
                                      Escaped(change.name)));
    }
  }
  for (const placement::KeyspaceInfo& keyspace : after.keyspaces) {
    const uint32_t replicas = to.EffectiveReplicas(keyspace.options.replicas);
    if (replicas >= from.EffectiveReplicas(keyspace.options.replicas)) continue;
    warnings_.push_back(fmt::format("keyspace \"{}\" will have only {} of its {} replicas",
                                    keyspace.name, replicas, keyspace.options.replicas));
  }
}

std::string MovementPlan::Table(uint64_t replica_bytes) const {
  constexpr size_t kRowsMax = 20;
  std::string text = fmt::format("{} of {} slot replicas will be copied", copies_, replicas_);
  if (copies_ > 0 && replica_bytes > 0) {
    text += fmt::format(", about {} in total", findings::ShownBytes(copies_ * replica_bytes));
  }
  if (copies_ > 0 && move_bytes_per_second_ > 0) {
    text += fmt::format("; each node sends at most {}/s", ByteRateText(move_bytes_per_second_));
  }
  text += ".\n";
  if (!changes_.empty()) {
    text += fmt::format("{:>5} {:<16} {:>8} {:>8} {:>8}\n", "NODE", "NAME", "REPLICAS", "GAINS",
                        "LOSES");
  }
  size_t rows = 0;
  for (const auto& [node, change] : changes_) {
    if (++rows > kRowsMax) break;
    text += fmt::format("{:>5} {:<16} {:>8} {:>8} {:>8}\n", node.value(), Escaped(change.name),
                        change.before, change.gains, change.loses);
  }
  if (changes_.size() > kRowsMax) {
    text += fmt::format("and {} more nodes; -o json lists all\n", changes_.size() - kRowsMax);
  }
  for (const std::string& warning : warnings_) text += fmt::format("warning: {}\n", warning);
  return text;
}

nlohmann::json MovementPlan::ToJson() const {
  nlohmann::json nodes = nlohmann::json::array();
  for (const auto& [node, change] : changes_) {
    nodes.push_back({{"id", node.value()},
                     {"name", Escaped(change.name)},
                     {"replicas", change.before},
                     {"gains", change.gains},
                     {"loses", change.loses}});
  }
  return {{"copies", copies_}, {"replicas", replicas_}, {"nodes", nodes}, {"warnings", warnings_}};
}

}  // namespace metaring::ctl
