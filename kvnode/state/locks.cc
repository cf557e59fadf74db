// SPDX-License-Identifier: Apache-2.0
#include "kvnode/state/locks.h"

#include <algorithm>
#include <utility>

#include "kvnode/base/plant.h"

namespace metaring::state {
namespace {

using Modes = uint8_t;  // bits
constexpr Modes kShared = 1;
constexpr Modes kAdds = 2;
constexpr Modes kMaxes = 4;
constexpr Modes kExclusive = 8;

struct KeyLock {
  Modes modes = 0;
  LockHolder holder;
};

struct Wanted {
  ByteView key;
  Modes modes = 0;
};

bool Writes(Modes modes) {
  return modes != kShared;
}

// Who does two things with a key goes with nobody.
bool GoTogether(Modes a, Modes b) {
  return a == b && (a == kShared || a == kAdds || a == kMaxes);
}

Modes ModeOf(Op::Kind kind) {
  if (kind == Op::Kind::kAdd) return kAdds;
  return kind == Op::Kind::kMax ? kMaxes : kExclusive;
}

// Each key once. The one place that says that what is compared is locked.
std::vector<Wanted> WantedBy(const Transaction& transaction) {
  std::vector<Wanted> all;
  all.reserve(transaction.compares.size() + transaction.then_ops.size());
  for (const Compare& compare : transaction.compares) {
    if (IsPlanted(Plant::kCompareNotLocked)) break;
    if (compare.kind != Compare::Kind::kRangeEmpty) all.push_back({compare.key, kShared});
  }
  for (const Op& op : transaction.then_ops) all.push_back({op.key, ModeOf(op.kind)});
  std::sort(all.begin(), all.end(), [](const Wanted& a, const Wanted& b) { return a.key < b.key; });
  size_t kept = 0;
  for (const Wanted& wanted : all) {
    if (kept > 0 && all[kept - 1].key == wanted.key) {
      all[kept - 1].modes |= wanted.modes;
    } else {
      all[kept++] = wanted;
    }
  }
  all.resize(kept);
  return all;
}

Bytes EncodeLocks(const std::vector<KeyLock>& locks) {
  Bytes raw;
  for (const KeyLock& lock : locks) {
    AppendU8(raw, lock.modes);
    AppendTxnId(raw, lock.holder.id);
    AppendBigU16(raw, lock.holder.home.value());
  }
  return raw;
}

Result<std::vector<KeyLock>> DecodeLocks(ByteView raw) {
  std::vector<KeyLock> locks;
  Reader reader(raw);
  while (reader.ok() && !reader.Done()) {
    KeyLock lock;
    lock.modes = reader.U8();
    lock.holder.id = TakeTxnId(reader);
    lock.holder.home = SlotId(reader.BigU16());
    locks.push_back(lock);
  }
  if (!reader.ok()) return Fail(ErrorCode::kCorrupt, "a key's lock record is corrupt");
  return locks;
}

Result<std::vector<KeyLock>> LocksOf(const store::View& view, ByteView lock_key) {
  ASSIGN_OR_RETURN(const auto raw, view.Get(lock_key));
  if (!raw) return std::vector<KeyLock>();
  return Unseal(lock_key, *raw, DecodeLocks);
}

struct RangeLock {
  LockHolder holder;
  Bytes begin;
  Bytes end;
  bool Has(ByteView key) const {
    return end.empty() ? key.starts_with(begin) : key >= begin && key < end;
  }
};

// There are few: each is a transaction that needs a range to be empty, and is under way.
Result<std::vector<RangeLock>> RangeLocksOf(const store::View& view, Scope scope) {
  std::vector<RangeLock> locks;
  const Bytes range = StoreKey(scope, KeyKind::kRangeLock, "");
  const auto cursor = view.NewCursor();
  for (cursor->SeekPrefix(range); cursor->Valid(); cursor->Next()) {
    Reader name(cursor->key().substr(kScopePrefixBytes));
    ASSIGN_OR_RETURN(const ByteView value, Unseal(cursor->key(), cursor->value()));
    Reader reader(value);
    RangeLock lock;
    lock.holder.id = TakeTxnId(name);
    lock.holder.home = SlotId(reader.BigU16());
    lock.begin = Bytes(reader.LengthPrefixed());
    lock.end = Bytes(reader.LengthPrefixed());
    if (!name.ok() || !reader.Done()) {
      return Damaged(cursor->key(), "is not a valid range lock");
    }
    locks.push_back(std::move(lock));
  }
  RETURN_IF_ERROR(cursor->status());
  return locks;
}

Bytes RangeLockKey(Scope scope, TxnId id, size_t number) {
  Bytes key = TxnKey(scope, KeyKind::kRangeLock, id);
  AppendBigU32(key, static_cast<uint32_t>(number));
  return key;
}

class Holders {
 public:
  explicit Holders(size_t named_max) : named_max_(named_max) {}
  void Add(const LockHolder& holder) {
    const bool known = std::find(all_.begin(), all_.end(), holder) != all_.end();
    if (!known && all_.size() < named_max_) all_.push_back(holder);
  }
  std::vector<LockHolder> Take() { return std::move(all_); }

 private:
  const size_t named_max_;
  std::vector<LockHolder> all_;
};

// Adds who writes in [begin, end).
Status AddWriters(Holders& holders, const store::View& view, Scope scope, ByteView begin,
                  ByteView end, std::optional<TxnId> own) {
  const Bytes from = StoreKey(scope, KeyKind::kKeyLock, begin);
  const Bytes to = end.empty() ? PrefixEnd(from) : StoreKey(scope, KeyKind::kKeyLock, end);
  const auto cursor = view.NewCursor();
  for (cursor->Seek(from, to); cursor->Valid(); cursor->Next()) {
    ASSIGN_OR_RETURN(const std::vector<KeyLock> locks,
                     Unseal(cursor->key(), cursor->value(), DecodeLocks));
    for (const KeyLock& lock : locks) {
      if (Writes(lock.modes) && lock.holder.id != own) holders.Add(lock.holder);
    }
  }
  return cursor->status();
}

}  // namespace

Result<bool> HasLocks(const store::View& view, Scope scope) {
  const auto cursor = view.NewCursor();
  cursor->Seek(StoreKey(scope, KeyKind::kKeyLock, ""),
               PrefixEnd(StoreKey(scope, KeyKind::kRangeLock, "")));
  RETURN_IF_ERROR(cursor->status());
  return cursor->Valid();
}

Result<std::vector<LockHolder>> HoldersInTheWay(const store::View& view, Scope scope,
                                                const Transaction& transaction,
                                                std::optional<TxnId> own) {
  Holders holders(kHoldersNamedMax);
  ASSIGN_OR_RETURN(const std::vector<RangeLock> ranges, RangeLocksOf(view, scope));
  for (const Wanted& wanted : WantedBy(transaction)) {
    ASSIGN_OR_RETURN(const std::vector<KeyLock> locks,
                     LocksOf(view, StoreKey(scope, KeyKind::kKeyLock, wanted.key)));
    for (const KeyLock& lock : locks) {
      if (lock.holder.id != own && !GoTogether(lock.modes, wanted.modes)) holders.Add(lock.holder);
    }
    if (!Writes(wanted.modes)) continue;
    for (const RangeLock& range : ranges) {
      if (range.holder.id != own && range.Has(wanted.key)) holders.Add(range.holder);
    }
  }
  for (const Compare& compare : transaction.compares) {
    if (compare.kind != Compare::Kind::kRangeEmpty) continue;
    RETURN_IF_ERROR(AddWriters(holders, view, scope, compare.key, compare.end, own));
  }
  return holders.Take();
}

Result<std::vector<LockHolder>> WritersOf(const store::View& view, Scope scope, ByteView key) {
  ASSIGN_OR_RETURN(const std::vector<KeyLock> locks,
                   LocksOf(view, StoreKey(scope, KeyKind::kKeyLock, key)));
  std::vector<LockHolder> writers;
  for (const KeyLock& lock : locks) {
    if (Writes(lock.modes)) writers.push_back(lock.holder);
  }
  return writers;
}

Result<std::vector<LockHolder>> WritersIn(const store::View& view, Scope scope, ByteView begin,
                                          ByteView end) {
  Holders holders(SIZE_MAX);
  RETURN_IF_ERROR(AddWriters(holders, view, scope, begin, end, std::nullopt));
  return holders.Take();
}

Status TakeLocks(store::Txn& txn, Scope scope, const LockHolder& holder,
                 const Transaction& transaction) {
  std::vector<std::pair<Bytes, std::vector<KeyLock>>> changed;
  for (const Wanted& wanted : WantedBy(transaction)) {
    Bytes key = StoreKey(scope, KeyKind::kKeyLock, wanted.key);
    ASSIGN_OR_RETURN(std::vector<KeyLock> locks, LocksOf(txn, key));
    locks.push_back({wanted.modes, holder});
    changed.emplace_back(std::move(key), std::move(locks));
  }
  for (const auto& [key, locks] : changed) PutSealed(txn, key, EncodeLocks(locks));
  for (size_t i = 0; i < transaction.compares.size(); ++i) {
    const Compare& compare = transaction.compares[i];
    if (compare.kind != Compare::Kind::kRangeEmpty) continue;
    Bytes raw;
    AppendBigU16(raw, holder.home.value());
    AppendLengthPrefixed(raw, compare.key);
    AppendLengthPrefixed(raw, compare.end);
    PutSealed(txn, RangeLockKey(scope, holder.id, i), raw);
  }
  return {};
}

Status DropLocks(store::Txn& txn, Scope scope, TxnId id, const Transaction& transaction) {
  std::vector<std::pair<Bytes, std::vector<KeyLock>>> changed;
  for (const Wanted& wanted : WantedBy(transaction)) {
    Bytes key = StoreKey(scope, KeyKind::kKeyLock, wanted.key);
    ASSIGN_OR_RETURN(std::vector<KeyLock> locks, LocksOf(txn, key));
    std::erase_if(locks, [&](const KeyLock& lock) { return lock.holder.id == id; });
    changed.emplace_back(std::move(key), std::move(locks));
  }
  for (const auto& [key, locks] : changed) {
    if (locks.empty()) {
      txn.Delete(key);
    } else {
      PutSealed(txn, key, EncodeLocks(locks));
    }
  }
  for (size_t i = 0; i < transaction.compares.size(); ++i) {
    if (transaction.compares[i].kind != Compare::Kind::kRangeEmpty) continue;
    txn.Delete(RangeLockKey(scope, id, i));
  }
  return {};
}

}  // namespace metaring::state
