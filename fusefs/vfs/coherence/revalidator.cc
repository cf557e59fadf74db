// SPDX-License-Identifier: Apache-2.0
#include "fusefs/vfs/coherence/revalidator.h"

#include <algorithm>
#include <vector>

#include "kvnode/fiber/now.h"

namespace metaring::fusefs::vfs {

void Revalidator::Start() {
  tasks_.SpawnCancellable([this] { Run(); });
}

void Revalidator::Stop() {
  tasks_.Cancel();
  tasks_.Join();
}

void Revalidator::Watch(Ino ino) {
  const int64_t now_ns = parts_.clock.MonotonicNanos();
  const MutexLock lock(mutex_);
  Watched& watched = watched_[ino];
  if (watched.due_ns) return;
  watched.due_ns = std::max(now_ns + kDelayMinNanos, watched.looked_ns + watched.delay_ns);
  if (*watched.due_ns >= wake_at_ns_) return;
  wake_at_ns_ = *watched.due_ns;
  changed_.NotifyAll();
}

std::optional<std::vector<Ino>> Revalidator::AwaitDue() {
  constexpr int64_t kIdleNanos = 3'600'000'000'000;
  constexpr int64_t kBackoffFactor = 4;
  const MutexLock lock(mutex_);
  while (!fiber::Cancelled()) {
    const int64_t now_ns = parts_.clock.MonotonicNanos();
    std::erase_if(watched_, [now_ns](const auto& each) {
      return !each.second.due_ns && now_ns > each.second.looked_ns + 2 * kDelayMaxNanos;
    });
    std::vector<Ino> due;
    int64_t wait_ns = kIdleNanos;
    for (auto& [ino, watched] : watched_) {
      if (!watched.due_ns) continue;
      wait_ns = std::min(wait_ns, *watched.due_ns - now_ns);
      if (*watched.due_ns > now_ns) continue;
      const bool was_quiet = now_ns > watched.looked_ns + 2 * watched.delay_ns + kDelayMinNanos;
      const int64_t delay_ns = was_quiet ? kDelayMinNanos : kBackoffFactor * watched.delay_ns;
      watched = {std::nullopt, now_ns, std::min(delay_ns, kDelayMaxNanos)};
      due.push_back(ino);
    }
    if (!due.empty()) return due;
    // Files that are due at nearly the same time share a pass.
    wait_ns = std::max(wait_ns, kDelayMinNanos / 2);
    wake_at_ns_ = now_ns + wait_ns;
    changed_.WaitFor(mutex_, std::chrono::nanoseconds(wait_ns));
  }
  return std::nullopt;
}

bool Revalidator::Look(Ino ino) {
  constexpr int64_t kOverdueNanos = 1'000'000'000;
  bool is_overdue = false;
  {
    const MutexLock lock(mutex_);
    if (parts_.opens.handles(ino) == 0) {
      watched_.erase(ino);
      return true;
    }
    is_overdue = watched_[ino].delay_ns >= kOverdueNanos;
  }
  const Request request{.began = fiber::Now()};
  const int64_t began_ns = parts_.clock.MonotonicNanos();
  const Result<Inode> inode = parts_.attributes.Of(ino);
  if (!inode) return inode.error().code == ErrorCode::kStale;
  return parts_.pages.Push(request, *inode, is_overdue) && parts_.pages.NoteIfLeased(ino, began_ns);
}

void Revalidator::Run() {
  while (const auto due = AwaitDue()) {
    for (const Ino ino : *due) {
      if (!Look(ino)) Watch(ino);
    }
  }
}

}  // namespace metaring::fusefs::vfs
