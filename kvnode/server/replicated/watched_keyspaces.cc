// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/replicated/watched_keyspaces.h"

#include <algorithm>
#include <utility>

namespace metaring::server {

WatchedKeyspace::Waiter::Waiter(WatchedKeyspace& keyspace, uint64_t watcher, int64_t now_ns)
    : keyspace_(keyspace) {
  const MutexLock lock(keyspace_.mutex_);
  keyspace_.polled_at_ns_ = now_ns;
  auto [earlier, end] = keyspace_.waiters_.equal_range(watcher);
  for (; watcher != 0 && earlier != end; ++earlier) {
    earlier->second->ended_ = true;
    earlier->second->Wake();
  }
  place_ = keyspace_.waiters_.emplace(watcher, this);
}

WatchedKeyspace::Waiter::~Waiter() {
  const MutexLock lock(keyspace_.mutex_);
  keyspace_.waiters_.erase(place_);
}

std::optional<WatchedKeyspace::Waiter::Due> WatchedKeyspace::Waiter::FindDue(
    std::span<const watch::SlotPosition> slots, int64_t now_ns) {
  const MutexLock lock(keyspace_.mutex_);
  if (ended_ || keyspace_.closed_) return std::nullopt;
  keyspace_.polled_at_ns_ = now_ns;
  is_woken_ = false;
  Due due;
  for (size_t i = 0; i < slots.size(); ++i) {
    Head& head = keyspace_.heads_[slots[i].slot.value()];
    head.polled = true;
    const bool is_current = head.read_last == head.last && now_ns < head.current_until_ns;
    if (is_current && head.last == slots[i].position) {
      due.at_end.emplace_back(i, head.read_hash);
    } else {
      due.to_read.push_back(i);
    }
  }
  return due;
}

void WatchedKeyspace::Waiter::Wait(std::chrono::nanoseconds timeout) {
  const MutexLock lock(keyspace_.mutex_);
  if (!is_woken_) woken_.WaitFor(keyspace_.mutex_, timeout);
}

void WatchedKeyspace::Waiter::Wake() {
  if (!std::exchange(is_woken_, true)) woken_.NotifyAll();
}

void WatchedKeyspace::WakeAll() {
  for (const auto& [watcher, waiter] : waiters_) waiter->Wake();
}

void WatchedKeyspace::NoteRead(SlotId slot, const state::ChangeList& list, int64_t now_ns) {
  const MutexLock lock(mutex_);
  Head& head = heads_[slot.value()];
  head.last = std::max(head.last, list.last);
  head.read_last = list.last;
  head.read_hash = list.hash.value_or(0);
  head.current_until_ns = now_ns + std::chrono::nanoseconds(kWatchRecheck).count();
}

void WatchedKeyspace::NoteElsewhere(SlotId slot) {
  const MutexLock lock(mutex_);
  Head& head = heads_[slot.value()];
  head.polled = false;
  // The other polls of the slot must leave too, and no change will wake them any more.
  if (std::exchange(head.current_until_ns, INT64_MIN) != INT64_MIN) WakeAll();
}

void WatchedKeyspace::NoteGrown(SlotId slot, uint64_t last) {
  const MutexLock lock(mutex_);
  if (slot.value() >= heads_.size()) return;
  Head& head = heads_[slot.value()];
  head.last = std::max(head.last, last);
  if (head.polled) WakeAll();
}

void WatchedKeyspace::Close() {
  const MutexLock lock(mutex_);
  closed_ = true;
  WakeAll();
}

int64_t WatchedKeyspace::polled_at_ns() const {
  const MutexLock lock(mutex_);
  return polled_at_ns_;
}

std::shared_ptr<WatchedKeyspace> WatchedKeyspaces::Open(KeyspaceId keyspace, uint32_t ring_size) {
  const MutexLock lock(mutex_);
  if (closed_) return nullptr;
  std::shared_ptr<WatchedKeyspace>& watched = keyspaces_[keyspace];
  if (watched == nullptr) watched = std::make_shared<WatchedKeyspace>(ring_size);
  return watched;
}

std::shared_ptr<WatchedKeyspace> WatchedKeyspaces::Find(KeyspaceId keyspace) const {
  const MutexLock lock(mutex_);
  const auto found = keyspaces_.find(keyspace);
  return found == keyspaces_.end() ? nullptr : found->second;
}

int64_t WatchedKeyspaces::PolledAtNanos(KeyspaceId keyspace) const {
  const auto watched = Find(keyspace);
  return watched == nullptr ? INT64_MIN : watched->polled_at_ns();
}

void WatchedKeyspaces::NoteGrown(state::Scope scope, uint64_t last) const {
  if (const auto watched = Find(scope.keyspace)) watched->NoteGrown(scope.slot, last);
}

void WatchedKeyspaces::ForgetBefore(int64_t time_ns) {
  const MutexLock lock(mutex_);
  std::erase_if(keyspaces_, [time_ns](const auto& each) {
    return each.second.use_count() == 1 && each.second->polled_at_ns() < time_ns;
  });
}

void WatchedKeyspaces::Close() {
  const MutexLock lock(mutex_);
  closed_ = true;
  for (const auto& [id, watched] : keyspaces_) watched->Close();
}

bool WatchedKeyspaces::closed() const {
  const MutexLock lock(mutex_);
  return closed_;
}

}  // namespace metaring::server
