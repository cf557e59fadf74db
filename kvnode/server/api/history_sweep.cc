// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/api/history_sweep.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <deque>
#include <optional>
#include <utility>
#include <vector>

#include "kvnode/fiber/fiber.h"

namespace metaring::server {
namespace {

bool RaisesLimit(const placement::HistoryChange& change, const HistoryPolicy& policy) {
  const int64_t age_ms = change.keep_for_ms.value_or(policy.keep_for_ms);
  return change.keep_versions.value_or(0) > policy.keep_versions ||
         (policy.keep_for_ms != 0 && (age_ms == 0 || age_ms > policy.keep_for_ms));
}

// During a restore, trimming a deletion would let an older value of the key come back.
bool MayTrim(const placement::KeyspaceOptions& options) {
  return !options.IsEventual() && options.filled_from == 0;
}

std::deque<SlotId> SlotsOf(Member& member, const placement::KeyspaceInfo& info) {
  const uint32_t ring_size = member.map().Get()->ring().ring_size();
  if (info.options.placement == placement::Placement::kWhole) {
    return {placement::SlotOf(info, {}, ring_size)};
  }
  std::deque<SlotId> slots;
  for (uint32_t slot = 0; slot < ring_size; ++slot) slots.emplace_back(static_cast<uint16_t>(slot));
  return slots;
}

// Logs a Trim with the keyspace's settings in the first few of `slots`. One answer for each.
std::vector<Result<state::Applied>> TrimFirst(Member& member, const ReplicatedKv& kv,
                                              const std::deque<SlotId>& slots) {
  constexpr size_t kTrimsAtOnce = 64;
  const placement::KeyspaceInfo& info = kv.info();
  const state::Trim trim{{member.steps().WallNanos() / 1'000'000, info.options.history}};
  std::vector<cluster::SlotStep> steps(std::min(slots.size(), kTrimsAtOnce));
  for (size_t i = 0; i < steps.size(); ++i) {
    steps[i].group = kv.GroupOf(slots[i]);
    steps[i].keyspace = info.id;
    steps[i].command = state::EncodeCommand({slots[i], info.id}, 0, trim);
  }
  return member.steps().DoAll(std::move(steps));
}

}  // namespace

Status FinishSweepsBefore(const placement::HistoryChange& change, Member& member,
                          const std::string& name, MapKeeper::TimePoint deadline) {
  const auto kv = member.keyspaces().Find(name, std::nullopt);
  if (!kv) return {};  // the edit of the map reports that
  const placement::KeyspaceInfo& info = (*kv)->info();
  const HistoryPolicy& policy = info.options.history;
  if (!MayTrim(info.options) || policy.epoch <= 1 || !RaisesLimit(change, policy)) return {};
  std::deque<SlotId> pending = SlotsOf(member, info);
  while (!pending.empty()) {
    if (std::chrono::steady_clock::now() > deadline) {
      return Fail(ErrorCode::kBusy,
                  "the nodes are still deleting history for the last change; try again later");
    }
    for (const Result<state::Applied>& answer : TrimFirst(member, **kv, pending)) {
      // Without Error::ask, which names the slot's leader and not that of the cluster map.
      if (!answer) return Fail(answer.error().code, answer.error().message);
      if (answer->version != 0) pending.push_back(pending.front());
      pending.pop_front();
    }
  }
  return {};
}

bool OnlyLowersLimits(const placement::HistoryChange& change, Member& member,
                      const std::string& name) {
  const auto kv = member.keyspaces().Find(name, std::nullopt);
  if (!kv) return false;
  const HistoryPolicy& policy = (*kv)->info().options.history;
  const bool changes =
      change.keep_versions.value_or(policy.keep_versions) != policy.keep_versions ||
      change.keep_for_ms.value_or(policy.keep_for_ms) != policy.keep_for_ms;
  return changes && !RaisesLimit(change, policy);
}

Status ApplySettingsToSlots(Member& member, const std::string& name,
                            MapKeeper::TimePoint deadline) {
  constexpr std::chrono::seconds kElectionWait{5};
  constexpr std::chrono::milliseconds kRetryAfter{100};
  const MemberReport report = member.LastReport();
  const auto has_map = [&](const MemberReport::Peer& peer) {
    return peer.map_epoch >= report.map_epoch;
  };
  const auto behind = std::ranges::find_if_not(report.peers, has_map);
  if (behind == report.peers.end()) return {};
  const auto kv = member.keyspaces().Find(name, std::nullopt);
  if (!kv || !(*kv)->info().options.history.IsOn()) return {};
  // Without a log, no replica can be told. What one of them trims, all others drop too.
  if ((*kv)->info().options.IsEventual()) {
    return Fail(ErrorCode::kUnknownOutcome,
                fmt::format("the settings are saved, but node {} does not have them and can still "
                            "delete versions under the old ones; repeat the command when all nodes "
                            "are reachable",
                            behind->node.value()));
  }
  if (!MayTrim((*kv)->info().options)) return {};
  const auto retries_end = std::chrono::steady_clock::now() + kElectionWait;
  std::deque<SlotId> pending = SlotsOf(member, (*kv)->info());
  while (!pending.empty()) {
    std::optional<Error> failure;
    for (const Result<state::Applied>& answer : TrimFirst(member, **kv, pending)) {
      if (!answer) failure = answer.error();
      if (!answer) pending.push_back(pending.front());
      pending.pop_front();
    }
    const auto now = std::chrono::steady_clock::now();
    if ((failure && now > retries_end) || (!pending.empty() && now > deadline)) {
      return Fail(ErrorCode::kUnknownOutcome,
                  "the settings are saved, but some slots still follow the old ones (" +
                      (failure ? failure->message : "the deadline passed") +
                      "); repeat the command when all nodes are reachable");
    }
    if (failure) fiber::SleepFor(kRetryAfter);
  }
  return {};
}

}  // namespace metaring::server
