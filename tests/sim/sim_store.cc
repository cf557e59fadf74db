// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/sim_store.h"

#include <utility>

#include "kvnode/base/check.h"

namespace metaring::sim {
namespace {

constexpr SlotId kEngineSlot{0xffff};             // strong/group_record.h
constexpr uint64_t kSimReserveBytes = 256 << 10;  // write-back mounts get their grants from it

// Keyspace 0, the cluster map, shares slot 0 with another group and so has no digest.
SlotId SlotOfKey(ByteView key) {
  if (key.starts_with(ByteView("\0\0\0\0\0\0", 6))) return kEngineSlot;
  return SlotId(Reader(key).BigU16());
}

uint64_t DigestOfPair(ByteView key, ByteView value) {
  return Xxh3(value, Xxh3(key));
}

}  // namespace

class SimTxn : public store::Txn {
 public:
  SimTxn(SimStore& store, std::unique_ptr<store::Txn> txn) : store_(store), txn_(std::move(txn)) {}

  Result<std::optional<ByteView>> Get(ByteView key) const override { return txn_->Get(key); }
  std::unique_ptr<store::Cursor> NewCursor() const override { return txn_->NewCursor(); }
  void Put(ByteView key, ByteView value) override {
    Replace(key, value);
    txn_->Put(key, value);
  }
  void PutCopy(ByteView key, ByteView value, ByteView source) override {
    Replace(key, value);
    txn_->PutCopy(key, value, source);
  }
  void Delete(ByteView key) override {
    Forget(key);
    txn_->Delete(key);
  }
  void Commit(uint64_t applied) override {
    txn_->Commit(applied);
    store_.Committed(changes_);
  }

 private:
  void Replace(ByteView key, ByteView value) {
    Forget(key);
    if (SlotOfKey(key) != kEngineSlot) changes_[SlotOfKey(key)] += DigestOfPair(key, value);
  }
  void Forget(ByteView key) {
    if (SlotOfKey(key) == kEngineSlot) return;
    const auto old = txn_->Get(key);
    CHECK(old);
    if (*old) changes_[SlotOfKey(key)] -= DigestOfPair(key, **old);
  }

  SimStore& store_;
  std::unique_ptr<store::Txn> txn_;
  SimStore::Digests changes_;
};

SimStore::SimStore(std::unique_ptr<StoreMedium> medium) : medium_(std::move(medium)) {}

Result<std::unique_ptr<store::View>> SimStore::NewView() const {
  return medium_->store().NewView();
}

Result<std::unique_ptr<store::Txn>> SimStore::Begin() {
  ASSIGN_OR_RETURN(auto txn, medium_->store().Begin());
  return std::make_unique<SimTxn>(*this, std::move(txn));
}

store::Usage SimStore::usage() const {
  store::Usage usage = medium_->store().usage();
  usage.disk_full = full;
  if (usage.bytes_reserve == 0) usage.bytes_reserve = kSimReserveBytes;
  return usage;
}

void SimStore::Committed(const Digests& changes) {
  for (const auto& [slot, change] : changes) digests_[slot] += change;
  if (on_commit) on_commit();
}

void SimStore::BeginFlush() {
  if (!std::exchange(flushing_, true)) medium_->BeginFlush();
}

void SimStore::EndFlush() {
  if (std::exchange(flushing_, false)) medium_->EndFlush();
}

Status SimStore::Flush() {
  EndFlush();
  BeginFlush();
  EndFlush();
  return {};
}

void SimStore::Crash() {
  flushing_ = false;
  medium_->Crash();
  digests_.clear();
  const auto view = medium_->store().NewView();
  CHECK(view);
  const auto cursor = (*view)->NewCursor();
  for (cursor->Seek(Bytes(1, '\0'), {}); cursor->Valid(); cursor->Next()) {
    if (SlotOfKey(cursor->key()) == kEngineSlot) continue;
    digests_[SlotOfKey(cursor->key())] += DigestOfPair(cursor->key(), cursor->value());
  }
}

void SimStore::Replace(std::unique_ptr<StoreMedium> medium) {
  medium_ = std::move(medium);
  Crash();
}

uint64_t SimStore::DigestOf(SlotId slot) const {
  const auto at = digests_.find(slot);
  return at == digests_.end() ? 0 : at->second;
}

}  // namespace metaring::sim
