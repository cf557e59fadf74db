// SPDX-License-Identifier: Apache-2.0
#include "fusefs/vfs/base/invalidator.h"

#include <algorithm>
#include <optional>

#include "kvnode/fiber/now.h"

namespace metaring::fusefs::vfs {

struct Invalidator::Job {
  std::function<void()> send;
  std::optional<std::pair<Ino, Stale>> key;  // in waiting_
  std::optional<Ino> ordered;                // in ordered_
  bool is_sent = false;                      // guarded by mutex_

  bool may_block() const { return !key || key->second != Stale::kAttributes; }
};

void Invalidator::Start() {
  const MutexLock lock(mutex_);
  running_ = true;
}

void Invalidator::Stop(const std::function<void()>& unblock) {
  {
    const MutexLock lock(mutex_);
    running_ = false;
    attributes_.clear();
    queue_.clear();
    waiting_.clear();
    ordered_.clear();
    queued_.NotifyAll();
    sent_.NotifyAll();
  }
  const auto is_sending = [this] {
    const MutexLock lock(mutex_);
    return sending_ > 0;
  };
  while (unblock && is_sending()) unblock();
  {
    // This includes a thread that is only about to be started.
    const MutexLock lock(mutex_);
    while (started_ > 0) sent_.Wait(mutex_);
  }
  threads_.Join();
}

bool Invalidator::is_idle() {
  const MutexLock lock(mutex_);
  return IsIdle();
}

bool Invalidator::CloseIfIdle() {
  const MutexLock lock(mutex_);
  if (IsIdle()) running_ = false;
  return !running_;
}

Invalidator::Ticket Invalidator::Queue(Ino ino, Stale what) {
  std::shared_ptr<Job> job;
  {
    const MutexLock lock(mutex_);
    if (!running_) return nullptr;
    std::shared_ptr<Job>& waiting = waiting_[{ino, what}];
    if (waiting) return waiting;
    job = waiting = std::make_shared<Job>();
    job->key = {ino, what};
    job->send = [this, ino, what] {
      if (what == Stale::kContent) return kernel_.DropPages(ino, 0, 0);
      kernel_.DropAttributes(ino);
    };
    if (!Push(job)) return job;
  }
  StartThread();
  return job;
}

Invalidator::Ticket Invalidator::Queue(std::function<void()> send) {
  auto job = std::make_shared<Job>();
  job->send = std::move(send);
  {
    const MutexLock lock(mutex_);
    if (!running_) return nullptr;
    if (!Push(job)) return job;
  }
  StartThread();
  return job;
}

Invalidator::Ticket Invalidator::QueueInOrder(Ino ino, std::function<void()> send) {
  auto job = std::make_shared<Job>();
  job->send = std::move(send);
  job->ordered = ino;
  {
    const MutexLock lock(mutex_);
    if (!running_) return nullptr;
    const auto [next, is_first] = ordered_.try_emplace(ino);
    if (!next->second) next->second = job;
    if (!is_first || !Push(job)) return next->second;
  }
  StartThread();
  return job;
}

void Invalidator::QueueLoss(std::vector<Ino> inodes, std::vector<Place> names) {
  // Replies that were computed before the loss have reached the kernel by then.
  static constexpr std::chrono::milliseconds kAgainAfter{200};
  std::ranges::sort(inodes);
  Queue([this, inodes = std::move(inodes), names = std::move(names)] {
    for (int round = 0; round < 2; ++round) {
      if (round > 0) fiber::SleepFor(kAgainAfter);
      for (const Ino ino : inodes) Queue(ino, Stale::kContent);
      const auto deadline = fiber::Now() + kWaitMax;
      for (const Place& name : names) {
        AwaitIdleDirectory(name.parent, deadline - fiber::Now());
        kernel_.ExpireEntry(name);
      }
    }
  });
}

bool Invalidator::AwaitIdleDirectory(Ino directory, std::chrono::nanoseconds timeout) const {
  const auto deadline = fiber::Now() + timeout;
  while (fiber::Now() < deadline) {
    if (!kernel_.IsServing(directory)) return true;
    fiber::SleepFor(kPollEvery);
  }
  return false;
}

bool Invalidator::Push(const std::shared_ptr<Job>& job) {
  (job->may_block() ? queue_ : attributes_).push_back(job);
  queued_.NotifyAll();
  const size_t jobs = sending_ + attributes_.size() + queue_.size();
  const bool needs_thread = jobs > started_ && started_ <= kBlockingMax;
  if (needs_thread) ++started_;
  return needs_thread;
}

void Invalidator::StartThread() {
  threads_.StartThread("invalidator", [this] { Run(); });
}

bool Invalidator::Await(const Ticket& ticket, std::chrono::nanoseconds timeout) {
  if (!ticket) return true;
  const auto deadline = fiber::Now() + timeout;
  const MutexLock lock(mutex_);
  while (running_ && !ticket->is_sent) {
    const auto left = deadline - fiber::Now();
    // A cancelled task does not wait any more: it would spin here.
    if (left <= left.zero() || fiber::Cancelled()) return false;
    sent_.WaitFor(mutex_, left);
  }
  return true;
}

std::shared_ptr<Invalidator::Job> Invalidator::Pop() {
  const MutexLock lock(mutex_);
  while (running_ && attributes_.empty() && (queue_.empty() || blocking_ == kBlockingMax))
    queued_.Wait(mutex_);
  if (!running_) {
    --started_;
    sent_.NotifyAll();
    return nullptr;
  }
  // Blocking jobs go first, so that a flood of the others cannot starve them.
  auto& source = queue_.empty() || blocking_ == kBlockingMax ? attributes_ : queue_;
  std::shared_ptr<Job> job = std::move(source.front());
  source.pop_front();
  if (job->may_block()) ++blocking_;
  if (job->key) waiting_.erase(*job->key);
  if (job->ordered) ordered_[*job->ordered] = nullptr;
  ++sending_;
  return job;
}

void Invalidator::NoteSent(Job& job) {
  const MutexLock lock(mutex_);
  job.is_sent = true;
  --sending_;
  if (job.may_block()) --blocking_;
  sent_.NotifyAll();
  const auto next = job.ordered ? ordered_.find(*job.ordered) : ordered_.end();
  if (next == ordered_.end()) return;
  if (next->second) {
    queue_.push_front(next->second);  // for this very thread
  } else {
    ordered_.erase(next);
  }
}

void Invalidator::Run() {
  kernel_.PrepareToNotify();
  while (const std::shared_ptr<Job> job = Pop()) {
    job->send();
    NoteSent(*job);
  }
}

}  // namespace metaring::fusefs::vfs
