// SPDX-License-Identifier: Apache-2.0
#include "kvnode/metrics/process.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <array>
#include <ctime>
#include <vector>

namespace metaring::metrics {
namespace {

std::map<std::string, int64_t> Now() {
  Families families;
  AddProcess(families);
  return families.Scalars();
}

TEST(Process, IsAsTheKernelSaysItIs) {
#ifdef METARING_EMULATED
  GTEST_SKIP() << "qemu-user makes up /proc/self/stat";
#endif
  const auto before = Now();
  EXPECT_EQ(before.at("process_threads"), 1);
  EXPECT_GT(before.at("process_open_fds"), 2);
  EXPECT_GT(before.at("process_max_fds"), before.at("process_open_fds"));
  EXPECT_GT(before.at("process_resident_memory_bytes"), 1 << 20);
  const int64_t started = before.at("process_start_time_microseconds") / 1'000'000;
  EXPECT_LE(started, std::time(nullptr) + 1);
  EXPECT_GT(started, std::time(nullptr) - 3600);
  std::array<int, 2> more{};
  ASSERT_EQ(::pipe(more.data()), 0);
  EXPECT_EQ(Now().at("process_open_fds"), before.at("process_open_fds") + 2);
  for (const int fd : more) ::close(fd);
}

}  // namespace
}  // namespace metaring::metrics
