// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/kernel/caller_memory.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <atomic>
#include <chrono>
#include <functional>
#include <memory>
#include <system_error>
#include <thread>
#include <utility>

#include "kvnode/base/descriptor.h"
#include "kvnode/base/mutex.h"
#include "kvnode/fiber/fiber.h"
#include "kvnode/fiber/now.h"

namespace metaring::fusefs::mount {
namespace {

constexpr std::chrono::seconds kWaitMax{2};
// A thread outlives the wait for it, for as long as the caller's lock is held.
constexpr int kThreadsMax = 256;

struct Outcome {
  Mutex mutex;
  fiber::CondVar ended;
  bool has_ended GUARDED_BY(mutex) = false;
  std::optional<Bytes> bytes GUARDED_BY(mutex);
};

// Not process_vm_readv, whose wait for the lock would keep this process from being killed.
std::optional<Bytes> ReadBlocking(pid_t tid, off_t address, size_t length) {
  const Descriptor memory(::open(fmt::format("/proc/{}/mem", tid).c_str(), O_RDONLY | O_CLOEXEC));
  Bytes bytes(length, '\0');
  if (!memory || ::pread(memory.get(), bytes.data(), length, address) != std::ssize(bytes))
    return std::nullopt;
  return bytes;
}

bool TryDetach(std::function<void()> body) {
  try {
    std::thread(std::move(body)).detach();
    return true;
  } catch (const std::system_error&) {
    return false;
  }
}

// Null if no thread is available.
std::shared_ptr<Outcome> StartRead(pid_t tid, off_t address, size_t length) {
  static std::atomic<int> threads{0};
  auto outcome = std::make_shared<Outcome>();
  const auto read = [outcome, tid, address, length] {
    std::optional<Bytes> bytes = ReadBlocking(tid, address, length);
    --threads;
    const MutexLock lock(outcome->mutex);
    outcome->bytes = std::move(bytes);
    outcome->has_ended = true;
    outcome->ended.NotifyAll();
  };
  if (++threads <= kThreadsMax && TryDetach(read)) return outcome;
  --threads;
  return nullptr;
}

}  // namespace

std::optional<Bytes> ReadCallerMemory(pid_t tid, off_t address, size_t length) {
  const auto outcome = tid > 0 ? StartRead(tid, address, length) : nullptr;
  if (!outcome) return std::nullopt;
  const auto deadline = fiber::Now() + kWaitMax;
  const MutexLock lock(outcome->mutex);
  while (!outcome->has_ended && !fiber::Cancelled() && fiber::Now() < deadline)
    outcome->ended.WaitFor(outcome->mutex, deadline - fiber::Now());
  return std::move(outcome->bytes);
}

}  // namespace metaring::fusefs::mount
