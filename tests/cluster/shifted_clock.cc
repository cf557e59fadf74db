// SPDX-License-Identifier: Apache-2.0
//
// A library for LD_PRELOAD. While the file $METARING_CLOCK_AHEAD exists, the wall clock is one hour
// ahead.
#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <ctime>

// NOLINTNEXTLINE: the name and the parameters are those of libc
extern "C" [[gnu::visibility("default")]] int clock_gettime(clockid_t clock,
                                                            timespec* now) noexcept {
  if (syscall(SYS_clock_gettime, clock, now) != 0) return -1;
  if (clock != CLOCK_REALTIME) return 0;
  const int saved_errno = errno;
  const char* const flag = std::getenv("METARING_CLOCK_AHEAD");  // NOLINT(concurrency-mt-unsafe)
  if (flag != nullptr && access(flag, F_OK) == 0) now->tv_sec += 3'600;
  errno = saved_errno;
  return 0;
}
