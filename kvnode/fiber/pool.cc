// SPDX-License-Identifier: Apache-2.0
//
// Pool: fibers that are kept for the next task, and the thread that serves timers.
#include <pthread.h>

#include <algorithm>
#include <utility>

#include "kvnode/base/check.h"
#include "kvnode/fiber/pool_core.h"

namespace metaring::fiber {
namespace {

class FunctionTask : public Task {
 public:
  explicit FunctionTask(std::function<void()> body) : body_(std::move(body)) {}
  void Run() override {
    body_();
    delete this;
  }

 private:
  const std::function<void()> body_;
};

void EndFibers(const std::vector<Fiber*>& idle) {
  for (Fiber* const fiber : idle) {
    fiber->End();
    delete fiber;
  }
}

}  // namespace

PoolCore::~PoolCore() {
  MutexLock lock(mutex_);
  CHECK(live_ == 0);
  EndFibers(idle_);
}

void PoolCore::Start(const std::string& thread_name) {
  thread_ = std::thread([this, thread_name] {
    pthread_setname_np(pthread_self(), thread_name.substr(0, 15).c_str());
    Serve();
  });
}

void PoolCore::Stop() {
  {
    MutexLock lock(mutex_);
    while (live_ > 0) ended_.Wait(mutex_);
    stop_ = true;
    changed_.NotifyOne();
  }
  if (thread_.joinable()) thread_.join();
}

size_t PoolCore::live() const {
  MutexLock lock(mutex_);
  return live_;
}

size_t PoolCore::idle() const {
  MutexLock lock(mutex_);
  return idle_.size();
}

Fiber& PoolCore::Take(Task& task) {
  Fiber* fiber = nullptr;
  {
    MutexLock lock(mutex_);
    ++live_;
    if (!idle_.empty()) {
      fiber = idle_.back();
      idle_.pop_back();
      idle_min_ = std::min(idle_min_, idle_.size());
    }
  }
  if (fiber == nullptr) fiber = new Fiber(*this);
  fiber->Give(task);
  return *fiber;
}

void PoolCore::GiveBack(Fiber& fiber) {
  MutexLock lock(mutex_);
  idle_.push_back(&fiber);
  if (idle_.size() > options_.idle_max && spares_end_ == TimedWait::TimePoint::max()) {
    spares_end_ = Now() + kSpareTime;
    idle_min_ = idle_.size();
    changed_.NotifyOne();
  }
  // With the mutex held, so that the pool is still there.
  if (--live_ == 0) ended_.NotifyAll();
}

void PoolCore::EndSpares() {
  const TimedWait::TimePoint now = Now();
  if (now < spares_end_) return;
  const size_t count = idle_min_ - std::min(idle_min_, options_.idle_max);
  const auto end = idle_.begin() + static_cast<ptrdiff_t>(count);
  const std::vector<Fiber*> spares(idle_.begin(), end);
  idle_.erase(idle_.begin(), end);
  idle_min_ = idle_.size();
  spares_end_ = idle_min_ > options_.idle_max ? now + kSpareTime : TimedWait::TimePoint::max();
  mutex_.Unlock();
  EndFibers(spares);
  mutex_.Lock();
}

TimedWait::TimePoint PoolCore::Now() const {
  return options_.time == nullptr ? std::chrono::steady_clock::now() : options_.time->Now();
}

void PoolCore::Hand(Fiber& fiber) {
  // First: behind the mutex the fiber may have ended, and the pool with it.
  if (options_.time != nullptr) options_.time->WakeAt(Now());
  MutexLock lock(mutex_);
  handed_.push_back(&fiber);
  changed_.NotifyOne();
}

void PoolCore::AddTimer(TimedWait& wait, TimedWait::TimePoint deadline) {
  if (options_.time != nullptr) options_.time->WakeAt(deadline);
  MutexLock lock(mutex_);
  wait.timer = timers_.emplace(deadline, &wait);
  wait.has_timer = true;
  if (wait.timer == timers_.begin()) changed_.NotifyOne();
}

void PoolCore::RemoveTimer(TimedWait& wait) {
  MutexLock lock(mutex_);
  if (wait.has_timer) timers_.erase(wait.timer);
  wait.has_timer = false;
}

std::vector<Fiber*> PoolCore::TakeHandedAndExpired() {
  std::vector<Fiber*> ready = std::exchange(handed_, {});
  const TimedWait::TimePoint now = Now();
  while (!timers_.empty() && timers_.begin()->first <= now) {
    TimedWait& wait = *timers_.begin()->second;
    timers_.erase(timers_.begin());
    wait.has_timer = false;
    if (!wait.Claim()) continue;
    wait.in_vain = true;
    Fiber* const fiber = wait.fiber;
    if (wait.End()) ready.push_back(fiber);
  }
  return ready;
}

std::vector<Fiber*> PoolCore::TakeReady() {
  MutexLock lock(mutex_);
  EndSpares();
  return TakeHandedAndExpired();
}

std::vector<Fiber*> PoolCore::AwaitReady() {
  MutexLock lock(mutex_);
  for (;;) {
    EndSpares();
    std::vector<Fiber*> ready = TakeHandedAndExpired();
    if (!ready.empty() || stop_) return ready;
    const auto next = timers_.empty() ? spares_end_ : std::min(spares_end_, timers_.begin()->first);
    if (next == TimedWait::TimePoint::max()) {
      changed_.Wait(mutex_);
    } else {
      changed_.WaitFor(mutex_, next - std::chrono::steady_clock::now());
    }
  }
}

void PoolCore::Serve() {
  for (;;) {
    const std::vector<Fiber*> ready = AwaitReady();
    if (ready.empty()) return;
    for (Fiber* const fiber : ready) RunHere(*fiber);
  }
}

// --- Pool
// ----------------------------------------------------------------------------------------

Pool::Pool(const PoolOptions& options) : core_(std::make_unique<PoolCore>(options)) {}

Pool::~Pool() = default;

void Pool::Start(const std::string& thread_name) {
  core_->Start(thread_name);
}

void Pool::Stop() {
  core_->Stop();
}

void Pool::RunDue() {
  for (Fiber* const fiber : core_->TakeReady()) RunHere(*fiber);
}

size_t Pool::live() const {
  return core_->live();
}

size_t Pool::idle() const {
  return core_->idle();
}

void Pool::Run(Task& task) {
  Wake(core_->Take(task));
}

void Pool::Spawn(std::function<void()> body) {
  Run(*new FunctionTask(std::move(body)));
}

}  // namespace metaring::fiber
