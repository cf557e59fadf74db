// SPDX-License-Identifier: Apache-2.0
#include "kvnode/base/input_file.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <climits>
#include <string_view>

#include "kvnode/base/bytes.h"
#include "kvnode/base/utf8.h"

namespace metaring {
namespace {

tl::unexpected<Error> Unreadable(const std::string& path, int error_number) {
  return Fail(ErrnoError(error_number, Escaped(path, PATH_MAX) + ": cannot read the file"));
}

tl::unexpected<Error> Unacceptable(const std::string& path, std::string_view why) {
  return Fail(ErrorCode::kInvalidArgument, fmt::format("{}: {}", Escaped(path, PATH_MAX), why));
}

tl::unexpected<Error> TooLarge(const std::string& path, size_t bytes_max) {
  constexpr size_t kMebibyte = size_t{1} << 20;
  const std::string limit = bytes_max % kMebibyte == 0
                                ? fmt::format("{} MiB", bytes_max / kMebibyte)
                                : fmt::format("{} bytes", bytes_max);
  return Unacceptable(path, "the file is larger than the limit of " + limit);
}

// False if the deadline passes before there is data or an end of file.
bool AwaitInput(int fd, std::chrono::steady_clock::time_point deadline) {
  for (;;) {
    const auto left =
        std::chrono::ceil<std::chrono::milliseconds>(deadline - std::chrono::steady_clock::now());
    if (left.count() <= 0) return false;
    pollfd wanted{fd, POLLIN, 0};
    const int ready = ::poll(&wanted, 1, static_cast<int>(left.count()));
    if (ready >= 0 || errno != EINTR) return ready != 0;
  }
}

// tee(2) tells an idle writer (EAGAIN) from a missing one (0) and consumes no data.
bool FifoHasWriter(int fd) {
  std::array<int, 2> scratch{};
  if (::pipe2(scratch.data(), O_CLOEXEC) != 0) return false;
  const ssize_t copied = ::tee(fd, scratch[1], 1, SPLICE_F_NONBLOCK);
  for (const int end : scratch) ::close(end);
  return copied != 0;
}

// 0 for anything but a regular file.
size_t RegularFileSize(int fd) {
  struct stat status {};
  if (::fstat(fd, &status) != 0 || !S_ISREG(status.st_mode)) return 0;
  return static_cast<size_t>(status.st_size);
}

// Stops at the end of the file, or after `bytes_max` bytes.
Result<std::string> ReadUpTo(int fd, const std::string& path, size_t bytes_max) {
  constexpr size_t kChunkBytes = 16 << 10;
  const auto deadline = std::chrono::steady_clock::now() + kPipeReadMax;
  std::string content;
  while (content.size() < bytes_max) {
    if (!AwaitInput(fd, deadline)) {
      return Unacceptable(path, fmt::format("the input did not end in {} s", kPipeReadMax.count()));
    }
    const size_t before = content.size();
    content.resize(std::min(before + kChunkBytes, bytes_max));
    const ssize_t count = ::read(fd, content.data() + before, content.size() - before);
    if (count < 0 && errno != EINTR) return Unreadable(path, errno);
    content.resize(before + static_cast<size_t>(std::max<ssize_t>(count, 0)));
    if (count == 0) break;
  }
  return content;
}

Result<InputFile> OpenForReading(const std::string& path, bool wait_for_writer) {
  // Without O_NONBLOCK, open(2) waits for ever for the writer of a FIFO.
  const int fd =
      ::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NOCTTY | (wait_for_writer ? 0 : O_NONBLOCK));
  if (fd < 0) return Unreadable(path, errno);
  InputFile file(::fdopen(fd, "r"));
  if (file == nullptr) {
    const int error_number = errno;
    ::close(fd);
    return Unreadable(path, error_number);
  }
  struct stat status {};
  if (::fstat(fd, &status) != 0) return Unreadable(path, errno);
  if (S_ISDIR(status.st_mode)) return Unreadable(path, EISDIR);
  if (!wait_for_writer && S_ISFIFO(status.st_mode) &&
      !AwaitInput(fd, std::chrono::steady_clock::now() + kFifoWriterWaitMax) &&
      !FifoHasWriter(fd)) {
    return Unacceptable(path, "no process writes to this FIFO; start the writer first");
  }
  if (::fcntl(fd, F_SETFL, 0) != 0) return Unreadable(path, errno);
  return file;
}

Result<std::string> ReadWholeFile(const std::string& path, size_t bytes_max) {
  ASSIGN_OR_RETURN(const InputFile file, OpenForReading(path, /*wait_for_writer=*/false));
  const int fd = ::fileno(file.get());
  if (RegularFileSize(fd) > bytes_max) return TooLarge(path, bytes_max);
  ASSIGN_OR_RETURN(std::string content, ReadUpTo(fd, path, bytes_max + 1));
  if (content.size() > bytes_max) return TooLarge(path, bytes_max);
  return content;
}

}  // namespace

Result<InputFile> OpenInputFile(const std::string& path) {
  return OpenForReading(path, /*wait_for_writer=*/true);
}

Result<std::string> ReadTextFile(const std::string& path, size_t bytes_max) {
  Result<std::string> text = ReadWholeFile(path, bytes_max);
  if (!text) {
    if (text.error().code != ErrorCode::kInvalidArgument) text.error().code = ErrorCode::kNotFound;
    return text;
  }
  if (text->starts_with("\xFF\xFE") || text->starts_with("\xFE\xFF")) {
    return Unacceptable(path, "the file is encoded in UTF-16; save it as UTF-8");
  }
  if (text->starts_with(kByteOrderMark)) text->erase(0, kByteOrderMark.size());
  return text;
}

Result<std::string> ReadFileTail(const std::string& path, size_t bytes_max) {
  ASSIGN_OR_RETURN(const InputFile file, OpenForReading(path, /*wait_for_writer=*/false));
  const int fd = ::fileno(file.get());
  if (const size_t size = RegularFileSize(fd); size > 0) {
    const auto begin = static_cast<off_t>(size - std::min(size, bytes_max));
    if (::lseek(fd, begin, SEEK_SET) < 0) return Unreadable(path, errno);
    return ReadUpTo(fd, path, bytes_max);
  }
  ASSIGN_OR_RETURN(std::string content, ReadUpTo(fd, path, bytes_max + 1));
  if (content.size() > bytes_max) return TooLarge(path, bytes_max);
  return content;
}

}  // namespace metaring
