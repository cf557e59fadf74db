// SPDX-License-Identifier: Apache-2.0
#include "fusefs/vfs/state/background.h"

#include <algorithm>
#include <utility>

#include "fusefs/meta/quota.h"
#include "fusefs/meta/quota_ledger.h"
#include "kvnode/base/logging.h"

namespace metaring::fusefs::vfs {
namespace {

constexpr std::chrono::seconds kTick{1};
constexpr std::chrono::hours kIdle{1};
// Long enough for an embedded store to free its buffers, and for SpareMemory to return them.
constexpr int kTicksAfterWork = 25;

}  // namespace

void Background::Listen() {
  parts_.context.usage.NotifyBy([this] { Wake(); });
  parts_.context.directory_quotas->NotifyBy([this] { Wake(); });
  parts_.context.quota->NotifyBy([this] { Ask(&Work::publish); });
}

void Background::Start() {
  thread_.StartThread("background", [this] {
    for (Work work; !work.stop;) {
      work = AwaitWork();
      Do(work);
    }
  });
}

void Background::Stop() {
  Ask(&Work::stop);
  thread_.Join();
}

void Background::Ask(bool Work::*what) {
  const MutexLock lock(mutex_);
  if (!std::exchange(work_.*what, true)) changed_.NotifyAll();
}

void Background::Reclaim(Ino ino) {
  const MutexLock lock(mutex_);
  work_.orphans.push_back(ino);
  changed_.NotifyAll();
}

void Background::Sweep() {
  Ask(&Work::sweep);
}

void Background::Wake() {
  if (!idle_) return;
  const MutexLock lock(mutex_);
  woken_ = true;
  changed_.NotifyAll();
}

bool Background::HasPending() const {
  return parts_.unflushed.files().AnyPending() || !parts_.unflushed.leases().empty() ||
         !parts_.atimes.empty() || !parts_.context.usage.empty() ||
         parts_.context.quota->unpublished() != Usage{} ||
         !parts_.context.directory_quotas->is_settled();
}

Background::Work Background::AwaitWork() {
  // Set before looking: what becomes pending after the look finds it set, and wakes the thread.
  idle_ = true;
  const bool pending = HasPending();
  if (pending) idle_ = false;

  const MutexLock lock(mutex_);
  if (work_.empty() && !woken_) {
    const std::chrono::nanoseconds wait = pending || quiet_ticks_ < kTicksAfterWork ? kTick : kIdle;
    changed_.WaitFor(mutex_, wait);
  }
  const bool is_quiet = !pending && work_.empty() && !woken_;
  quiet_ticks_ = is_quiet ? quiet_ticks_ + 1 : 0;
  idle_ = false;
  woken_ = false;
  return std::exchange(work_, {});
}

void Background::Do(const Work& work) {
  ReclaimAll(work.orphans);
  if (work.sweep) {
    const auto swept = SweepVolume(parts_.context, /*orphans_too=*/false);
    if (!swept) {
      LogWarn("mount", "cannot delete the content of unlinked files: {}", swept.error().message);
    }
  }
  const int64_t now = parts_.context.clock.MonotonicNanos();
  if (work.publish || now - usage_published_at_ >= kUsageAgeMaxNanos) {
    PublishUsage();
    usage_published_at_ = now;
  }
  const bool is_pressed = parts_.unflushed.files().dirty_bytes() > kDirtyBytesMax / 2;
  StorePending(is_pressed || parts_.buffer != nullptr ? now : now - kPendingAgeMaxNanos);
  // Access times are stored in batches, so that reading many files does not put log writes between
  // the changes that programs wait for.
  if (now - atimes_stored_at_ >= kPendingAgeMaxNanos) {
    StoreAtimes(kAtimesPerStep);
    atimes_stored_at_ = now;
  }
  parts_.unflushed.DropUnneededNames();
  spare_memory_.Look(now);
}

void Background::Finish() {
  Work work;
  {
    const MutexLock lock(mutex_);
    work = std::exchange(work_, {});
  }
  ReclaimAll(work.orphans);
  StoreAtimes(PendingAtimes::kEntriesMax);
  PublishUsage();
}

// A flush that fails keeps its changes, and the next fsync or close tries again.
void Background::StorePending(int64_t before_monotonic_nanos) {
  OpenFiles& files = parts_.unflushed.files();
  for (const auto& file : files.PendingBefore(before_monotonic_nanos)) {
    if (const Status stored = file->WriteBack(); !stored) {
      LogDebug("mount", "cannot flush inode {}: {}", file->ino().value(), stored.error().message);
    }
  }
  parts_.unflushed.leases().SurrenderIdle();
  files.DropSettled();
}

void Background::StoreAtimes(size_t count) {
  const auto items = parts_.atimes.BeginStore(count);
  if (items.empty()) return;
  std::vector<Accessed> accessed;
  accessed.reserve(items.size());
  for (const PendingAtimes::Item& item : items) {
    // It may have moved since it was read.
    accessed.push_back({parts_.inodes.Find(item.ref.ino).value_or(item.ref), item.atime,
                        parts_.options.strict_atime});
  }
  // Access times are not worth a second attempt.
  if (const Status stored = fusefs::StoreAtimes(parts_.context, accessed); !stored) {
    LogDebug("mount", "cannot store access times: {}", stored.error().message);
  }
  for (const PendingAtimes::Item& item : items) {
    parts_.unflushed.files().marks().NoteFlush(item.ref.ino);
  }
  parts_.atimes.EndStore(items);
}

void Background::PublishUsage() {
  Quota& quota = *parts_.context.quota;
  const Usage taken = quota.unpublished();
  Status published = parts_.context.usage.Settle(parts_.context.kv);
  if (published) published = parts_.context.directory_quotas->Settle();
  if (published && taken != Usage{} && parts_.buffer != nullptr && parts_.options.shared) {
    published = parts_.buffer->AwaitDurable();
  }
  if (published) return quota.NotePublished(taken);
  LogDebug("mount", "cannot update the usage counters: {}", published.error().message);
}

void Background::ReclaimAll(const std::vector<Ino>& orphans) {
  for (size_t at = 0; at < orphans.size(); at += kOrphansPerStep) {
    const size_t end = std::min(orphans.size(), at + kOrphansPerStep);
    const std::vector<Ino> some(orphans.begin() + static_cast<ptrdiff_t>(at),
                                orphans.begin() + static_cast<ptrdiff_t>(end));
    for (const Ino ino : some) {
      // A process may still hold it by O_PATH and ask for its attributes.
      if (const auto inode = parts_.attributes.Of(ino)) parts_.inodes.MarkErased(ino, *inode);
      parts_.atimes.Forget(ino);
    }
    const Status status = ReclaimOrphans(parts_.context, some);
    for (const Ino ino : some) parts_.opens.Reclaimed(ino);
    if (!status) LogWarn("mount", "cannot reclaim unlinked files: {}", status.error().message);
  }
  if (!orphans.empty()) Sweep();
}

}  // namespace metaring::fusefs::vfs
