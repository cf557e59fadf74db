// SPDX-License-Identifier: Apache-2.0
#include "fusefs/vfs/state/first_parts.h"

#include "kvnode/fiber/now.h"

namespace metaring::fusefs::vfs {

Status FirstParts::Replace(Ino ino, uint32_t thread, const std::function<Status()>& buffer) {
  RETURN_IF_ERROR(TakeTurn());
  FlushLast(ino, thread);
  Status buffered = buffer();
  if (buffered) last_ = ino;
  const MutexLock lock(mutex_);
  turn_.End();
  return buffered;
}

Status FirstParts::TakeTurn() {
  const MutexLock lock(mutex_);
  return turn_.Take(mutex_, fiber::Now() + wait_max_, "another append");
}

void FirstParts::FlushLast(Ino ino, uint32_t thread) {
  const auto file = last_ ? files_.Find(*last_) : nullptr;
  if (!file) return;
  // A thread has one write at a time, and so has a file.
  file->ExpectNoSecondPart(*last_ == ino ? std::nullopt : std::optional(thread));
  // The file reports its own errors.
  if (file->HasPendingAppend()) static_cast<void>(file->WriteBack());
}

}  // namespace metaring::fusefs::vfs
