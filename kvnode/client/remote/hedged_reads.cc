// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/remote/hedged_reads.h"

#include <algorithm>

namespace metaring::client {
namespace {

constexpr std::chrono::milliseconds kHedgeTick{20};
constexpr size_t kHedgeCopiesMax = 5;

}  // namespace

void HedgedReads::Read::StartCopy() {
  const std::shared_ptr<PendingCall> copy = BeginCopy();
  if (copy == nullptr) return;
  {
    const MutexLock lock(mutex_);
    if (!cancelled_) return copies_.push_back(copy);
  }
  copy->Cancel();
}

void HedgedReads::Read::Cancel() {
  std::vector<std::weak_ptr<PendingCall>> copies;
  {
    const MutexLock lock(mutex_);
    cancelled_ = true;
    copies.swap(copies_);
  }
  for (const auto& each : copies) {
    if (const auto copy = each.lock(); copy != nullptr) copy->Cancel();
  }
}

bool HedgedReads::Read::End() {
  if (ended_.exchange(true)) return false;
  const int64_t took_us = std::chrono::duration_cast<std::chrono::microseconds>(
                              std::chrono::steady_clock::now() - began_)
                              .count();
  // Concurrent updates may overwrite each other, which an average can bear.
  const int64_t average_us = owner_->average_us_.load(std::memory_order_relaxed);
  owner_->average_us_.store(average_us + (took_us - average_us) / 16, std::memory_order_relaxed);
  Cancel();
  return true;
}

bool HedgedReads::Read::HedgeIfLate(TimePoint now, std::chrono::microseconds delay) {
  std::shared_ptr<PendingCall> last;
  {
    const MutexLock lock(mutex_);
    if (cancelled_ || copies_.empty() || copies_.size() >= kHedgeCopiesMax) return false;
    if (copies_.size() >= owner_->nodes_.size()) return false;
    if (now - last_began_ < delay) return true;
    last_began_ = now;
    last = copies_.back().lock();
  }
  const std::vector<size_t> slow = last != nullptr ? last->AwaitedNodes() : std::vector<size_t>();
  if (slow.empty()) return true;
  // The next copy, and other requests for a moment, go to the other replicas.
  for (const size_t node : slow) owner_->nodes_.NoteDown(node);
  StartCopy();
  return true;
}

void HedgedReads::Watch(std::weak_ptr<Read> read) {
  {
    const MutexLock lock(mutex_);
    watched_.push_back(std::move(read));
    if (std::exchange(ticking_, true)) return;
  }
  StartTimer();
}

void HedgedReads::StartTimer() {
  nodes_.StartDelay(kHedgeTick, [self = shared_from_this()] { self->Tick(); });
}

void HedgedReads::Tick() {
  std::vector<std::weak_ptr<Read>> reads;
  {
    const MutexLock lock(mutex_);
    reads.swap(watched_);
  }
  const TimePoint now = std::chrono::steady_clock::now();
  const auto delay = std::max<std::chrono::microseconds>(
      delay_min_, std::chrono::microseconds(4 * average_us_.load(std::memory_order_relaxed)));
  std::erase_if(reads, [&](const std::weak_ptr<Read>& each) {
    const std::shared_ptr<Read> read = each.lock();
    return read == nullptr || !read->HedgeIfLate(now, delay);
  });
  {
    const MutexLock lock(mutex_);
    watched_.insert(watched_.end(), reads.begin(), reads.end());
    ticking_ = !watched_.empty();
    if (!ticking_) return;
  }
  StartTimer();
}

}  // namespace metaring::client
