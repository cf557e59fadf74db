// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/kernel/invalidator.h"

#include <pthread.h>

#include <optional>

namespace metaring::fusefs::mount {

struct Invalidator::Job {
  std::function<void()> send;
  std::optional<std::pair<Ino, Stale>> key;  // in waiting_
  bool is_sent = false;                      // guarded by mutex_
};

void Invalidator::Start(std::function<void(Ino, Stale)> tell_kernel,
                        std::function<void()> prepare_thread) {
  tell_kernel_ = std::move(tell_kernel);
  prepare_thread_ = std::move(prepare_thread);
  const MutexLock lock(mutex_);
  running_ = true;
}

void Invalidator::Stop(const std::function<void()>& unblock) {
  std::vector<std::thread> threads;
  {
    const MutexLock lock(mutex_);
    running_ = false;
    queue_.clear();
    waiting_.clear();
    threads.swap(threads_);
    queued_.NotifyAll();
    sent_.NotifyAll();
  }
  const auto is_sending = [this] {
    const MutexLock lock(mutex_);
    return sending_ > 0;
  };
  while (unblock && is_sending()) unblock();
  for (std::thread& thread : threads) thread.join();
}

Invalidator::Ticket Invalidator::Queue(Ino ino, Stale what) {
  const MutexLock lock(mutex_);
  if (!running_) return nullptr;
  std::shared_ptr<Job>& job = waiting_[{ino, what}];
  if (job) return job;
  job = std::make_shared<Job>();
  job->send = [this, ino, what] { tell_kernel_(ino, what); };
  job->key = {ino, what};
  Push(job);
  return job;
}

Invalidator::Ticket Invalidator::Queue(std::function<void()> send) {
  auto job = std::make_shared<Job>();
  job->send = std::move(send);
  const MutexLock lock(mutex_);
  if (!running_) return nullptr;
  Push(job);
  return job;
}

void Invalidator::Push(const std::shared_ptr<Job>& job) {
  queue_.push_back(job);
  if (sending_ + queue_.size() > threads_.size() && threads_.size() < kThreadsMax) {
    threads_.emplace_back([this] { Run(); });
  }
  queued_.NotifyOne();
}

bool Invalidator::Await(const Ticket& ticket, std::chrono::nanoseconds timeout) {
  if (!ticket) return true;
  const auto deadline = std::chrono::steady_clock::now() + timeout;
  const MutexLock lock(mutex_);
  while (running_ && !ticket->is_sent) {
    const auto left = deadline - std::chrono::steady_clock::now();
    // A cancelled task does not wait any more: it would spin here.
    if (left <= left.zero() || fiber::Cancelled()) return false;
    sent_.WaitFor(mutex_, left);
  }
  return true;
}

std::shared_ptr<Invalidator::Job> Invalidator::Pop() {
  const MutexLock lock(mutex_);
  while (running_ && queue_.empty()) queued_.Wait(mutex_);
  if (!running_) return nullptr;
  std::shared_ptr<Job> job = std::move(queue_.front());
  queue_.pop_front();
  if (job->key) waiting_.erase(*job->key);
  ++sending_;
  return job;
}

void Invalidator::Run() {
  pthread_setname_np(pthread_self(), "invalidator");
  if (prepare_thread_) prepare_thread_();
  while (const std::shared_ptr<Job> job = Pop()) {
    job->send();
    const MutexLock lock(mutex_);
    job->is_sent = true;
    --sending_;
    sent_.NotifyAll();
  }
}

}  // namespace metaring::fusefs::mount
