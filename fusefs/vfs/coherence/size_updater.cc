// SPDX-License-Identifier: Apache-2.0
#include "fusefs/vfs/coherence/size_updater.h"

#include <atomic>
#include <memory>

#include "kvnode/fiber/fiber.h"
#include "kvnode/fiber/now.h"

namespace metaring::fusefs::vfs {

bool SizeUpdater::MayBeTooLarge(Ino ino) const {
  bool is_doubted = false;
  parts_.inodes.WithPages(ino, [&](const PageState& pages) {
    is_doubted = pages.size_doubts() || pages.IsRaisedTooFar();
  });
  return is_doubted;
}

// lseek(2) keeps writes out, so only notifications overtake its updates. A read may run beside a
// stream of writes, and then relies on a short READ (cache/page_state.h).
Status SizeUpdater::Lower(const Request& request, Ino ino) {
  constexpr int kReaderAttemptsMax = 2;
  if (request.thread == 0 || !MayBeTooLarge(ino)) return {};
  const bool is_seeking = parts_.kernel.IsSeeking(request).value_or(false);
  const auto deadline = fiber::Now() + (is_seeking ? parts_.wait_max : Invalidator::kWaitMax);
  for (int attempts = 0; !fiber::Cancelled() && fiber::Now() < deadline;) {
    if (const auto outcome = Attempt(request, ino, deadline - fiber::Now())) {
      if (*outcome != Kernel::SizeUpdate::kOvertaken) return {};
      if (!is_seeking && ++attempts == kReaderAttemptsMax) return {};
    }
    fiber::SleepFor(Invalidator::kPollEvery);
    if (!MayBeTooLarge(ino)) return {};
  }
  if (!is_seeking) return {};
  return Fail(ErrorCode::kDeadlineExceeded, "the kernel did not take a shortened file's size");
}

std::optional<Kernel::SizeUpdate> SizeUpdater::Attempt(const Request& request, Ino ino,
                                                       std::chrono::nanoseconds timeout) {
  {
    const MutexLock lock(mutex_);
    if (running_.size() == kRunningMax || !running_.insert(ino).second) return std::nullopt;
  }
  const auto outcome =
      std::make_shared<std::atomic<Kernel::SizeUpdate>>(Kernel::SizeUpdate::kUnavailable);
  const auto ticket = parts_.invalidator.Queue([this, request, ino, outcome] {
    *outcome = Send(request, ino);
    const MutexLock lock(mutex_);
    running_.erase(ino);
  });
  if (!parts_.invalidator.Await(ticket, timeout)) return std::nullopt;
  return outcome->load();
}

Kernel::SizeUpdate SizeUpdater::Send(const Request& request, Ino ino) {
  std::optional<uint32_t> doubts;
  bool is_raised = false;
  parts_.inodes.WithPages(ino, [&](const PageState& pages) {
    doubts = pages.size_doubts();
    is_raised = pages.IsRaisedTooFar();
  });
  if (is_raised) return Kernel::SizeUpdate::kOvertaken;
  const Kernel::SizeUpdate outcome = parts_.kernel.UpdateSize(request, ino);
  if (outcome == Kernel::SizeUpdate::kApplied)
    parts_.inodes.WithPages(ino, [&](PageState& pages) { pages.NoteSizeLowered(doubts); });
  return outcome;
}

}  // namespace metaring::fusefs::vfs
