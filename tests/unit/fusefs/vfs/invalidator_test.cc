// SPDX-License-Identifier: Apache-2.0
#include "fusefs/vfs/base/invalidator.h"

#include <gtest/gtest.h>

#include <atomic>
#include <ctime>
#include <latch>
#include <thread>
#include <vector>

#include "fusefs/mount/kernel/thread_scheduler.h"
#include "kvnode/fiber/fiber.h"
#include "tests/unit/fusefs/vfs/test_kernel.h"

namespace metaring::fusefs::vfs {
namespace {

class InvalidatorTest : public testing::Test {
 protected:
  void Start(std::function<void(Ino, Stale)> told) {
    kernel.told = std::move(told);
    invalidator.Start();
  }
  bool Await(const Invalidator::Ticket& ticket) {
    return invalidator.Await(ticket, std::chrono::minutes(1));
  }

  TestKernel kernel;
  mount::ThreadScheduler scheduler;
  Invalidator invalidator{kernel, scheduler};
};

TEST_F(InvalidatorTest, TheKernelIsToldBeforeItReturnsAndByAnotherThread) {
  std::atomic<uint64_t> told{0};
  std::atomic<Stale> what{Stale::kContent};
  std::thread::id by;
  Start([&](Ino ino, Stale stale) {
    by = std::this_thread::get_id();
    told = ino.value();
    what = stale;
  });
  invalidator.AttributesChanged(Ino{7});
  EXPECT_EQ(told, 7u);
  EXPECT_EQ(what, Stale::kAttributes);
  invalidator.ContentChanged(Ino{8});
  EXPECT_EQ(told, 8u);
  EXPECT_EQ(what, Stale::kContent);
  invalidator.Stop();
  EXPECT_NE(by, std::this_thread::get_id());
}

TEST_F(InvalidatorTest, WhenItDoesNotRunNobodyWaits) {
  invalidator.AttributesChanged(Ino{7});
  Start([](Ino, Stale) {});
  invalidator.Stop();
  invalidator.AttributesChanged(Ino{7});
}

TEST_F(InvalidatorTest, NothingIsDroppedAndABlockedOneDelaysNoOther) {
  constexpr uint64_t kInodes = 3000;
  fiber::Baton kernel_answers;
  std::atomic<uint64_t> told{0};
  Start([&](Ino, Stale stale) {
    if (stale == Stale::kContent) kernel_answers.Wait();
    ++told;
  });
  const auto blocked = invalidator.Queue(Ino{1}, Stale::kContent);
  std::vector<Invalidator::Ticket> tickets;
  for (uint64_t ino = 1; ino <= kInodes; ++ino) {
    tickets.push_back(invalidator.Queue(Ino{ino}, Stale::kAttributes));
  }
  for (const auto& ticket : tickets) EXPECT_TRUE(invalidator.Await(ticket, std::chrono::hours(1)));
  EXPECT_EQ(told, kInodes);
  EXPECT_FALSE(invalidator.Await(blocked, std::chrono::seconds(0)));
  kernel_answers.Post();
  EXPECT_TRUE(invalidator.Await(blocked, std::chrono::hours(1)));
}

TEST_F(InvalidatorTest, AttributesAreDroppedHoweverManyPageDropsAreBlocked) {
  constexpr uint64_t kInodes = 100;
  std::latch kernel_answers(1);
  Start([&](Ino, Stale stale) {
    if (stale == Stale::kContent) kernel_answers.wait();
  });
  std::vector<Invalidator::Ticket> blocked;
  for (uint64_t ino = 1; ino <= kInodes; ++ino)
    blocked.push_back(invalidator.Queue(Ino{ino}, Stale::kContent));
  EXPECT_TRUE(Await(invalidator.Queue(Ino{1}, Stale::kAttributes)));
  kernel_answers.count_down();
  for (const auto& ticket : blocked) EXPECT_TRUE(Await(ticket));
  invalidator.Stop();
}

TEST_F(InvalidatorTest, JobsOfOneInodeRunInOrderAndThoseThatWaitAreOne) {
  invalidator.Start();
  fiber::Baton began;
  fiber::Baton kernel_answers;
  std::vector<int> ended;
  invalidator.QueueInOrder(Ino{7}, [&] {
    began.Post();
    kernel_answers.Wait();
    ended.push_back(1);
  });
  began.Wait();
  const auto second = invalidator.QueueInOrder(Ino{7}, [&] { ended.push_back(2); });
  EXPECT_EQ(invalidator.QueueInOrder(Ino{7}, [&] { ended.push_back(3); }), second);
  EXPECT_TRUE(Await(invalidator.QueueInOrder(Ino{8}, [] {})));
  EXPECT_FALSE(invalidator.Await(second, std::chrono::seconds(0)));
  kernel_answers.Post();
  EXPECT_TRUE(Await(second));
  EXPECT_TRUE(Await(invalidator.QueueInOrder(Ino{7}, [&] { ended.push_back(4); })));
  EXPECT_EQ(ended, (std::vector{1, 2, 4}));
}

// What a handler does whose caller was killed.
class TellingTask : public fiber::Task {
 public:
  explicit TellingTask(Invalidator& invalidator) : invalidator_(invalidator) {}
  void Run() override {
    invalidator_.AttributesChanged(Ino{7});
    ended_.Post();
  }
  void AwaitEnd() { ended_.Wait(); }

 private:
  Invalidator& invalidator_;
  fiber::Baton ended_;
};

double CpuSeconds() {
  timespec time{};
  ::clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
  return static_cast<double>(time.tv_sec) + static_cast<double>(time.tv_nsec) * 1e-9;
}

TEST_F(InvalidatorTest, ACancelledTaskNeitherWaitsNorSpins) {
  fiber::Pool pool;
  pool.Start("fibers");
  fiber::Baton kernel_answers;
  Start([&](Ino, Stale) { kernel_answers.Wait(); });
  TellingTask task(invalidator);
  task.Cancel();
  const double before = CpuSeconds();
  pool.Run(task);
  task.AwaitEnd();
  EXPECT_LT(CpuSeconds() - before, 0.2);
  kernel_answers.Post();
  invalidator.Stop();
  pool.Stop();
}

}  // namespace
}  // namespace metaring::fusefs::vfs
