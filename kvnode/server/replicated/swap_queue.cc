// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/replicated/swap_queue.h"

#include <algorithm>
#include <chrono>
#include <utility>

namespace metaring::server {
namespace {

constexpr size_t kContestsMax = 16'384;
constexpr size_t kLosersOfKeyMax = 256;
// One with a version from before its turn, one to a swap that was in flight, and one more.
constexpr int kLossesInTurnMax = 3;
constexpr int64_t kLoserKeptWaits = 5;

// Clients back off, so the next pause can be longer than the last one. Their reads can
// also wait for the winner's commit.
int64_t PatienceFor(int64_t pause_ns, int64_t swap_ns) {
  constexpr int64_t kPatienceNanosMin = 20'000'000;
  return std::min(kPatienceNanosMin + 4 * pause_ns, SwapQueue::kWaitNanosMax) + 2 * swap_ns;
}

}  // namespace

std::optional<Swap> SwapOf(KeyspaceId keyspace, const state::Transaction& transaction) {
  if (transaction.compares.empty()) return std::nullopt;
  const state::Compare& first = transaction.compares.front();
  const auto replaces = [&](const state::Op& op) {
    return op.key == first.key &&
           (op.kind == state::Op::Kind::kPut || op.kind == state::Op::Kind::kDelete);
  };
  // No record has that version: the client only asks for the outcome of an earlier request.
  if (first.kind != state::Compare::Kind::kVersion || first.version >= INT64_MAX) {
    return std::nullopt;
  }
  const bool is_probe = transaction.then_ops.empty();
  if (!is_probe && std::ranges::none_of(transaction.then_ops, replaces)) return std::nullopt;
  return Swap{.key_hash = Xxh3(first.key, keyspace.value()),
              .version = first.version,
              .client = transaction.request_id ? transaction.request_id->client : 0,
              .is_probe = is_probe};
}

// A swap that stops waiting can take the turn of another, so the limit must cover several turns.
int64_t SwapQueue::Contest::WaitNanosMax() const {
  constexpr int64_t kSwapsAwaited = 20;
  return std::clamp(kSwapsAwaited * swap_ns, kWaitNanosMax, 10 * kWaitNanosMax);
}

bool SwapQueue::Contest::IsOver(int64_t now_ns) const {
  return swaps == 0 && losers.empty() && reserved_until_ns <= now_ns;
}

// Clients resend a request that waits for long. Only the last copy's reply reaches them.
bool SwapQueue::Contest::IsRepeatOfLoss(const Swap& swap) const {
  const auto loser = std::ranges::find(losers, swap.client, &Loser::client);
  return IsSlow() && loser != losers.end() && swap.version != 0 && swap.version <= loser->version;
}

void SwapQueue::Enter(Swap& swap) {
  const int64_t now_ns = clock_.MonotonicNanos();
  const MutexLock lock(mutex_);
  Contest& contest = contests_[swap.key_hash];
  const int64_t until_ns = now_ns + contest.WaitNanosMax();
  ++contest.swaps;
  const auto loser = std::ranges::find(contest.losers, swap.client, &Loser::client);
  if (loser != contest.losers.end() && swap.version > loser->version) {
    loser->pause_ns = now_ns - loser->lost_at_ns;
    if (loser->losses >= kLossesForPriority) loser->has_priority_until_ns = until_ns;
  }
  while (!fiber::Cancelled() && !contest.IsRepeatOfLoss(swap)) {
    const int64_t wait_ns = std::min(DelayNanos(contest, swap), until_ns - clock_.MonotonicNanos());
    if (wait_ns <= 0) break;
    // Each time, because another request of the client may have used up the place.
    if (contest.IsSlow()) GivePlace(contest, swap, until_ns);
    if (!contest.changed) contest.changed.emplace();
    contest.changed->WaitFor(mutex_, std::chrono::nanoseconds(wait_ns));
  }
  if (swap.is_exclusive) ++contest.exclusive;
  swap.entered_at_ns = clock_.MonotonicNanos();
}

// While swaps are slow, earning a turn by losses would use up the client's timeout.
void SwapQueue::GivePlace(Contest& contest, const Swap& swap, int64_t until_ns) {
  Loser* const loser = FindOrAddLoser(contest, swap.client);
  if (loser == nullptr || loser->losses >= kLossesForPriority) return;
  if (swap.version <= loser->version) return;
  loser->losses = kLossesForPriority;
  loser->lost_at_ns = clock_.MonotonicNanos();
  loser->has_priority_until_ns = until_ns;
}

SwapQueue::Loser* SwapQueue::FindOrAddLoser(Contest& contest, uint64_t client) {
  const auto known = std::ranges::find(contest.losers, client, &Loser::client);
  if (known != contest.losers.end()) return &*known;
  if (contests_.size() > kContestsMax || contest.losers.size() == kLosersOfKeyMax) return nullptr;
  return &contest.losers.emplace_back(Loser{.client = client});
}

void SwapQueue::Share(Swap& swap) {
  const MutexLock lock(mutex_);
  Contest& contest = contests_.at(swap.key_hash);
  if (std::exchange(swap.is_exclusive, false)) --contest.exclusive;
  if (contest.changed) contest.changed->NotifyAll();
}

void SwapQueue::Leave(const Swap& swap, bool has_lost) {
  const MutexLock lock(mutex_);
  Contest& contest = contests_.at(swap.key_hash);
  if (swap.is_exclusive) --contest.exclusive;
  const int64_t took_ns = std::min(clock_.MonotonicNanos() - swap.entered_at_ns, kWaitNanosMax);
  contest.swap_ns += (took_ns - contest.swap_ns) / 4;
  if (has_lost) {
    NoteLoss(contest, swap);
  } else if (!contest.IsRepeatOfLoss(swap)) {
    if (swap.is_probe && !contest.losers.empty()) {
      // The swap that follows the probe needs about that long to take its locks.
      contest.reserved_until_ns = clock_.MonotonicNanos() + 2 * contest.swap_ns;
    }
    std::erase_if(contest.losers, [&](const Loser& each) { return each.client == swap.client; });
  }
  if (contest.changed) contest.changed->NotifyAll();
  --contest.swaps;
  if (contest.IsOver(clock_.MonotonicNanos())) contests_.erase(swap.key_hash);
}

void SwapQueue::NoteLoss(Contest& contest, const Swap& swap) {
  Loser* const loser = FindOrAddLoser(contest, swap.client);
  if (loser == nullptr) return;
  // A client that does not read the key again cannot win, however long the others wait.
  if (swap.version <= loser->version) return;
  loser->version = swap.version;
  loser->lost_at_ns = clock_.MonotonicNanos();
  const bool had_turn = loser->has_priority_until_ns > loser->lost_at_ns &&
                        DelayNanos(contest, {.client = swap.client}) == 0;
  if (loser->losses < kLossesForPriority || had_turn) ++loser->losses;
  // While swaps are slow, further losses would use up the client's timeout.
  if (contest.IsSlow() && loser->losses > 1) {
    loser->losses = std::max(loser->losses, kLossesForPriority);
  }
  // It loses to writes that do not queue, such as plain puts, so waiting for it helps nobody.
  if (loser->losses == kLossesForPriority + kLossesInTurnMax) return contest.losers.clear();
  const bool is_awaited =
      loser->losses >= kLossesForPriority && loser->pause_ns < contest.WaitNanosMax();
  loser->has_priority_until_ns =
      is_awaited ? loser->lost_at_ns + PatienceFor(loser->pause_ns, contest.swap_ns) : 0;
}

int64_t SwapQueue::DelayNanos(const Swap& swap) const {
  const MutexLock lock(mutex_);
  const auto contest = contests_.find(swap.key_hash);
  return contest == contests_.end() ? 0 : DelayNanos(contest->second, swap);
}

int64_t SwapQueue::DelayNanos(const Contest& contest, const Swap& swap) const {
  if ((swap.is_exclusive || swap.is_probe) && contest.exclusive > 0) return kWaitNanosMax;
  const int64_t now_ns = clock_.MonotonicNanos();
  if (now_ns < contest.reserved_until_ns) return contest.reserved_until_ns - now_ns;
  for (const Loser& loser : contest.losers) {
    if (loser.has_priority_until_ns <= now_ns) continue;
    return loser.client == swap.client ? 0 : loser.has_priority_until_ns - now_ns;
  }
  return 0;
}

void SwapQueue::Sweep() {
  const int64_t now_ns = clock_.MonotonicNanos();
  const MutexLock lock(mutex_);
  for (auto at = contests_.begin(); at != contests_.end();) {
    Contest& contest = at->second;
    const int64_t oldest_ns = now_ns - kLoserKeptWaits * contest.WaitNanosMax();
    std::erase_if(contest.losers, [&](const Loser& each) { return each.lost_at_ns < oldest_ns; });
    at = contest.IsOver(now_ns) ? contests_.erase(at) : std::next(at);
  }
}

}  // namespace metaring::server
