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

TEST(PerThread, ALaterDestructorGetsANewOneThatIsDestroyedToo) {
  const auto counted = std::make_shared<int>();
  bool was_new = false;
  std::thread([&] {
    const auto use_late = [&](void* /*unused*/) {
      was_new = counted.use_count() == 1 && PerThread<Reference>() == nullptr;
      PerThread<Reference>() = counted;
    };
    thread_local const std::shared_ptr<void> at_exit(nullptr, use_late);
    PerThread<Reference>() = counted;
  }).join();
  EXPECT_TRUE(was_new);
  EXPECT_EQ(counted.use_count(), 1);
}

}  // namespace
}  // namespace metaring
