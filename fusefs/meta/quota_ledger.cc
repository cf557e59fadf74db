// SPDX-License-Identifier: Apache-2.0
#include "fusefs/meta/quota_ledger.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "fusefs/meta/counter_moves.h"
#include "fusefs/meta/volume.h"
#include "kvnode/base/errno_table.h"
#include "kvnode/fiber/fiber.h"

namespace metaring::fusefs {
namespace {

// A few clients can start before the others have noticed them.
int64_t SharersOf(const DirectoryQuota& quota) {
  constexpr int64_t kSharersMin = 4;
  return std::max(quota.writers, kSharersMin);
}

int64_t RoomOf(const DirectoryQuota& quota, const Resource& resource) {
  const Usage held{0, quota.held_bytes};
  return quota.limits().*resource.amount - std::max<int64_t>(quota.used.*resource.amount, 0) -
         held.*resource.amount;
}

// The bytes that one client may acknowledge before they are charged. All shares add up to 2 %.
int64_t ShareOf(const DirectoryQuota& quota) {
  constexpr int64_t kLimitPerBuffers = 50;
  return quota.limits().bytes / kLimitPerBuffers / SharersOf(quota);
}

Status CheckFits(const DirectoryQuota& quota, Usage growth) {
  for (const Resource& resource : kResources) {
    const int64_t limit = quota.limits().*resource.amount;
    const int64_t wanted = growth.*resource.amount;
    if (limit == 0 || wanted == 0 || wanted <= RoomOf(quota, resource)) continue;
    return Fail({ErrorCode::kNoSpace,
                 fmt::format("this would exceed a directory quota of {} {}; see `kvctl quota list`",
                             limit, resource.name),
                 kOverQuota});
  }
  return {};
}

Usage CeilingOf(const DirectoryQuota& quota, Usage finished, bool gives_credit) {
  constexpr int64_t kLimitPerCredit = 100;
  for (const Resource& resource : kResources) {
    const int64_t limit = quota.limits().*resource.amount;
    if (limit == 0) {
      finished.*resource.amount = INT64_MAX;
    } else if (gives_credit) {
      finished.*resource.amount +=
          std::min(limit / kLimitPerCredit / SharersOf(quota), RoomOf(quota, resource));
    }
  }
  return finished;
}

bool TakeCredit(Usage& taken, Usage ceiling, Usage growth) {
  const bool fits = std::ranges::all_of(kResources, [&](const Resource& each) {
    return growth.*each.amount == 0 ||
           taken.*each.amount + growth.*each.amount <= ceiling.*each.amount;
  });
  if (fits) taken += growth;
  return fits;
}

// Far from the limit, concurrent changes cannot reach it together, and need not conflict.
bool NeedsGuard(const DirectoryQuota& quota, Usage growth, const Resource& resource) {
  constexpr int64_t kConcurrentChangesPerClient = 64;
  const int64_t wanted = growth.*resource.amount;
  return quota.limits().*resource.amount != 0 && wanted != 0 &&
         wanted >= RoomOf(quota, resource) / SharersOf(quota) / kConcurrentChangesPerClient;
}

// Holds that do not fit together are taken back within moments.
bool IsWorthAwaitingHolds(DirectoryQuota quota, Usage growth) {
  if (CheckFits(quota, growth)) return false;
  constexpr int64_t kLimitPerTolerance = 50;
  quota.held_bytes = quota.limits().bytes / kLimitPerTolerance;
  return CheckFits(quota, growth).has_value();
}

Status CheckAndGuard(Ino directory, const DirectoryQuota& quota, Usage growth, Batch& batch,
                     size_t& guards) {
  RETURN_IF_ERROR(CheckFits(quota, growth));
  for (const Resource& resource : kResources) {
    if (!NeedsGuard(quota, growth, resource)) continue;
    // A request of the file service has room for only so many compares (path/update_kv.h).
    if (++guards > kQuotaDepthMax) continue;
    Bytes key = keys::UsedInQuota({directory, resource.counter});
    if (const int64_t version = quota.versions.*resource.amount; version != 0) {
      batch.RequireVersion(std::move(key), static_cast<uint64_t>(version));
    } else {
      batch.RequireAbsent(std::move(key));
    }
  }
  return {};
}

// A failed compare comes first: mkdir of an existing name is EEXIST, also in a full directory.
Result<client::TransactReply> FailedCompareOr(Error refusal, client::Kv& kv, const Batch& batch) {
  if (refusal.ask != kOverQuota) return Fail(std::move(refusal));
  client::Transaction probe;
  probe.compares = batch.transaction().compares;
  Result<client::TransactReply> reply = kv.Transact(probe);
  if (reply && !reply->succeeded) return reply;
  return Fail(std::move(refusal));
}

}  // namespace

// --- admission -----------------------------------------------------------------------------------

Result<client::TransactReply> QuotaLedger::Commit(client::Kv& kv, Batch& batch) {
  Admission admission;
  Status admitted = Admit(batch, admission);
  // That was the outcome of a settlement. The batch has not been sent.
  if (!admitted && admitted.error().code == ErrorCode::kUnknownOutcome) {
    admitted.error().code = ErrorCode::kUnavailable;
  }
  auto reply = admitted ? batch.Commit(kv) : FailedCompareOr(admitted.error(), kv, batch);
  Finish(admission);
  if (reply && !reply->succeeded) NoteLoss(batch, reply->failed_compare);
  // Even a success leaves them if it is the remembered outcome of a repeated request. After other
  // errors the cluster may not answer, and they are left to expire.
  if (!admission.holds.empty() && (reply || reply.error().code == ErrorCode::kNoSpace) &&
      kv_.Get(admission.holds.back()).value_or(std::nullopt)) {
    DropHolds(admission.holds);
  }
  return reply;
}

void QuotaLedger::NoteLoss(const Batch& batch, size_t failed_compare) {
  constexpr int64_t kContendedNanos = 5'000'000'000;
  const std::vector<client::Compare>& compares = batch.transaction().compares;
  if (failed_compare >= compares.size()) return;
  const auto counter = keys::ParseUsedInQuota(compares[failed_compare].key);
  if (!counter) return;
  const MutexLock lock(mutex_);
  accounts_[counter->directory].contended_until_ns = clock_.MonotonicNanos() + kContendedNanos;
}

Status QuotaLedger::Admit(Batch& batch, Admission& admission) {
  constexpr int64_t kLargeRefundBytes = 256 << 10;
  const uint64_t near_shard = ShardFor(batch);
  const uint64_t holder = batch.quota_holder();
  if (holder != 0) {
    // They differ from the charged ones if the file has been renamed since.
    const MutexLock lock(mutex_);
    for (const Ino quota : held_) batch.Delete(keys::QuotaHold(quota, holder));
  }
  for (const auto& [quota, change] : batch.charges()) {
    const Usage growth{std::max<int64_t>(change.inodes, 0), std::max<int64_t>(change.bytes, 0)};
    // Other clients should see the space of a large file at once.
    bool may_wait = change.bytes > -kLargeRefundBytes;
    // An overwrite keeps the account current for HasAmpleRoom.
    if (growth != Usage{} || change == Usage{}) {
      ASSIGN_OR_RETURN(may_wait, AdmitGrowth(quota, growth, batch, admission));
    }
    if (holder != 0) may_wait = false;  // others must see the charge when the hold goes
    const uint64_t shard = may_wait ? near_shard : 0;
    for (const Resource& resource : kResources) {
      if (change.*resource.amount == 0) continue;
      const keys::QuotaCounter counter{quota, resource.counter};
      Bytes key = keys::UsedInQuota(counter, shard);
      if (shard != 0) admission.shards.emplace_back(key, Shard{counter});
      batch.Add(std::move(key), change.*resource.amount);
    }
  }
  return {};
}

Result<bool> QuotaLedger::AdmitGrowth(Ino quota, Usage growth, Batch& batch, Admission& admission) {
  const auto take = [&](Account& account) {
    if (!TakeCredit(account.taken, account.ceiling, growth)) return false;
    admission.credit.emplace_back(quota, growth);
    return true;
  };
  Usage finished;
  {
    const MutexLock lock(mutex_);
    Account& account = accounts_[quota];
    if (IsCurrent(account) && take(account)) return true;
    finished = account.finished;
  }
  const int64_t asked_ns = clock_.MonotonicNanos();
  ASSIGN_OR_RETURN(DirectoryQuota read, LoadFor(quota, growth, batch.quota_holder()));
  bool is_contended = read.held_bytes > 0;
  {
    const MutexLock lock(mutex_);
    Account& account = accounts_[quota];
    // Until its first change a client is not among the writers who share the credit.
    const bool gives_credit = std::exchange(account.read_ns, asked_ns).has_value();
    account.quota = read;
    account.ceiling = CeilingOf(read, finished, gives_credit);
    if (take(account)) return true;
    if (!batch.passes_quotas()) RETURN_IF_ERROR(CheckFits(read, growth));
    account.quota.used += growth;
    account.ceiling = CeilingOf(account.quota, finished, gives_credit);
    is_contended = is_contended || asked_ns < account.contended_until_ns;
  }
  if (batch.passes_quotas()) return false;
  if (is_contended && batch.quota_holder() == 0 && NeedsGuard(read, growth, kResources[1])) {
    ASSIGN_OR_RETURN(const bool is_held, HoldForBatch(quota, growth.bytes, batch, admission));
    if (is_held) {
      growth.bytes = 0;
    } else {
      // The attempt has changed the counter's version.
      ASSIGN_OR_RETURN(read, LoadFor(quota, growth, 0));
    }
  }
  RETURN_IF_ERROR(CheckAndGuard(quota, read, growth, batch, admission.guards));
  return false;
}

Result<bool> QuotaLedger::HoldForBatch(Ino quota, int64_t bytes, Batch& batch,
                                       Admission& admission) {
  // The compare below lets only one batch use a hold, even if two clients pick the same holder.
  auto holder = static_cast<uint64_t>(clock_.WallNanos());
  for (const client::Op& op : batch.transaction().then_ops) holder = Xxh3(op.key, holder) | 1;
  const Bytes key = keys::QuotaHold(quota, holder);
  if (Status held = Hold(quota, bytes, holder); !held) {
    if (held.error().code != ErrorCode::kNoSpace) return Fail(std::move(held).error());
    DropHolds({key});
    return false;
  }
  if (++admission.guards <= kQuotaDepthMax) batch.RequireExists(key);
  batch.Delete(key);
  admission.holds.push_back(key);
  return true;
}

void QuotaLedger::DropHolds(const std::vector<Bytes>& holds) {
  if (holds.empty()) return;
  Batch batch;
  batch.FreesSpace();
  batch.RequireExists(keys::Volume());  // as in Hold
  for (const Bytes& key : holds) batch.Delete(key);
  static_cast<void>(batch.Commit(kv_));  // otherwise they expire
}

Result<DirectoryQuota> QuotaLedger::LoadWithHolds(Ino quota, uint64_t holder) {
  ASSIGN_OR_RETURN(DirectoryQuota read, Load(quota));
  if (read.may_have_holds) {
    ASSIGN_OR_RETURN(read.held_bytes, LoadHeldBytes(kv_, quota, holder));
  }
  return read;
}

Result<DirectoryQuota> QuotaLedger::LoadFor(Ino quota, Usage growth, uint64_t holder) {
  ASSIGN_OR_RETURN(DirectoryQuota read, LoadWithHolds(quota, holder));
  constexpr std::chrono::milliseconds kPauseMax{160};
  for (auto pause = kPauseMax / 16; pause <= kPauseMax; pause *= 2) {
    if (!IsWorthAwaitingHolds(read, growth)) break;
    fiber::SleepFor(pause);
    ASSIGN_OR_RETURN(read, LoadWithHolds(quota, holder));
  }
  if (CheckFits(read, growth)) return read;
  {
    const MutexLock lock(mutex_);
    const int64_t now_ns = clock_.MonotonicNanos();
    if (now_ns < next_collection_ns_) return read;
    next_collection_ns_ = now_ns + std::chrono::nanoseconds(kCreditTerm).count();
  }
  if (!SettleAll()) return read;
  return LoadWithHolds(quota, holder);
}

bool QuotaLedger::IsCurrent(const Account& account) const {
  return account.read_ns &&
         std::chrono::nanoseconds(clock_.MonotonicNanos() - *account.read_ns) < kCreditTerm;
}

void QuotaLedger::Finish(const Admission& admission) {
  bool is_first = false;
  {
    const MutexLock lock(mutex_);
    is_first = unsettled_.empty() && !admission.shards.empty();
    for (const auto& [key, shard] : admission.shards) unsettled_[key] = {shard.counter, ++changes_};
    for (const auto& [quota, growth] : admission.credit) accounts_[quota].finished += growth;
  }
  if (is_first) noted_();
}

bool QuotaLedger::HasAmpleRoom(const QuotaTags& quotas, int64_t bytes) const {
  return std::ranges::all_of(quotas, [&](Ino each) {
    const MutexLock lock(mutex_);
    const auto account = accounts_.find(each);
    if (account == accounts_.end() || !IsCurrent(account->second)) return false;
    const DirectoryQuota& quota = account->second.quota;
    const int64_t limit = quota.limits().bytes;
    return limit == 0 || (quota.used.bytes < limit - limit / 10 && bytes <= ShareOf(quota));
  });
}

Result<bool> QuotaLedger::FitsInShare(const QuotaTags& quotas, int64_t bytes) {
  for (const Ino each : quotas) {
    ASSIGN_OR_RETURN(const DirectoryQuota quota, Load(each));
    if (quota.limits().bytes == 0) continue;
    if (bytes > ShareOf(quota) || !CheckFits(quota, {0, bytes})) return false;
  }
  return true;
}

Result<bool> QuotaLedger::MakeRoom(const QuotaTags& quotas, int64_t bytes, uint64_t holder) {
  const Usage growth{0, bytes};
  std::vector<Ino> small;
  for (const Ino each : quotas) {
    ASSIGN_OR_RETURN(const DirectoryQuota quota, LoadFor(each, growth, holder));
    RETURN_IF_ERROR(CheckFits(quota, growth));
    if (quota.limits().bytes > 0 && bytes > ShareOf(quota)) small.push_back(each);
  }
  std::vector<Bytes> holds;
  holds.reserve(small.size());
  for (const Ino each : small) holds.push_back(keys::QuotaHold(each, holder));
  for (const Ino each : small) {
    Status held = Hold(each, bytes, holder);
    if (held) continue;
    DropHolds(holds);
    return Fail(std::move(held).error());
  }
  const MutexLock lock(mutex_);
  held_ = std::move(small);
  return !held_.empty();
}

// It writes first and checks afterwards, so that of two mounts at least one sees the other.
Status QuotaLedger::Hold(Ino quota, int64_t bytes, uint64_t holder) {
  constexpr int64_t kHoldMillis = 30'000;
  Batch batch;
  // The compare also keeps the batch out of a write-back buffer.
  batch.RequireExists(keys::QuotaOf(quota));
  batch.PutExpiring(keys::QuotaHold(quota, holder), state::EncodeI64(bytes), kHoldMillis);
  batch.PutExpiring(keys::QuotaHold(quota, kHoldMarker), state::EncodeI64(0), kHoldMillis);
  // A new version fails the guards of changes that were checked without this hold.
  for (const int64_t delta : {1, -1})
    batch.Add(keys::UsedInQuota({quota, keys::Used::kBytes}), delta);
  if (const auto reply = batch.Commit(kv_); !reply) {
    const bool is_unknown = reply.error().code == ErrorCode::kUnknownOutcome;
    return is_unknown ? Fail(ErrorCode::kUnavailable, reply.error().message) : Fail(reply.error());
  }
  // The holds first, because a flush turns a hold into a count.
  ASSIGN_OR_RETURN(const int64_t held_bytes, LoadHeldBytes(kv_, quota, holder));
  ASSIGN_OR_RETURN(DirectoryQuota read, Load(quota));
  read.held_bytes = held_bytes;
  return CheckFits(read, {0, bytes});
}

Result<DirectoryQuota> QuotaLedger::Load(Ino quota) {
  RETURN_IF_ERROR(SettleShards(quota));
  return LoadQuota(kv_, quota);
}

bool QuotaLedger::is_used() const {
  const MutexLock lock(mutex_);
  return !accounts_.empty();
}

// --- shards --------------------------------------------------------------------------------------

// The lowest one in the slot of the batch's first compare, so that all clients use the same.
uint64_t QuotaLedger::ShardFor(const Batch& batch) {
  constexpr uint64_t kTriesPerSlot = 32;
  const std::vector<client::Compare>& compares = batch.transaction().compares;
  if (counting_ == Counting::kInVolume || compares.empty()) return 0;
  const client::KeySlots slots = kv_.slots();
  if (slots.count <= 1) return 0;
  const SlotId slot = slots.Of(compares.front().key);
  const MutexLock lock(mutex_);
  for (; !shards_of_slots_.contains(slot); ++shards_tried_) {
    if (shards_tried_ > kTriesPerSlot * slots.count) return 0;
    shards_of_slots_.try_emplace(slots.Of(keys::UsedInQuota({}, shards_tried_)), shards_tried_);
  }
  return shards_of_slots_[slot];
}

bool QuotaLedger::is_settled() const {
  const MutexLock lock(mutex_);
  return unsettled_.empty();
}

Status QuotaLedger::SettleAll() {
  ASSIGN_OR_RETURN(const auto shards, LoadQuotaShards(kv_));
  Admission found;
  for (const auto& [key, shard] : shards) found.shards.emplace_back(key, Shard{shard.counter});
  Finish(found);
  return Settle();
}

Status QuotaLedger::SettleShards(std::optional<Ino> quota) {
  std::vector<NamedShard> all;
  {
    const MutexLock lock(mutex_);
    for (const auto& [key, shard] : unsettled_) {
      if (!quota || shard.counter.directory == *quota) all.emplace_back(key, shard);
    }
  }
  for (std::span<const NamedShard> rest = all; !rest.empty();) {
    const auto some = rest.first(std::min(rest.size(), kBatchPlacesMax - 1));
    rest = rest.subspan(some.size());
    std::vector<CounterMove> moves;
    for (const auto& [key, shard] : some) moves.push_back({key, keys::UsedInQuota(shard.counter)});
    ASSIGN_OR_RETURN(const bool are_gone, MoveCounters(kv_, std::move(moves)));
    if (!are_gone) {
      Finish({.credit = {}, .shards = {some.begin(), some.end()}, .holds = {}});
      continue;
    }
    const MutexLock lock(mutex_);
    for (const auto& [key, shard] : some) {
      const auto known = unsettled_.find(key);
      if (known != unsettled_.end() && known->second.change == shard.change)
        unsettled_.erase(known);
    }
  }
  return {};
}

}  // namespace metaring::fusefs
