// SPDX-License-Identifier: Apache-2.0
//
// The part of Holder that tracks leases. holder_slots.cc talks to the nodes.
#include "kvnode/lease/holder.h"

#include <algorithm>
#include <utility>

#include "kvnode/base/plant.h"
#include "kvnode/lease/access.h"

namespace metaring::lease {
namespace {

using State = Lease::State;

// Releases that nobody waits for are collected, so that closing a file costs no request.
constexpr int64_t kReleaseDelayNs = 100 * kNanosPerMs;

constexpr int64_t kConfirmationsPerProvisionalTerm = 8;
constexpr int64_t kUnconfirmedKeptNs = 60'000 * kNanosPerMs;

// The lease, two tree nodes and the heap block of the prefix.
size_t HeldBytes(ByteView prefix) {
  return 272 + prefix.size();
}

}  // namespace

Holder::Holder(const HolderOptions& options, Routes& routes)
    : options_{options.term_ms, std::min(options.bytes_max, kHolderBytesMax), options.idle_ms},
      routes_(routes) {}

Holder::Ticket Holder::Begin(SlotId slot, std::span<const Want> wants, Request request,
                             int64_t now_ns) {
  Ticket ticket{.slot = slot};
  const auto at = slots_.find(slot);
  if (at == slots_.end()) return ticket;
  Slot& joined = at->second;
  for (const Want& want : wants) {
    const auto& index = joined.by_prefix.at(ModeIndex(want.mode));
    const auto known = index.find(want.prefix);
    if (known == index.end() || known->second->lease->state() != State::kHeld) continue;
    ticket.held = known->second->lease;
    return ticket;
  }
  if (joined.phase != Phase::kLive) return ticket;
  MakeRoom();
  ticket.raft_term = joined.raft_term;
  if (request == Request::kRead)
    ticket.provisional_until_ns = now_ns + SafelyValidNs(provisional_ns());
  for (const Want& want : wants) {
    if (Record* const record = Ask(slot, joined, want)) {
      ++record->askers;
      ticket.asks.push_back({record->lease->id(), want, record->epoch});
    }
  }
  return ticket;
}

Holder::Record* Holder::Ask(SlotId id, Slot& slot, const Want& want) {
  auto& index = slot.by_prefix.at(ModeIndex(want.mode));
  if (const auto known = index.find(want.prefix); known != index.end()) {
    return known->second->lease->state() == State::kPending ? known->second : nullptr;
  }
  if (bytes_ + HeldBytes(want.prefix) > options_.bytes_max) return nullptr;
  Record& record = records_[++last_id_];
  record.lease = std::make_shared<Lease>(last_id_, id, want, slot.deadline);
  record.epoch = epoch_;
  index.emplace(record.lease->prefix(), &record);
  bytes_ += HeldBytes(want.prefix);
  return &record;
}

LeasePtr Holder::End(const Ticket& ticket, std::optional<uint64_t> granted, int64_t now_ns) {
  LeasePtr result = ticket.held;
  for (const Terms& ask : ticket.asks) {
    const auto at = records_.find(ask.id);
    if (at == records_.end()) continue;
    Record& record = at->second;
    --record.askers;
    // A reclaim has told the new leader that this lease does not exist.
    const bool is_current = slots_.at(ticket.slot).raft_term == ticket.raft_term ||
                            IsPlanted(Plant::kOldLeadersGrantKept);
    const bool is_granted = granted == ask.id && is_current;
    if (record.lease->state() == State::kPending) {
      record.doubted = record.doubted || !granted;
      if (is_granted) {
        Hold(record, ticket, now_ns);
      } else if (record.askers == 0) {
        Drop(record, record.doubted ? std::optional(now_ns + kReleaseDelayNs) : std::nullopt);
        continue;
      }
    }
    if (is_granted) result = record.lease;
  }
  if (result == nullptr && granted && !ticket.asks.empty()) ++counts_.refused;
  return result;
}

void Holder::Hold(Record& record, const Ticket& ticket, int64_t now_ns) {
  Lease& lease = *record.lease;
  if (ticket.provisional_until_ns && lease.mode() == Mode::kRead) {
    lease.provisional_until_ns_ = *ticket.provisional_until_ns;
    Slot& slot = slots_.at(ticket.slot);
    slot.provisional.insert(lease.id());
    ConfirmSoon(slot, now_ns);
  }
  lease.state_ = State::kHeld;
  ++counts_.granted;
}

// The first report makes the leader log the leases, and the second finds them logged. All slots use
// the same times, so that they share a request and a disk write.
void Holder::ConfirmSoon(Slot& slot, int64_t now_ns) {
  const int64_t period_ns = provisional_ns() / kConfirmationsPerProvisionalTerm;
  Due(slot, now_ns - now_ns % period_ns + period_ns);
}

void Holder::Confirmed(Slot& slot, std::span<const uint64_t> ids, int64_t now_ns) {
  for (const uint64_t id : ids) {
    if (slot.provisional.erase(id) != 0)
      records_.at(id).lease->provisional_until_ns_ = Lease::kConfirmed;
  }
  // A leader that cannot write to its log is not asked forever.
  while (!slot.provisional.empty()) {
    Record& oldest = records_.at(*slot.provisional.begin());
    if (now_ns < oldest.lease->provisional_until_ns_ + kUnconfirmedKeptNs) {
      return ConfirmSoon(slot, now_ns);
    }
    Recall(oldest);
  }
}

void Holder::Doubt(SlotId slot, ByteView key) {
  ++epoch_;
  const auto at = slots_.find(slot);
  if (at == slots_.end()) return;
  std::vector<Record*> covering;
  for (const auto& index : at->second.by_prefix) {
    ForEachPrefixOf(index, key, [&](const auto& each) { covering.push_back(each.second); });
  }
  for (Record* const record : covering) Recall(*record);
}

LeasePtr Holder::Find(SlotId slot, ByteView key, size_t prefix_bytes_min, Mode mode) const {
  const auto at = slots_.find(slot);
  if (at == slots_.end()) return nullptr;
  LeasePtr found;
  for (size_t i = ModeIndex(mode); i < at->second.by_prefix.size() && found == nullptr; ++i) {
    ForEachPrefixOf(at->second.by_prefix.at(i), key, [&](const auto& each) {
      const bool covers = each.first.size() >= prefix_bytes_min;
      if (found == nullptr && covers && each.second->lease->state() == State::kHeld) {
        found = each.second->lease;
      }
    });
  }
  return found;
}

void Holder::Release(uint64_t id, int64_t now_ns) {
  const auto at = records_.find(id);
  if (at == records_.end()) return;
  const bool is_awaited = at->second.lease->state() == State::kRecalled;
  Drop(at->second, is_awaited ? now_ns : now_ns + kReleaseDelayNs);
}

void Holder::Drop(Record& record, std::optional<int64_t> tell_at_ns) {
  const std::shared_ptr<Lease> lease = record.lease;
  if (lease->state_.exchange(State::kReleased) == State::kRecalled) {
    recalled_bytes_ -= HeldBytes(lease->prefix());
  }
  bytes_ -= HeldBytes(lease->prefix());
  Slot& slot = slots_.at(lease->slot());
  slot.by_prefix.at(ModeIndex(lease->mode())).erase(lease->prefix());
  slot.provisional.erase(lease->id());
  records_.erase(lease->id());
  if (!tell_at_ns || slot.released.size() >= kLeasesPerSessionMax) return;
  slot.released.push_back(lease->id());
  Due(slot, *tell_at_ns);
}

void Holder::DropPending(Slot& slot) {
  for (auto& index : slot.by_prefix) {
    for (auto at = index.begin(); at != index.end();) {
      Record& record = *(at++)->second;
      if (record.lease->state() == State::kPending) Drop(record, 0);
    }
  }
}

void Holder::Recall(Record& record) {
  if (record.lease->state() == State::kPending) return Drop(record, 0);
  if (record.lease->state() != State::kHeld) return;
  record.lease->state_ = State::kRecalled;
  slots_.at(record.lease->slot()).provisional.erase(record.lease->id());
  recalled_bytes_ += HeldBytes(record.lease->prefix());
  recalled_.push_back(record.lease);
  ++counts_.recalled;
  wake_at_ns_ = 0;
}

void Holder::Recalled(SlotId id, Slot& slot, std::span<const uint64_t> ids) {
  for (const uint64_t recalled : ids) {
    const auto at = records_.find(recalled);
    if (at != records_.end() && at->second.lease->slot() == id) {
      Recall(at->second);
    } else if (recalled <= last_id_ && slot.released.size() < kLeasesPerSessionMax) {
      slot.released.push_back(recalled);
      Due(slot, 0);
    }
  }
}

void Holder::Lose(SlotId id, Slot& slot) {
  *slot.deadline = 0;
  for (auto& index : slot.by_prefix) {
    while (!index.empty()) {
      const std::shared_ptr<Lease> lease = index.begin()->second->lease;
      const State before = lease->state();
      Drop(*index.begin()->second, std::nullopt);
      lease->state_ = State::kLost;
      if (before != State::kPending) ++counts_.lost;
      if (before == State::kHeld) recalled_.push_back(lease);
    }
  }
  slots_.erase(id);
  wake_at_ns_ = 0;
}

// Second-chance eviction, oldest first. It starts early because releases take a moment.
void Holder::MakeRoom() {
  const size_t sixteenth = options_.bytes_max / 16;
  if (bytes_ - recalled_bytes_ <= 15 * sixteenth) return;
  for (int pass = 0; pass < 2; ++pass) {
    for (auto& [id, record] : records_) {
      if (bytes_ - recalled_bytes_ <= 13 * sixteenth) return;
      const Lease& lease = *record.lease;
      if (lease.mode() != Mode::kRead || lease.state() != State::kHeld) continue;
      if (!lease.used_.exchange(false) || pass == 1) Recall(record);
    }
  }
}

void Holder::GiveUpIdle(int64_t now_ns) {
  for (auto& [id, slot] : slots_) {
    const bool is_empty = slot.by_prefix.front().empty() && slot.by_prefix.back().empty();
    if (std::exchange(slot.used, false) || !is_empty || slot.phase >= Phase::kLeaving) continue;
    slot.phase = Phase::kLeaving;
    slot.since_ns = now_ns;
    Due(slot, now_ns);
  }
  for (auto& [id, record] : records_) {
    const bool used = record.lease->used_.exchange(false);
    if (!used && record.lease->state() == State::kHeld) Recall(record);
  }
}

void Holder::Close(int64_t now_ns) {
  closed_ = true;
  recalled_.clear();
  while (!records_.empty()) Drop(records_.begin()->second, std::nullopt);
  std::erase_if(slots_, [](const auto& each) { return each.second.phase == Phase::kRefused; });
  for (auto& [id, slot] : slots_) {
    slot.phase = Phase::kLeaving;
    slot.since_ns = now_ns;
    Due(slot, now_ns);
  }
}

}  // namespace metaring::lease
