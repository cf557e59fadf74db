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

uint32_t SizeUpdater::WritesTo(Ino ino) const {
  uint32_t writes = 0;
  parts_.inodes.WithPages(ino, [&](const PageState& pages) { writes = pages.writes(); });
  return writes;
}

// lseek(2) keeps writes out, so only notifications overtake its updates. A read may run beside a
// stream of writes, and then relies on a short READ (cache/page_state.h). A caller that cannot be
// inspected counts as seeking until a write shows that it is not.
Status SizeUpdater::Lower(const Request& request, Ino ino) {
  constexpr int kReaderAttemptsMax = 2;
  if (!MayBeTooLarge(ino)) return {};
  const std::optional<bool> is_seeking = parts_.kernel.IsSeeking(request);
  const uint32_t writes = WritesTo(ino);
  const auto began = fiber::Now();
  for (int attempts = 0;;) {
    const bool must_apply = is_seeking.value_or(WritesTo(ino) == writes);
    const auto left = began + (must_apply ? parts_.wait_max : Invalidator::kWaitMax) - fiber::Now();
    const bool is_over = fiber::Cancelled() || left <= std::chrono::nanoseconds::zero();
    if (!must_apply && (is_over || attempts >= kReaderAttemptsMax)) return {};
    if (is_over) {
      return Fail(ErrorCode::kDeadlineExceeded, "the kernel did not take a shortened file's size");
    }
    if (const auto outcome = Attempt(request, ino, left)) {
      if (*outcome != Kernel::SizeUpdate::kOvertaken) return {};
      ++attempts;
    }
    fiber::SleepFor(Invalidator::kPollEvery);
    if (!MayBeTooLarge(ino)) return {};
  }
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
