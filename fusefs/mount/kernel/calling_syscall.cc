// SPDX-License-Identifier: Apache-2.0
//
// Reads /proc/TID/syscall (proc(5)).
#include "fusefs/mount/kernel/calling_syscall.h"

#include <fcntl.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <chrono>
#include <climits>
#include <cstdio>
#include <cstring>
#include <limits>
#include <optional>
#include <vector>

#include "fusefs/mount/kernel/caller_memory.h"
#include "kvnode/fiber/fiber.h"

namespace metaring::fusefs::mount {
namespace {

// Takes the next word off the line.
std::string_view NextWord(std::string_view& line) {
  const size_t end = line.find(' ');
  const std::string_view word = line.substr(0, end);
  line.remove_prefix(end == std::string_view::npos ? line.size() : end + 1);
  return word;
}

template <int kBase>
std::optional<long> SignedNumber(std::string_view word) {
  long value = 0;
  const auto [end, error] = std::from_chars(word.data(), word.data() + word.size(), value, kBase);
  if (error != std::errc{} || end != word.data() + word.size()) return std::nullopt;
  return value;
}

std::optional<long> NextArgument(std::string_view& line) {
  const std::string_view word = NextWord(line);
  return word.starts_with("0x") ? SignedNumber<16>(word.substr(2)) : std::nullopt;
}

// A thread that runs only in the kernel has no program counter (copy_thread in
// arch/x86/kernel/process.c).
std::optional<long> OwnCallOf(std::string_view line) {
  if (line.ends_with('\n')) line.remove_suffix(1);
  if (line.ends_with(" 0x0")) return std::nullopt;
  return SignedNumber<10>(NextWord(line));
}

}  // namespace

bool NamesDescriptorChange(std::string_view line) {
  const auto number = SignedNumber<10>(NextWord(line));
  if (!number) return false;
  if (*number == SYS_fchmod || *number == SYS_fchown) return true;
  if (*number != SYS_utimensat) return false;
  NextWord(line);  // the descriptor
  return NextWord(line) == "0x0";
}

bool NamesRename(std::string_view line) {
  const auto number = SignedNumber<10>(NextWord(line));
#ifdef SYS_rename
  if (number == SYS_rename) return true;
#endif
  if (number == SYS_renameat) return true;
  return number == SYS_renameat2;
}

bool NamesSeek(std::string_view line) {
  return SignedNumber<10>(NextWord(line)) == SYS_lseek;
}

bool NamesTruncation(std::string_view line) {
  return OwnCallOf(line) == SYS_ftruncate;
}

// io_uring truncates only in its workers (io_ftruncate_prep in io_uring/truncate.c).
bool NamesWriting(std::string_view line) {
  constexpr auto kCalls = std::to_array<long>(
      {SYS_write, SYS_pwrite64, SYS_writev, SYS_pwritev, SYS_pwritev2, SYS_io_submit, SYS_sendfile,
       SYS_splice, SYS_copy_file_range, SYS_io_uring_enter});
  return std::ranges::contains(kCalls, OwnCallOf(line).value_or(-1));
}

std::optional<int> FirstArgumentOf(std::string_view line) {
  NextWord(line);  // the call's number
  const auto value = NextArgument(line);
  if (!value || *value < 0 || *value > INT_MAX) return std::nullopt;
  return static_cast<int>(*value);
}

std::optional<size_t> WriteBytesOf(std::string_view line) {
  const long number = SignedNumber<10>(NextWord(line)).value_or(-1);
  if (number != SYS_write && number != SYS_pwrite64) return std::nullopt;
  NextWord(line);  // the descriptor
  NextWord(line);  // the buffer
  const auto count = NextArgument(line);
  if (!count || *count < 0) return std::nullopt;
  return static_cast<size_t>(*count);
}

std::optional<size_t> WritevBytesOf(std::string_view line, pid_t tid) {
  if (SignedNumber<10>(NextWord(line)) != SYS_writev) return std::nullopt;
  NextWord(line);  // the descriptor
  const auto address = NextArgument(line);
  const auto count = NextArgument(line);
  if (tid <= 0 || !address || !count || *count <= 0 || *count > IOV_MAX) return std::nullopt;
  std::vector<iovec> buffers(static_cast<size_t>(*count));
  const auto memory = ReadCallerMemory(tid, *address, buffers.size() * sizeof(iovec));
  if (!memory) return std::numeric_limits<size_t>::max();
  std::memcpy(buffers.data(), memory->data(), memory->size());
  size_t bytes = 0;
  for (const iovec& buffer : buffers) bytes += buffer.iov_len;
  return bytes;
}

std::string SyscallLineOf(pid_t tid) {
  if (tid <= 0) return {};
  std::array<char, 64> path{};
  std::snprintf(path.data(), path.size(), "/proc/%d/syscall", static_cast<int>(tid));
  const int fd = ::open(path.data(), O_RDONLY | O_CLOEXEC);
  if (fd < 0) return {};
  std::array<char, 256> line{};
  const ssize_t length = ::read(fd, line.data(), line.size());
  ::close(fd);
  return {line.data(), length > 0 ? static_cast<size_t>(length) : 0};
}

std::string AwaitSyscallLineOf(pid_t tid) {
  constexpr std::chrono::seconds kWaitMax{2};
  constexpr std::chrono::microseconds kAgainAfter{200};
  std::string line = SyscallLineOf(tid);
  for (auto left = kWaitMax / kAgainAfter; left > 0 && line.starts_with("running"); --left) {
    fiber::SleepFor(kAgainAfter);
    line = SyscallLineOf(tid);
  }
  return line;
}

}  // namespace metaring::fusefs::mount
