// SPDX-License-Identifier: Apache-2.0
#include "kvnode/eventual/synchronizer.h"

#include <algorithm>
#include <utility>

#include "kvnode/base/plant.h"

namespace metaring::eventual {
namespace {

constexpr size_t kTransfersMax = 32;
constexpr size_t kBytesInFlightMax = 8 << 20;
constexpr size_t kStepsPerTurn = 8;  // that read records; they delay the clients' requests
constexpr int64_t kPeriodicPerMilli = 2;
// With many peers a round can be long, and it starts kTransfersMax transfers this often.
constexpr int64_t kPeriodicBatchMillis = 500;
constexpr int64_t kBurstMillis = 100;
// Long enough for the retries that are needed while the nodes learn of a new map.
constexpr int64_t kStalledAfterMillis = 3 * kRetryMillis;

}  // namespace

void Synchronizer::OnLayout(bool replicas_changed) {
  const Layout& layout = *context_.layout;
  std::erase_if(running_, [&](const Running& each) {
    if (layout.Find(each.keyspace) == nullptr) return true;
    if (replicas_changed) {
      Keyspace& keyspace = keyspaces_.at(each.keyspace);
      Conclude(keyspace, each.kind, each.pair, false);
    }
    return replicas_changed;
  });
  to_drop_ = context_.replicas.StoredKeyspaces();
  for (const auto& [id, keyspace] : keyspaces_) to_drop_.push_back(id);
  std::erase_if(to_drop_, [&](KeyspaceId id) { return !layout.IsDropped(id); });
  std::erase_if(keyspaces_, [&](const auto& each) { return layout.Find(each.first) == nullptr; });

  for (const auto& [id, keyspace_layout] : layout.keyspaces()) {
    const auto [entry, is_new] = keyspaces_.try_emplace(id);
    if (!is_new && !replicas_changed) continue;
    Keyspace& keyspace = entry->second;
    keyspace.repair.failed += keyspace.passes[kRepair].queued.size();
    keyspace = {.repair = keyspace.repair};
    PlanMove(keyspace_layout, keyspace);
    progress_at_ms_ = context_.NowMillis();
  }
  has_queued_ = true;
}

void Synchronizer::PlanMove(const KeyspaceLayout& layout, Keyspace& keyspace) {
  const auto send = [&](SlotId slot, const std::vector<NodeId>& peers) {
    size_t count = 0;
    for (const NodeId peer : peers) {
      if (peer == context_.self || !context_.layout->IsIn(peer)) continue;
      keyspace.passes[kMove].queued.push_back({slot, peer});
      ++count;
    }
    return count;
  };
  const placement::UsedSlots used(layout.info, context_.layout->map().ring_size);
  for (uint32_t index = used.begin; index < used.end; ++index) {
    const SlotId slot(static_cast<uint16_t>(index));
    const SlotReplicas& sets = (*layout.slots)[index];
    if (sets.next.empty() || !sets.Contains(context_.self)) continue;
    keyspace.moving.push_back(slot);
    if (!sets.IsCurrent(context_.self)) continue;
    if (const size_t count = send(slot, sets.next); count > 0) keyspace.to_stream[slot] = count;
  }
  for (const SlotId slot : context_.replicas.StoredSlots(layout.info.id)) {
    const SlotReplicas* sets = context_.layout->Find(Scope{layout.info.id, slot});
    if (sets == nullptr || sets->Contains(context_.self)) continue;
    if (IsPlanted(Plant::kErasedUndelivered)) {
      keyspace.to_erase.push_back(slot);
      has_erasable_ = true;
    } else {
      keyspace.strays[slot] = send(slot, sets->all);  // with no receiver it stays
    }
  }
  GroupByPeer(keyspace.passes[kMove].queued);
}

// Transfers that run together then share packets. Each node begins with another peer.
void Synchronizer::GroupByPeer(std::deque<Pair>& pairs) const {
  if (!context_.HasManyPeers()) return;
  std::ranges::stable_sort(pairs, {}, [self = context_.self](const Pair& pair) {
    return std::pair(pair.peer < self, pair.peer);
  });
}

std::deque<Synchronizer::Pair> Synchronizer::AllPairs(KeyspaceId keyspace) const {
  std::deque<Pair> pairs;
  const std::vector<SlotReplicas>& slots = *context_.layout->Find(keyspace)->slots;
  for (size_t index = 0; index < slots.size(); ++index) {
    if (!slots[index].Contains(context_.self)) continue;
    for (const NodeId peer : slots[index].all) {
      if (peer != context_.self) pairs.push_back({SlotId(static_cast<uint16_t>(index)), peer});
    }
  }
  GroupByPeer(pairs);
  return pairs;
}

RepairProgress Synchronizer::StartRepair(KeyspaceId keyspace) {
  std::erase_if(running_, [keyspace](const Running& each) {
    return each.keyspace == keyspace && each.kind == kRepair;
  });
  Keyspace& state = keyspaces_.at(keyspace);
  state.passes[kRepair] = {.queued = AllPairs(keyspace)};
  state.repair = {.pass = state.repair.pass + 1, .total = state.passes[kRepair].queued.size()};
  has_queued_ = true;
  return state.repair;
}

void Synchronizer::Tick() {
  const int64_t now = context_.NowMillis();
  const int64_t elapsed = std::min(now - std::exchange(last_tick_ms_, now), kBurstMillis);
  const int64_t bytes_per_milli = context_.layout->map().policy.move_bytes_per_second / 1'000;
  byte_budget_ = bytes_per_milli == 0 ? INT64_MAX / 2
                                      : std::min(byte_budget_ + elapsed * bytes_per_milli,
                                                 kBurstMillis * bytes_per_milli);
  if (!context_.HasManyPeers()) {
    periodic_budget_ = elapsed * kPeriodicPerMilli;
  } else if (now >= next_batch_ms_) {
    next_batch_ms_ = now + kPeriodicBatchMillis;
    periodic_budget_ = kTransfersMax;
  }
  if (context_.options.anti_entropy) StartRound(now);
  if (now >= next_retry_ms_) {
    next_retry_ms_ = now + kRetryMillis;
    QueueRetries(now);
  }
  has_untried_work_ = HasUntriedWork();
  has_queued_ = true;
}

// One round is queued at a time, so that each runs to its end and many keyspaces do not fill the
// heap. The keyspace that has waited longest goes first.
void Synchronizer::StartRound(int64_t now) {
  const auto has_round = [](const auto& each) {
    return !each.second.passes[kPeriodic].queued.empty();
  };
  if (keyspaces_.empty() || std::ranges::any_of(keyspaces_, has_round)) return;
  auto& [id, keyspace] = *std::ranges::min_element(
      keyspaces_, {}, [](const auto& each) { return each.second.next_round_ms; });
  if (keyspace.next_round_ms > now) return;
  keyspace.passes[kPeriodic] = {.queued = AllPairs(id)};
  keyspace.next_round_ms = now + context_.options.anti_entropy_interval_ms;
}

void Synchronizer::QueueRetries(int64_t now) {
  // Pairs that fail every time must not keep the next round from starting.
  const bool is_round_due = std::ranges::any_of(
      keyspaces_, [now](const auto& each) { return each.second.next_round_ms <= now; });
  for (auto& [id, keyspace] : keyspaces_) {
    for (const Kind kind : {kMove, kPeriodic}) {
      if (kind == kPeriodic && is_round_due) continue;
      Pass& pass = keyspace.passes[kind];
      std::erase_if(pass.failed, [&](const Pair& pair) {
        if (!context_.IsReachable(pair.peer)) return false;
        pass.queued.push_back(pair);
        return true;
      });
    }
  }
}

bool Synchronizer::Work() {
  if (context_.journal.IsStalled()) return false;
  bool has_more = StepTransfers();
  if (has_queued_) StartTransfers();
  has_more = EraseSome() || has_more;
  return has_more;
}

// A source that is being refilled has yet to receive what the next replicas need from it. The same
// holds for a damaged record, which the next replicas would take for an absent one.
bool Synchronizer::WaitsForRefill(KeyspaceId id, Kind kind, SlotId slot) const {
  if (kind != kMove || !keyspaces_.at(id).to_stream.contains(slot)) return false;
  const Replica& replica = context_.replicas.Of({id, slot});
  return !context_.RequireCheck(replica) || !replica.filled || replica.damaged > 0;
}

void Synchronizer::StartTransfers() {
  for (const Kind kind : {kMove, kRepair, kPeriodic}) {
    for (auto& [id, keyspace] : keyspaces_) {
      Pass& pass = keyspace.passes[kind];
      for (; !pass.queued.empty(); pass.queued.pop_front()) {
        const Pair pair = pass.queued.front();
        if (WaitsForRefill(id, kind, pair.slot) || !context_.IsReachable(pair.peer)) {
          Conclude(keyspace, kind, pair, false);
          continue;
        }
        if (running_.size() >= kTransfersMax) return;
        if (kind == kPeriodic && --periodic_budget_ < 0) break;
        running_.push_back({id, kind, pair,
                            std::make_unique<Transfer>(context_, Scope{id, pair.slot}, pair.peer)});
        running_.back().transfer->Step();
      }
    }
  }
  has_queued_ = false;
}

bool Synchronizer::StepTransfers() {
  size_t in_flight = 0;
  for (const Running& each : running_) in_flight += each.transfer->bytes_in_flight();
  size_t steps = 0;
  bool has_more = false;
  for (auto each = running_.begin(); each != running_.end();) {
    Transfer& transfer = *each->transfer;
    const bool is_throttled =
        transfer.HasRecordsToSend() && (in_flight >= kBytesInFlightMax || byte_budget_ <= 0);
    if (transfer.state() == Transfer::State::kReady && !is_throttled) {
      if (++steps <= kStepsPerTurn) {
        transfer.Step();
        in_flight += transfer.bytes_in_flight();
        byte_budget_ -= static_cast<int64_t>(transfer.bytes_in_flight());
      }
      has_more = has_more || transfer.state() == Transfer::State::kReady;
    }
    if (transfer.state() < Transfer::State::kDone) {
      ++each;
      continue;
    }
    Keyspace& keyspace = keyspaces_.at(each->keyspace);
    if (each->kind == kRepair) {
      keyspace.repair.records_sent += transfer.records_sent();
      keyspace.repair.bytes_sent += transfer.bytes_sent();
    }
    Conclude(keyspace, each->kind, each->pair,
             transfer.state() == Transfer::State::kDone &&
                 !WaitsForRefill(each->keyspace, each->kind, each->pair.slot));
    each = running_.erase(each);
  }
  return has_more;
}

void Synchronizer::Conclude(Keyspace& keyspace, Kind kind, Pair pair, bool succeeded) {
  if (kind == kRepair) {
    ++(succeeded ? keyspace.repair.done : keyspace.repair.failed);
  } else if (!succeeded) {
    pair.has_failed = true;
    keyspace.passes[kind].failed.push_back(pair);
  } else if (kind == kMove) {
    progress_at_ms_ = context_.NowMillis();
    const bool is_stray = keyspace.strays.contains(pair.slot);
    std::map<SlotId, size_t>& remaining = is_stray ? keyspace.strays : keyspace.to_stream;
    if (--remaining.at(pair.slot) > 0) return;
    remaining.erase(pair.slot);
    if (is_stray) keyspace.to_erase.push_back(pair.slot);
    has_erasable_ = has_erasable_ || is_stray;
  }
}

bool Synchronizer::EraseSome() {
  if (!to_drop_.empty()) {
    if (context_.replicas.DropSome(to_drop_.back())) to_drop_.pop_back();
    return true;
  }
  if (!has_erasable_) return false;
  for (auto& [id, keyspace] : keyspaces_) {
    if (keyspace.to_erase.empty()) continue;
    if (context_.replicas.EraseSome({id, keyspace.to_erase.back()})) keyspace.to_erase.pop_back();
    erased_at_ = context_.journal.written();
    return true;
  }
  has_erasable_ = false;
  return false;
}

placement::SlotSet Synchronizer::UnfilledSlots(KeyspaceId id) const {
  placement::SlotSet slots;
  for (uint32_t index = 0; index < context_.layout->map().ring_size; ++index) {
    const Scope scope{id, SlotId(static_cast<uint16_t>(index))};
    if (context_.layout->IsReplica(scope, context_.self) && !context_.replicas.Of(scope).filled) {
      slots.insert(scope.slot);
    }
  }
  return slots;
}

placement::SlotSet Synchronizer::UnmovedSlots(KeyspaceId id) const {
  const Keyspace& keyspace = keyspaces_.at(id);
  placement::SlotSet slots;
  for (const SlotId slot : keyspace.moving) {
    if (keyspace.to_stream.contains(slot) || !context_.replicas.Of({id, slot}).filled) {
      slots.insert(slot);
    }
  }
  return slots;
}

bool Synchronizer::HasStreamed() const {
  return std::ranges::all_of(keyspaces_,
                             [this](const auto& each) { return UnmovedSlots(each.first).empty(); });
}

// Whether the move has an erasure, or a transfer that has not failed yet, still to do.
bool Synchronizer::HasUntriedWork() const {
  const auto has_work = [](const auto& each) {
    return !each.second.to_erase.empty() ||
           !std::ranges::all_of(each.second.passes[kMove].queued, &Pair::has_failed);
  };
  const auto is_first_attempt = [](const Running& each) {
    return each.kind == kMove && !each.pair.has_failed;
  };
  return std::ranges::any_of(keyspaces_, has_work) ||
         std::ranges::any_of(running_, is_first_attempt);
}

bool Synchronizer::IsStalled() const {
  return context_.NowMillis() >= progress_at_ms_ + kStalledAfterMillis &&
         erased_at_ <= context_.journal.durable() &&
         (!has_untried_work_ || context_.journal.IsStalled());
}

bool Synchronizer::HoldsStrayData() const {
  return erased_at_ > context_.journal.durable() ||
         std::ranges::any_of(keyspaces_, [](const auto& each) {
           return !each.second.strays.empty() || !each.second.to_erase.empty();
         });
}

void Synchronizer::AddTo(KeyspaceStatus& status) const {
  const Keyspace& keyspace = keyspaces_.at(status.keyspace);
  status.slots_to_send = static_cast<uint32_t>(keyspace.to_stream.size() + keyspace.strays.size() +
                                               keyspace.to_erase.size());
  status.repair = keyspace.repair;
  if (status.slots_filling > 0) status.unfilled = UnfilledSlots(status.keyspace);
  if (!IsStalled()) return;
  status.stuck = UnmovedSlots(status.keyspace);
  for (const auto& [slot, transfers] : keyspace.strays) status.stuck.insert(slot);
  status.stuck.insert(keyspace.to_erase.begin(), keyspace.to_erase.end());
}

}  // namespace metaring::eventual
