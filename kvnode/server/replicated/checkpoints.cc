// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/replicated/checkpoints.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "kvnode/base/logging.h"
#include "kvnode/base/random.h"
#include "kvnode/placement/cluster_version.h"
#include "kvnode/state/machine.h"

namespace metaring::server {
namespace {

using cluster::SlotStep;
using state::Applied;
using state::CheckpointId;

SlotStep AboutCheckpoint(KeyspaceId keyspace, CheckpointId id,
                         std::optional<std::chrono::milliseconds> hold) {
  SlotStep step;
  step.keyspace = keyspace;
  step.checkpoint = cluster::CheckpointStep{id, hold};
  return step;
}

// What may come out better the next time.
bool IsPassing(ErrorCode code) {
  return code == ErrorCode::kBusy || code == ErrorCode::kUnavailable ||
         code == ErrorCode::kNotFound || code == ErrorCode::kTrimmed;
}

}  // namespace

SlotStep QuestionOf(const TransactionGround& ground, SlotId slot, cluster::CheckpointStep::Ask ask,
                    CheckpointId id) {
  SlotStep step = AboutCheckpoint(ground.keyspace, id, std::nullopt);
  step.group = ground.GroupOf(slot);
  step.checkpoint->ask = ask;
  return step;
}

// --- uses ----------------------------------------------------------------------------------------

void CheckpointUses::Note(CheckpointId id) {
  recent_until_ns_ = clock_.MonotonicNanos() + kRecentNanos;
  const MutexLock lock(mutex_);
  used_at_ns_[id] = clock_.MonotonicNanos();
  if (used_at_ns_.size() <= kKnownMax) return;
  used_at_ns_.erase(
      std::min_element(used_at_ns_.begin(), used_at_ns_.end(),
                       [](const auto& a, const auto& b) { return a.second < b.second; }));
}

std::chrono::nanoseconds CheckpointUses::IdleTime(CheckpointId id) {
  recent_until_ns_ = clock_.MonotonicNanos() + kRecentNanos;
  {
    const MutexLock lock(mutex_);
    const auto known = used_at_ns_.find(id);
    if (known != used_at_ns_.end()) {
      return std::chrono::nanoseconds(clock_.MonotonicNanos() - known->second);
    }
  }
  Note(id);
  return std::chrono::nanoseconds(0);
}

// --- one of a keyspace ---------------------------------------------------------------------------

Result<CheckpointId> Checkpoints::Begin(const TransactionGround& ground,
                                        const std::vector<SlotId>& slots, std::chrono::seconds idle,
                                        state::CheckpointOwner owner) {
  const auto map = parts_.map.Get();
  if (map == nullptr || map->map().version < placement::kClusterVersion3) owner = {};
  for (int attempt = 0;; ++attempt) {
    parts_.steps.gate().AwaitTurn(ground.keyspace);
    const CheckpointId id(NextRandom() | 1);
    const Result<Cut> begun = Attempt(
        ground, slots, {id, static_cast<uint32_t>(idle.count()), owner}, attempt, Ask::kStill);
    if (begun) return id;
    if (!IsPassing(begun.error().code) || attempt + 1 == kAttemptsMax || fiber::Cancelled()) {
      return Fail(begun.error());
    }
  }
}

Result<Checkpoints::Cut> Checkpoints::BeginSnapshot(const TransactionGround& ground,
                                                    const std::vector<SlotId>& slots,
                                                    bool has_leases, int64_t until_ns) {
  constexpr uint32_t kUnpinnedSecondsMax = 20;
  for (int attempt = 0;; ++attempt) {
    parts_.steps.gate().AwaitTurn(ground.keyspace);
    CheckpointId id;
    while (!state::IsSnapshot(id)) id = state::SnapshotIdFrom(NextRandom());
    if (has_leases) RETURN_IF_ERROR(RecallWriteLeases(ground, slots, id, until_ns));
    const Result<Cut> begun = Attempt(ground, slots, {id, kUnpinnedSecondsMax}, attempt,
                                      has_leases ? Ask::kFlushed : Ask::kStill);
    if (begun) return *begun;
    if (!IsPassing(begun.error().code)) return Fail(begun.error());
    if (attempt + 1 == kAttemptsMax || parts_.clock.MonotonicNanos() >= until_ns) {
      const bool is_down = begun.error().code == ErrorCode::kUnavailable;
      return Fail(is_down ? ErrorCode::kUnavailable : ErrorCode::kBusy, begun.error().message);
    }
  }
}

// Rounds over all slots renew their pause. Otherwise the other slots would grant write leases again
// during a long flush, and busy mounts could delay the snapshot for ever.
Status Checkpoints::RecallWriteLeases(const TransactionGround& ground,
                                      const std::vector<SlotId>& slots, CheckpointId id,
                                      int64_t until_ns) const {
  constexpr std::chrono::milliseconds kRoundPause{20};
  constexpr std::chrono::nanoseconds kRenewEvery = cluster::kHoldMax / 4;
  int64_t renew_at_ns = 0;
  for (std::vector<SlotId> asked = slots;;) {
    if (const int64_t now_ns = parts_.clock.MonotonicNanos(); now_ns >= renew_at_ns) {
      renew_at_ns = now_ns + kRenewEvery.count();
      asked = slots;
    }
    const auto answers =
        InAll(asked, [&](SlotId slot) { return QuestionOf(ground, slot, Ask::kRecall, id); });
    std::vector<SlotId> busy;
    for (size_t i = 0; i < asked.size(); ++i) {
      if (answers[i]) continue;
      if (answers[i].error().code != ErrorCode::kBusy) return Fail(answers[i].error());
      busy.push_back(asked[i]);
    }
    if (busy.empty() && asked.size() == slots.size()) return {};
    if (parts_.clock.MonotonicNanos() >= until_ns || fiber::Cancelled()) {
      return Fail(ErrorCode::kBusy,
                  "a mount has not flushed its changes yet; `kvctl volume show` lists the mounts");
    }
    if (!busy.empty()) fiber::SleepFor(kRoundPause);
    asked = busy.empty() ? slots : busy;
  }
}

uint64_t Checkpoints::NextRandom() {
  return Random(parts_.seed + ++ids_).Next();
}

// Writes in progress get half of the hold. A cross-slot transaction takes about twice as long as
// the cut, and longer if it has to wait for another.
std::chrono::milliseconds Checkpoints::HoldFor(int attempt) const {
  const auto needed =
      std::chrono::ceil<std::chrono::milliseconds>(std::chrono::nanoseconds(8 * cut_ns_));
  return std::min(std::max(kHoldMin, needed) * (1 << attempt), cluster::kHoldMax);
}

Result<Checkpoints::Cut> Checkpoints::Attempt(const TransactionGround& ground,
                                              const std::vector<SlotId>& slots,
                                              const state::BeginCheckpoint& begin, int attempt,
                                              Ask check) {
  // The log of a single slot orders the checkpoint among all its writes.
  if (slots.size() > 1 || check != Ask::kStill) {
    TellAll(ground.keyspace, begin.id, HoldFor(attempt));
  }
  const int64_t began_ns = parts_.clock.MonotonicNanos();
  Result<Cut> begun = TryBegin(ground, slots, begin, check);
  // A slot without a leader is no reason to pause writes for longer.
  if (begun || begun.error().code == ErrorCode::kBusy) {
    cut_ns_ = parts_.clock.MonotonicNanos() - began_ns;
  }
  TellAll(ground.keyspace, begin.id, std::chrono::milliseconds(0));
  if (!begun) End(ground, slots, begin.id);
  return begun;
}

Result<Checkpoints::Cut> Checkpoints::TryBegin(const TransactionGround& ground,
                                               const std::vector<SlotId>& slots,
                                               const state::BeginCheckpoint& begin,
                                               Ask check) const {
  Cut cut{begin.id};
  for (const auto& begun : InAll(slots, [&](SlotId slot) {
         return CommandOf(ground, slot, parts_.steps.WallNanos(), begin);
       })) {
    if (!begun) return Fail(begun.error());
    cut.mark_sum += begun->version;
  }
  if (slots.size() == 1 && check == Ask::kStill) return cut;
  for (const auto& still :
       InAll(slots, [&](SlotId slot) { return QuestionOf(ground, slot, check, begin.id); })) {
    if (!still) return Fail(still.error());
    if (still->succeeded) continue;
    return Fail(ErrorCode::kBusy,
                "cannot create a checkpoint: writes in progress did not finish in time; try again");
  }
  return cut;
}

Status Checkpoints::Renew(const TransactionGround& ground, SlotId slot, CheckpointId id) const {
  RETURN_IF_ERROR(parts_.steps.DoOne(QuestionOf(ground, slot, Ask::kStill, id)));
  TellAll(ground.keyspace, id, std::chrono::milliseconds(0));
  return {};
}

void Checkpoints::End(const TransactionGround& ground, std::vector<SlotId> slots,
                      CheckpointId id) const {
  const state::EndCheckpoint end{id};
  for (int round = 0; round < kEndRoundsMax && !slots.empty(); ++round) {
    const auto ended = InAll(
        slots, [&](SlotId slot) { return CommandOf(ground, slot, parts_.steps.WallNanos(), end); });
    std::vector<SlotId> left;
    for (size_t i = 0; i < slots.size(); ++i) {
      if (ended[i] && !ended[i]->succeeded) left.push_back(slots[i]);
    }
    slots.swap(left);
  }
}

Result<std::vector<CheckpointSummary>> Checkpoints::List(KeyspaceId keyspace,
                                                         const std::vector<SlotId>& slots) const {
  ASSIGN_OR_RETURN(const auto view, parts_.store.NewView());
  std::map<CheckpointId, state::Checkpoint> by_id;
  for (const SlotId slot : slots) {
    ASSIGN_OR_RETURN(const auto all,
                     state::ReadCheckpoints(*view, {slot, keyspace}, state::Pinned::kWithout));
    for (const state::Checkpoint& each : all) by_id.emplace(each.id, each);
  }
  std::vector<CheckpointSummary> list;
  list.reserve(by_id.size());
  for (const auto& [id, checkpoint] : by_id) list.push_back({checkpoint, parts_.uses.IdleTime(id)});
  return list;
}

std::vector<CheckpointId> Checkpoints::FindLeft(const store::View& view,
                                                const placement::KeyspaceInfo& keyspace,
                                                SlotId slot, uint64_t ring_size) const {
  const state::Scope scope{slot, keyspace.id};
  std::vector<CheckpointId> left;
  const auto all = state::ReadCheckpoints(view, scope, state::Pinned::kWithout);
  if (!all) {
    LogWarn("checkpoints", "cannot read the checkpoints of slot {}: {}", scope.slot.value(),
            all.error().message);
    return left;
  }
  for (const state::Checkpoint& each : *all) {
    const std::string& client = each.owner.client;
    const bool is_granted =
        client.empty() || !parts_.has_grant || parts_.has_grant(client, keyspace.name);
    const std::chrono::seconds idle_max =
        is_granted ? std::chrono::seconds(each.idle_seconds) : kIdleWithoutGrant;
    // A few changes must not cancel a backup of a full cluster. In all slots together, the
    // checkpoint may keep a quarter of the reserve.
    const store::Usage usage = parts_.store.usage();
    const uint64_t kept_bytes_max = usage.bytes_reserve / 4 / ring_size;
    if (each.ending || parts_.uses.IdleTime(each.id) > idle_max ||
        (usage.Full() && state::KeepsMoreThan(view, scope, each, kept_bytes_max).value_or(true))) {
      left.push_back(each.id);
    }
  }
  return left;
}

// --- steps ---------------------------------------------------------------------------------------

std::vector<Result<Applied>> Checkpoints::InAll(const std::vector<SlotId>& slots,
                                                const StepOf& step_of) const {
  std::vector<Result<Applied>> answers;
  answers.reserve(slots.size());
  for (size_t begin = 0; begin < slots.size(); begin += kSlotsAtATime) {
    std::vector<SlotStep> steps;
    const size_t end = std::min(slots.size(), begin + kSlotsAtATime);
    for (size_t i = begin; i < end; ++i) steps.push_back(step_of(slots[i]));
    for (auto& answer : parts_.steps.DoAll(std::move(steps))) answers.push_back(std::move(answer));
  }
  return answers;
}

void Checkpoints::TellAll(KeyspaceId keyspace, CheckpointId id,
                          std::chrono::milliseconds hold) const {
  const auto view = parts_.map.Get();
  if (view == nullptr) return;
  const auto step = std::make_shared<const SlotStep>(AboutCheckpoint(keyspace, id, hold));
  std::vector<NodeId> nodes;  // whose answers are awaited
  for (const placement::ClusterNode& node : view->map().nodes) {
    if (node.state == placement::NodeState::kRemoved) continue;
    if (hold.count() == 0 || parts_.steps.IsSuspect(node.id)) {
      parts_.steps.Tell(node.id, step, [](const auto& /*answer*/) {});
    } else {
      nodes.push_back(node.id);
    }
  }
  fiber::Baton told;
  std::atomic<size_t> left{nodes.size()};
  for (const NodeId node : nodes) {
    parts_.steps.Tell(node, step, [&](const Result<Applied>& /*answer*/) {
      if (--left == 0) told.Post();
    });
  }
  if (!nodes.empty()) told.Wait();
}

}  // namespace metaring::server
