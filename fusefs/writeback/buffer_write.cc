// SPDX-License-Identifier: Apache-2.0
//
// The part of Buffer that decides a transaction in memory. It first gathers what the decision
// needs, without the mutex: leases, then records. It then compares and applies in one step.
#include <algorithm>
#include <memory>
#include <utility>

#include "fusefs/meta/keys.h"
#include "fusefs/writeback/buffer.h"
#include "kvnode/base/plant.h"

namespace metaring::fusefs::writeback {
namespace {

using client::Compare;
using client::Op;

// Rounds of gathering, which evictions and recalls can undo.
constexpr int kGatherRoundsMax = 16;
// How long a change waits for write-throughs in its place before it is written through as well.
// They may be waiting for another client that waits for this very change.
constexpr std::chrono::milliseconds kPassingWaitMax{200};
constexpr int64_t kRefusedHoldOffNanos = 1'000'000;
// A batch takes about as long as this many bytes, however small it is.
constexpr size_t kBytesPerBatch = 1 << 20;

bool IsNumberOp(const Op& op) {
  return op.kind == Op::Kind::kAdd || op.kind == Op::Kind::kMax;
}

Bytes EndOfRange(const Compare& compare) {
  return compare.end.empty() ? PrefixEnd(compare.key) : compare.end;
}

bool HasRecordIn(const Entries& entries, ByteView begin, ByteView end) {
  for (auto at = entries.lower_bound(begin); at != entries.end() && at->first < end; ++at) {
    if (at->second.value) return true;
  }
  return false;
}

std::vector<Write> WritesOf(const client::Transaction& transaction) {
  std::vector<Write> writes;
  writes.reserve(transaction.then_ops.size());
  for (const Op& op : transaction.then_ops) {
    Value value = op.kind == Op::Kind::kPut ? std::make_shared<const Bytes>(op.value) : nullptr;
    writes.push_back({op.kind, op.key, std::move(value), op.delta});
  }
  return writes;
}

}  // namespace

Result<client::TransactReply> Buffer::Transact(const client::Transaction& transaction, Role role) {
  const Footprint footprint = FootprintOf(transaction);
  const bool is_bufferable = footprint.is_bufferable && BatchQueue::IsSmallEnough(footprint.extent);
  RangeResults ranges;
  for (int round = 0; is_bufferable && round < kGatherRoundsMax; ++round) {
    Need need;
    {
      const MutexLock lock(mutex_);
      ASSIGN_OR_RETURN(need, AwaitTurn(footprint, role));
      if (need.kind == Need::Kind::kNothing) need = NeedOfRecords(transaction, footprint, ranges);
      if (need.kind == Need::Kind::kNothing) {
        if (auto reply = Decide(transaction, footprint, role, ranges)) return *std::move(reply);
        break;
      }
    }
    if (need.kind == Need::Kind::kWriteThrough) break;
    RETURN_IF_ERROR(Satisfy(need, transaction, ranges));
  }
  return WriteThrough(transaction, footprint, role);
}

// --- gathering -----------------------------------------------------------------------------------

Result<Buffer::Need> Buffer::AwaitTurn(const Footprint& footprint, Role role) {
  const int64_t began_ns = Now();
  std::optional<int64_t> passing_since_ns;
  for (int64_t now = began_ns;; now = Now()) {
    if (is_replaying_) {
      RETURN_IF_ERROR(Wait(began_ns));
      continue;
    }
    if (phase_ != Phase::kBuffering || full_until_ns_) return Need{Need::Kind::kWriteThrough};
    Need need = NeedOfPlaces(footprint, role, now);
    if (need.kind == Need::Kind::kWait) {
      const size_t places = owned_.size();
      Advance();
      if (owned_.size() == places) RETURN_IF_ERROR(Wait(began_ns));
      continue;
    }
    if (need.kind != Need::Kind::kNothing) return need;
    bool is_passed = false;
    for (const Ino home : footprint.homes) is_passed = is_passed || passing_.contains(home);
    if (is_passed) {
      passing_since_ns = passing_since_ns.value_or(now);
      const std::chrono::nanoseconds waited(now - *passing_since_ns);
      if (waited >= kPassingWaitMax) return Need{Need::Kind::kWriteThrough};
      RETURN_IF_ERROR(Wait(began_ns, kPassingWaitMax - waited));
    } else if (IsFull(now) || !IsGranted(footprint.extent.bytes, now)) {
      if (queue_.empty()) return Need{Need::Kind::kWriteThrough};
      Demand(queue_.oldest().number);
      RETURN_IF_ERROR(Wait(began_ns));
    } else if (footprint.counts_usage && usage_.readers > 0) {
      RETURN_IF_ERROR(Wait(began_ns));
    } else {
      return need;
    }
  }
}

bool Buffer::IsFull(int64_t now_ns) const {
  if (queue_.empty()) return false;
  return queue_.memory_bytes() >= options_.dirty_bytes_max ||
         queue_.size() > std::max<size_t>(options_.dirty_bytes_max / kBytesPerBatch, 2) ||
         now_ns - queue_.oldest().opened_ns > 2 * options_.age_max.count();
}

bool Buffer::IsGranted(size_t bytes, int64_t now_ns) {
  constexpr int64_t kGrantAgeMaxNanos = 10'000'000;
  if (granted_bytes_ == 0 || now_ns - grant_read_ns_ > kGrantAgeMaxNanos) {
    granted_bytes_ = store_.granted_bytes();
    grant_read_ns_ = now_ns;
  }
  return queue_.stored_bytes() + bytes <= granted_bytes_;
}

bool Buffer::HasGrantFor(size_t bytes) {
  const MutexLock lock(mutex_);
  return !full_until_ns_ && IsGranted(bytes, Now());
}

Buffer::Need Buffer::NeedOfPlace(Ino home, Role role, int64_t now_ns) {
  if (const OwnedPlace* const place = owned_.Check(home, now_ns)) {
    return {place->is_ending ? Need::Kind::kWait : Need::Kind::kNothing};
  }
  if (!store_.has_leases()) {
    Install(home, nullptr);
    return {};
  }
  const bool may_acquire = role == Role::kRequest && owned_.MayAcquire(home, now_ns);
  return {may_acquire ? Need::Kind::kLease : Need::Kind::kWriteThrough, home};
}

Buffer::Need Buffer::NeedOfPlaces(const Footprint& footprint, Role role, int64_t now_ns) {
  Need most;
  for (const Ino home : footprint.homes) {
    Need need = NeedOfPlace(home, role, now_ns);
    if (need.kind > most.kind) most = std::move(need);
  }
  if (most.kind != Need::Kind::kNothing) return most;
  // Checking one place can end another.
  for (const Ino home : footprint.homes) {
    if (owned_.Find(home)->is_ending) return {Need::Kind::kWait};
  }
  if (!MayExpose(footprint, role)) return {};
  if (footprint.created &&
      (owned_.Find(*footprint.created) != nullptr || footprint.homes.size() >= kParentsMax / 2)) {
    return {Need::Kind::kWriteThrough};
  }
  if (!owned_.HasRoomForParents(footprint.homes) ||
      (footprint.created && owned_.inherited() >= options_.inherited_max)) {
    owned_.EndInherited();
    Advance();
    return NeedOfPlaces(footprint, role, now_ns);
  }
  return {};
}

// Whether it may make an inherited place reachable from its other places.
bool Buffer::MayExpose(const Footprint& footprint, Role role) {
  if (footprint.created) return true;
  if (role == Role::kBackground || footprint.homes.size() < 2) return false;
  for (const Ino home : footprint.homes) {
    const OwnedPlace* const place = owned_.Find(home);
    if (place != nullptr && place->is_inherited && !place->is_ending) return true;
  }
  return false;
}

Buffer::Need Buffer::NeedOfRecords(const client::Transaction& transaction,
                                   const Footprint& footprint, const RangeResults& ranges) {
  std::vector<Bytes> missing;
  for (size_t i = 0; i < transaction.compares.size(); ++i) {
    const Compare& compare = transaction.compares[i];
    if (IsAnchor(compare)) continue;
    const OwnedPlace& place = *owned_.Find(Classify(compare.key).home);
    if (compare.kind != Compare::Kind::kRangeEmpty) {
      if (place.image.Find(compare.key) == nullptr) missing.push_back(compare.key);
      continue;
    }
    const Bytes end = EndOfRange(compare);
    const auto scanned = ranges.find(i);
    const bool is_known = (scanned != ranges.end() && scanned->second.epoch == place.epoch) ||
                          place.image.KnowsAll(compare.key, end) ||
                          HasRecordIn(place.image.entries(), compare.key, end);
    if (!is_known) return {.kind = Need::Kind::kRange, .compare = i, .epoch = place.epoch};
  }
  for (const Op& op : transaction.then_ops) {
    const KeyClass of = Classify(op.key);
    if (of.kind != KeyKind::kPlace || of.home == footprint.created) continue;
    if (!IsNumberOp(op) && GuardedPlace(op.key) == nullptr) continue;
    const Entry* const entry = owned_.Find(of.home)->image.Find(op.key);
    if (entry == nullptr) missing.push_back(op.key);
    // The store has the error message for a counter that is damaged.
    const bool is_damaged = entry != nullptr && entry->value && !state::DecodeI64(*entry->value);
    if (IsNumberOp(op) && is_damaged) return {Need::Kind::kWriteThrough};
  }
  if (missing.size() > state::kMultiGetKeysMax) missing.resize(state::kMultiGetKeysMax);
  if (missing.empty()) return {};
  return {.kind = Need::Kind::kKeys, .keys = std::move(missing)};
}

Status Buffer::Satisfy(const Need& need, const client::Transaction& transaction,
                       RangeResults& ranges) {
  if (need.kind == Need::Kind::kLease) return Acquire(need.home);
  if (need.kind == Need::Kind::kKeys) {
    RETURN_IF_ERROR(MultiGet(need.keys));
    return {};
  }
  client::ScanRequest request;
  request.one_place = true;
  request.keys_only = true;
  request.keep_damaged = true;
  request.limit = 1;
  request.begin = transaction.compares[need.compare].key;
  request.end = transaction.compares[need.compare].end;
  ASSIGN_OR_RETURN(const client::ScanPage page, Scan(request));
  ranges[need.compare] = {need.epoch, page.items.empty()};
  return {};
}

Status Buffer::Acquire(Ino home) {
  ASSIGN_OR_RETURN(const lease::LeasePtr granted, store_.Acquire(keys::PlaceOf(home)));
  Status admitted = granted ? events_.may_own() : Status();
  const MutexLock lock(mutex_);
  const bool may_install = granted && admitted && phase_ == Phase::kBuffering && !is_replaying_;
  if (may_install && Install(home, granted)) return {};
  // Concurrent requests get the same lease. None may install it while another releases it.
  if (granted && owned_.Has(home, granted)) return admitted;
  if (granted) store_.Release(granted);
  owned_.HoldOff(home, kRefusedHoldOffNanos, Now());
  return admitted;
}

bool Buffer::Install(Ino home, const lease::LeasePtr& lease) {
  if (owned_.is_idle()) releaser_woken_.NotifyAll();
  return owned_.Install(home, lease, Now());
}

// --- deciding ------------------------------------------------------------------------------------

bool Buffer::Holds(const Compare& compare, const RangeResult* range) {
  if (IsAnchor(compare)) return true;
  const PlaceImage& image = owned_.Find(Classify(compare.key).home)->image;
  if (compare.kind == Compare::Kind::kRangeEmpty) {
    const Bytes end = EndOfRange(compare);
    return !HasRecordIn(image.entries(), compare.key, end) &&
           (image.KnowsAll(compare.key, end) || range->is_empty);
  }
  const Entry& entry = *image.Find(compare.key);
  if (!entry.value) return compare.kind == Compare::Kind::kAbsent;
  return compare.kind == Compare::Kind::kExists ||
         (compare.kind == Compare::Kind::kVersion && compare.version == entry.version) ||
         (compare.kind == Compare::Kind::kValue && compare.value == *entry.value);
}

// Nothing if the transaction is too large for a batch.
std::optional<client::TransactReply> Buffer::Decide(const client::Transaction& transaction,
                                                    const Footprint& footprint, Role role,
                                                    const RangeResults& ranges) {
  client::TransactReply reply;
  for (; reply.failed_compare < transaction.compares.size(); ++reply.failed_compare) {
    const auto range = ranges.find(reply.failed_compare);
    const Compare& compare = transaction.compares[reply.failed_compare];
    if (!Holds(compare, range == ranges.end() ? nullptr : &range->second)) return reply;
  }
  const int64_t now = Now();
  const Extent extent = WithGuards(transaction, footprint);
  if (!BatchQueue::IsSmallEnough(extent)) return std::nullopt;
  if (queue_.BeginTransaction(extent, transaction.frees_space, now)) flusher_woken_.NotifyAll();
  if (extent.guards > footprint.extent.guards) AddGuards(transaction, footprint);
  std::vector<Write> writes = WritesOf(transaction);
  AddStep(transaction, writes, role);
  if (MayExpose(footprint, role)) owned_.AddParents(footprint.homes);
  for (const Ino home : footprint.homes) {
    OwnedPlace& place = *owned_.Find(home);
    owned_.Fence(place, queue_);
    if (role == Role::kRequest) owned_.NoteUse(place, now);
  }
  if (footprint.created) {
    OwnedPlace& place = owned_.Inherit(*footprint.created, queue_.newest_number());
    owned_.Fence(place, queue_);
    owned_.NoteUse(place, now);
  }
  reply.succeeded = true;
  reply.failed_compare = 0;
  reply.version = ++last_version_;
  for (Write& write : writes) Apply(std::move(write), reply.version);
  ++stats_.buffered;
  return reply;
}

// --- guards --------------------------------------------------------------------------------------
//
// The fence of an inherited place may be in another slot, where it is checked a moment earlier. So
// a batch also compares what it replaces there, and fails if another client has changed that.

// Null unless the key needs a guard. Content and large xattrs change only with their record.
OwnedPlace* Buffer::GuardedPlace(ByteView key) {
  if (owned_.inherited() == 0 || !store_.has_leases()) return nullptr;
  const KeyClass of = Classify(key);
  OwnedPlace* const place = of.kind == KeyKind::kPlace ? owned_.Find(of.home) : nullptr;
  if (place == nullptr || !place->is_inherited) return nullptr;
  const char letter = key[key.rfind('/') + 1];
  return letter == 'd' || letter == 'x' ? nullptr : place;
}

Extent Buffer::WithGuards(const client::Transaction& transaction, const Footprint& footprint) {
  constexpr size_t kHeaderKeyBytesMax = 32;
  Extent extent = footprint.extent;
  for (const Op& op : transaction.then_ops) {
    const OwnedPlace* const place = GuardedPlace(op.key);
    if (place == nullptr) continue;
    const Value& before = place->image.Find(op.key)->value;
    ++extent.guards;
    extent.bytes += op.key.size() + (before ? before->size() : 0);
  }
  if (extent.guards == footprint.extent.guards) return extent;
  extent.guards += footprint.homes.size();
  extent.bytes += footprint.homes.size() * kHeaderKeyBytesMax;
  return extent;
}

void Buffer::AddGuards(const client::Transaction& transaction, const Footprint& footprint) {
  const uint64_t open = queue_.newest_number();
  for (const Ino home : footprint.homes) {
    const OwnedPlace& place = *owned_.Find(home);
    if (!place.is_inherited || place.last_batch == open) continue;
    Compare header;
    header.key = keys::Header(home);
    const Entry* const known = place.image.Find(header.key);
    if (known != nullptr && known->value) queue_.AddGuard(std::move(header));
  }
  for (const Op& op : transaction.then_ops) {
    const OwnedPlace* const place = GuardedPlace(op.key);
    if (place == nullptr || place->first_batch == open) continue;
    const Entry& before = *place->image.Find(op.key);
    if (before.written.batch == open) continue;
    Compare unchanged;
    unchanged.kind = before.value ? Compare::Kind::kValue : Compare::Kind::kAbsent;
    unchanged.key = op.key;
    if (before.value) unchanged.value = *before.value;
    queue_.AddGuard(std::move(unchanged));
  }
}

// --- applying ------------------------------------------------------------------------------------

void Buffer::AddStep(const client::Transaction& transaction, const std::vector<Write>& writes,
                     Role role) {
  Step step{.writes = writes, .is_background = role == Role::kBackground};
  std::vector<Position> positions;
  for (const Compare& compare : transaction.compares) {
    if (IsAnchor(compare)) continue;
    if (compare.kind == Compare::Kind::kRangeEmpty) {
      step.conditions.push_back(
          {Condition::Kind::kRangeEmpty, compare.key, {}, EndOfRange(compare)});
      positions.emplace_back();
      continue;
    }
    const Entry& entry = *owned_.Find(Classify(compare.key).home)->image.Find(compare.key);
    // A change in a directory does not conflict with a later chmod or rename of that directory.
    const bool is_parent = entry.value && keys::HeaderOf(compare.key) == compare.key &&
                           std::ranges::count(writes, compare.key, &Write::key) == 0;
    if (is_parent || compare.kind == Compare::Kind::kExists) {
      step.conditions.push_back({Condition::Kind::kExists, compare.key});
    } else {
      step.conditions.push_back({Condition::Kind::kValue, compare.key, entry.value});
    }
    positions.push_back(entry.written);
  }
  queue_.AddStep(std::move(step), positions);
}

void Buffer::Apply(Write write, uint64_t version) {
  const KeyClass of = Classify(write.key);
  if (of.kind == KeyKind::kShared) {
    if (const auto usage = usage_.values.find(write.key); usage != usage_.values.end()) {
      usage->second = WrappingSum(usage->second.value_or(0), write.delta);
    }
    Position& position = shared_[write.key];
    queue_.Add(std::move(write), position);
    return;
  }
  Position* position = nullptr;
  if (of.kind == KeyKind::kBlock) {
    Entry& block = blocks_[write.key];
    block.value = write.value;
    block.version = version;
    position = &block.written;
  } else {
    PlaceImage& image = owned_.Find(of.home)->image;
    // No other client changes the counter, so its sum is stored as a plain value.
    if (write.is_number()) {
      write.value = ValueAfter(write, image.Find(write.key)->value);
      write.kind = Op::Kind::kPut;
      write.delta = 0;
    }
    position = &image.Set(write.key, write.value, version);
  }
  queue_.Add(std::move(write), *position);
}

}  // namespace metaring::fusefs::writeback
