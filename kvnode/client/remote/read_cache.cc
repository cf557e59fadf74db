// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/remote/read_cache.h"

#include "kvnode/state/versions.h"

namespace metaring::client {

size_t ReadCache::Entry::cost() const {
  return kEntryCost + name.size() + (record ? state::BytesOf(*record) : 0);
}

std::optional<ReadCache::MaybeRecord> ReadCache::Find(ByteView key) {
  if (!enabled()) return std::nullopt;
  const MutexLock lock(mutex_);
  const Entry* const entry = entries_.Use(key);
  if (entry == nullptr) return std::nullopt;
  if (entry->until_nanos <= clock_.MonotonicNanos()) {
    Erase(key);
    return std::nullopt;
  }
  return entry->record;
}

ReadCache::Ticket ReadCache::Begin(ByteView key) const {
  if (!enabled()) return {};
  const MutexLock lock(mutex_);
  return {writes_[ShareOf(key)], clock_.MonotonicNanos()};
}

void ReadCache::Keep(const Ticket& ticket, ByteView key, const MaybeRecord& record) {
  if (!enabled()) return;
  const MutexLock lock(mutex_);
  if (ticket.writes != writes_[ShareOf(key)]) return;
  Erase(key);
  const int64_t ttl_nanos = std::chrono::nanoseconds(options_.ttl).count();
  Entry entry{Bytes(key), record, ticket.began_nanos + ttl_nanos};
  if (entry.cost() > options_.bytes_max / 4) return;  // it would drive out too much
  bytes_ += entry.cost();
  entries_.Insert(std::move(entry));
  while (bytes_ > options_.bytes_max) Erase(entries_.oldest().key());
}

void ReadCache::Drop(ByteView key) {
  if (!enabled()) return;
  const MutexLock lock(mutex_);
  ++writes_[ShareOf(key)];
  Erase(key);
}

size_t ReadCache::bytes() const {
  const MutexLock lock(mutex_);
  return bytes_;
}

void ReadCache::Erase(ByteView key) {
  const Entry* const entry = entries_.Peek(key);
  if (entry == nullptr) return;
  bytes_ -= entry->cost();
  entries_.Erase(key);
}

}  // namespace metaring::client
