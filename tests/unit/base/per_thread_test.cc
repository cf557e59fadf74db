// SPDX-License-Identifier: Apache-2.0
#include "kvnode/base/per_thread.h"

#include <gtest/gtest.h>

#include <memory>
#include <thread>

namespace metaring {
namespace {

using Reference = std::shared_ptr<int>;

TEST(PerThread, EachThreadHasItsOwnUntilItExits) {
  const auto counted = std::make_shared<int>();
  PerThread<Reference>() = counted;
  std::thread([&] {
    EXPECT_EQ(PerThread<Reference>(), nullptr);
    PerThread<Reference>() = counted;
    EXPECT_EQ(counted.use_count(), 3);
  }).join();
  EXPECT_EQ(counted.use_count(), 2);
  EXPECT_EQ(std::exchange(PerThread<Reference>(), nullptr), counted);
}

TEST(PerThread, ItOutlivesTheDestructorsOfThreadLocalObjects) {
  const auto counted = std::make_shared<int>();
  Reference seen;
  std::thread([&] {
    thread_local const std::shared_ptr<void> at_exit(
        nullptr, [&](void* /*unused*/) { seen = PerThread<Reference>(); });
    PerThread<Reference>() = counted;
  }).join();
  EXPECT_EQ(seen, counted);
  EXPECT_EQ(counted.use_count(), 2);
}

TEST(PerThread, OneThatALaterKeyDestructorCreatesIsDestroyedToo) {
  struct Shared {
    Reference counted = std::make_shared<int>();
    bool was_new = false;
  } shared;
  std::thread([&] {
    PerThread<Reference>() = shared.counted;
    // glibc runs the destructors in the order of the keys' creation.
    const pthread_key_t later = CreateThreadKey([](void* argument) {
      auto& of_test = *static_cast<Shared*>(argument);
      of_test.was_new = std::exchange(PerThread<Reference>(), of_test.counted) == nullptr;
    });
    ASSERT_EQ(::pthread_setspecific(later, &shared), 0);
  }).join();
  EXPECT_TRUE(shared.was_new);
  EXPECT_EQ(shared.counted.use_count(), 1);
}

}  // namespace
}  // namespace metaring
