// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/kernel/calling_syscall.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <chrono>
#include <limits>
#include <string>
#include <thread>

namespace metaring::fusefs::mount {
namespace {

std::string Line(long number, const std::string& arguments) {
  return std::to_string(number) + " " + arguments + " 0x7ffd0 0x7f00\n";
}

TEST(NamesDescriptorChange, FchmodAndFchownDo) {
  EXPECT_TRUE(NamesDescriptorChange(Line(SYS_fchmod, "0x3 0x1a4 0x0 0x0 0x0 0x0")));
  EXPECT_TRUE(NamesDescriptorChange(Line(SYS_fchown, "0x3 0x1 0x2 0x0 0x0 0x0")));
}

TEST(NamesDescriptorChange, UtimensatDoesWithoutAPathOnly) {
  EXPECT_TRUE(NamesDescriptorChange(Line(SYS_utimensat, "0x3 0x0 0x7ffe 0x0 0x0 0x0")));
  EXPECT_FALSE(NamesDescriptorChange(Line(SYS_utimensat, "0xffffff9c 0x7f31 0x7ffe 0x0 0x0 0x0")));
}

TEST(NamesDescriptorChange, ChangesByPathDoNot) {
#ifdef SYS_chmod  // arm64 has only the newer calls
  const auto numbers = {SYS_chmod, SYS_fchmodat, SYS_chown, SYS_fchownat, SYS_truncate};
#else
  const auto numbers = {SYS_fchmodat, SYS_fchownat, SYS_truncate};
#endif
  for (const long number : numbers) {
    EXPECT_FALSE(NamesDescriptorChange(Line(number, "0x0 0x0 0x0 0x0 0x0 0x0"))) << number;
  }
}

TEST(NamesDescriptorChange, WhatIsNotASystemCallDoesNot) {
  for (const char* line : {"", "\n", "running\n", "-1 0x7ffd0 0x7f00\n", "91x 0x0", "0x5b 0x0"}) {
    EXPECT_FALSE(NamesDescriptorChange(line)) << line;
  }
}

TEST(FirstArgumentOf, IsOnlyWhatCanBeADescriptor) {
  EXPECT_EQ(FirstArgumentOf("8 0x3a98 0x0 0x2 0x0 0x0 0x0 0x7ffc 0x7f12\n"), 15000);
  EXPECT_EQ(FirstArgumentOf("4 0x7ffc12345678 0x0"), std::nullopt);
  EXPECT_EQ(FirstArgumentOf("8 0x-1 0x0"), std::nullopt);
  EXPECT_EQ(FirstArgumentOf("8 0x"), std::nullopt);
  EXPECT_EQ(FirstArgumentOf("running\n"), std::nullopt);
  EXPECT_EQ(FirstArgumentOf(""), std::nullopt);
}

TEST(NamesRename, OnlyTheVariantsOfRenameDo) {
  EXPECT_TRUE(NamesRename(Line(SYS_renameat, "0x0")));
  EXPECT_TRUE(NamesRename(Line(SYS_renameat2, "0x0")));
  EXPECT_FALSE(NamesRename(Line(SYS_linkat, "0x0")));
  EXPECT_FALSE(NamesRename("running\n"));
  EXPECT_FALSE(NamesRename(""));
}

TEST(NamesWriting, TellsWritesFromTruncations) {
  for (const long number : {SYS_write, SYS_pwritev2, SYS_io_submit, SYS_io_uring_enter}) {
    EXPECT_TRUE(NamesWriting(Line(number, "0x3")));
    EXPECT_FALSE(NamesTruncation(Line(number, "0x3")));
  }
  EXPECT_TRUE(NamesTruncation(Line(SYS_ftruncate, "0x3")));
  EXPECT_FALSE(NamesWriting(Line(SYS_ftruncate, "0x3")));
  EXPECT_FALSE(NamesWriting(Line(SYS_read, "0x3")));
  EXPECT_FALSE(NamesWriting(""));
}

TEST(NamesWriting, IgnoresTheInheritedCallOfAnIoUringWorker) {
  EXPECT_FALSE(NamesWriting(fmt::format("{} 0x3 0x0 0x0\n", SYS_write)));
  EXPECT_FALSE(NamesTruncation(fmt::format("{} 0x3 0x0 0x0\n", SYS_ftruncate)));
}

TEST(WritevBytesOf, AddsUpTheBuffers) {
  const std::array<iovec, 2> buffers{{{nullptr, 100}, {nullptr, 4000}}};
  const std::string arguments = fmt::format("0x3 {} 0x2", fmt::ptr(buffers.data()));
  EXPECT_EQ(WritevBytesOf(Line(SYS_writev, arguments), ::gettid()), 4100U);
  EXPECT_EQ(WritevBytesOf(Line(SYS_readv, arguments), ::gettid()), std::nullopt);
}

// Without a size, the mount would store the first part of a synchronous append alone.
TEST(WritevBytesOf, IsTheMaximumIfTheLengthsCannotBeRead) {
  EXPECT_EQ(WritevBytesOf(Line(SYS_writev, "0x3 0x10 0x2"), ::gettid()),
            std::numeric_limits<size_t>::max());
}

TEST(SyscallLineOf, IsEmptyWithoutSuchAThread) {
  for (const pid_t tid : {0, -1, 1 << 29}) EXPECT_EQ(SyscallLineOf(tid), "");
}

// The requests of FUSE carry thread ids; a thread's own call must be found, not its process's.
TEST(SyscallLineOf, AThreadIdNamesThatThreadsCall) {
  int pipe_fds[2];
  ASSERT_EQ(::pipe(pipe_fds), 0);
  std::atomic<pid_t> tid{0};
  std::thread reader([&] {
    tid = static_cast<pid_t>(::syscall(SYS_gettid));
    char byte = 0;
    EXPECT_EQ(::read(pipe_fds[0], &byte, 1), 1);
  });
  while (tid == 0) std::this_thread::yield();
  // Blocked in read, or on its way there: in neither case a change through a descriptor.
  EXPECT_FALSE(NamesDescriptorChange(SyscallLineOf(tid)));
  const std::string path = "/proc/" + std::to_string(tid) + "/syscall";
  EXPECT_EQ(::access(path.c_str(), F_OK), 0);
  EXPECT_EQ(::write(pipe_fds[1], "x", 1), 1);
  reader.join();
  ::close(pipe_fds[0]);
  ::close(pipe_fds[1]);
}

// A thread that waits for a processor looks the same as this one, which is still computing.
TEST(AwaitSyscallLineOf, WaitsForAThreadThatBlocksLate) {
  std::array<int, 2> ends{};
  ASSERT_EQ(::pipe(ends.data()), 0);
  std::atomic<pid_t> tid{0};
  std::thread reader([&] {
    const auto busy_until = std::chrono::steady_clock::now() + std::chrono::milliseconds(200);
    tid = ::gettid();
    while (std::chrono::steady_clock::now() < busy_until) std::this_thread::yield();
    char byte = 0;
    EXPECT_EQ(::read(ends[0], &byte, 1), 1);
  });
  while (tid == 0) std::this_thread::yield();
  const std::string line = AwaitSyscallLineOf(tid);
  EXPECT_FALSE(line.starts_with("running")) << line;
  EXPECT_EQ(::write(ends[1], "x", 1), 1);
  reader.join();
  for (const int end : ends) ::close(end);
}

}  // namespace
}  // namespace metaring::fusefs::mount
