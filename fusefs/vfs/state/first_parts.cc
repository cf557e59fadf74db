// SPDX-License-Identifier: Apache-2.0
#include "fusefs/vfs/state/first_parts.h"

#include "kvnode/fiber/now.h"

namespace metaring::fusefs::vfs {

Status FirstParts::Replace(Ino ino, uint32_t thread, const std::function<Status()>& buffer) {
  RETURN_IF_ERROR(TakeTurn());
  FlushLast(ino, thread);
  Status buffered = buffer();
  if (buffered) last_ = Part{ino, thread, fiber::Now()};
  const MutexLock lock(mutex_);
  turn_.End();
  return buffered;
}

Status FirstParts::TakeTurn() {
  const MutexLock lock(mutex_);
  return turn_.Take(mutex_, fiber::Now() + wait_max_, "another append");
}

// The kernel does not say whether a second part follows, but it sends one at once.
void FirstParts::FlushLast(Ino ino, uint32_t thread) {
  constexpr std::chrono::milliseconds kSecondPartWaitMax{50};
  constexpr std::chrono::milliseconds kPollTime{1};
  const auto file = last_ ? files_.Find(last_->ino) : nullptr;
  if (!file) return;
  // A thread has one write at a time, and so has a file.
  const bool has_returned = last_->ino == ino || (thread != 0 && last_->thread == thread);
  const auto deadline = last_->buffered_at + kSecondPartWaitMax;
  while (!has_returned && file->HasPendingAppend() && fiber::Now() < deadline &&
         !fiber::Cancelled()) {
    fiber::SleepFor(kPollTime);
  }
  // The file reports its own errors.
  if (file->HasPendingAppend()) static_cast<void>(file->WriteBack());
}

}  // namespace metaring::fusefs::vfs
