// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/api/history_sweep.h"

#include <deque>
#include <utility>
#include <vector>

namespace metaring::server {
namespace {

bool RaisesLimit(const placement::HistoryChange& change, const HistoryPolicy& policy) {
  const int64_t age_ms = change.keep_for_ms.value_or(policy.keep_for_ms);
  return change.keep_versions.value_or(0) > policy.keep_versions ||
         (policy.keep_for_ms != 0 && (age_ms == 0 || age_ms > policy.keep_for_ms));
}

}  // namespace

Status FinishSweepsBefore(const placement::HistoryChange& change, Member& member,
                          const std::string& name, MapKeeper::TimePoint deadline) {
  constexpr size_t kSweepsAtOnce = 64;
  const auto kv = member.keyspaces().Find(name, std::nullopt);
  if (!kv) return {};  // the edit of the map reports that
  const placement::KeyspaceInfo& info = (*kv)->info();
  const HistoryPolicy& policy = info.options.history;
  if (info.options.IsEventual() || policy.epoch <= 1 || !RaisesLimit(change, policy)) return {};
  const uint32_t ring_size = member.map().Get()->ring().ring_size();
  std::deque<SlotId> pending;
  if (info.options.placement == placement::Placement::kWhole) {
    pending.push_back(placement::SlotOf(info, {}, ring_size));
  } else {
    for (uint32_t slot = 0; slot < ring_size; ++slot)
      pending.emplace_back(static_cast<uint16_t>(slot));
  }
  while (!pending.empty()) {
    if (std::chrono::steady_clock::now() > deadline) {
      return Fail(ErrorCode::kBusy,
                  "the nodes are still deleting history for the last change; try again later");
    }
    const state::Trim trim{{member.steps().WallNanos() / 1'000'000, policy}};
    std::vector<cluster::SlotStep> steps(std::min(pending.size(), kSweepsAtOnce));
    for (size_t i = 0; i < steps.size(); ++i) {
      steps[i].group = (*kv)->GroupOf(pending[i]);
      steps[i].keyspace = info.id;
      steps[i].command = state::EncodeCommand({pending[i], info.id}, 0, trim);
    }
    for (const Result<state::Applied>& answer : member.steps().DoAll(std::move(steps))) {
      // Without Error::ask, which names the slot's leader and not that of the cluster map.
      if (!answer) return Fail(answer.error().code, answer.error().message);
      if (answer->version != 0) pending.push_back(pending.front());
      pending.pop_front();
    }
  }
  return {};
}

}  // namespace metaring::server
