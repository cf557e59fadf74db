// SPDX-License-Identifier: Apache-2.0
//
// A library for LD_PRELOAD. While the file $METARING_HOLD_NOTIFICATIONS exists, fusefs sends no
// notification to the kernel, as if its notifying threads did not get the processor. Replies pass.
#include <linux/fuse.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include <cstdlib>
#include <cstring>
#include <span>

namespace {

bool IsNotification(std::span<const iovec> parts) {
  fuse_out_header header{};
  if (parts.empty() || parts.front().iov_len != sizeof(header)) return false;
  std::memcpy(&header, parts.front().iov_base, sizeof(header));
  return header.unique == 0 && header.error > 0 && header.error < FUSE_NOTIFY_CODE_MAX;
}

}  // namespace

// NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): glibc's names are reserved.
extern "C" ssize_t writev(int descriptor, const iovec* parts, int count) {
  constexpr useconds_t kPollMicros = 1000;
  if (count > 0 && IsNotification({parts, static_cast<size_t>(count)})) {
    const char* const hold = ::secure_getenv("METARING_HOLD_NOTIFICATIONS");
    while (hold != nullptr && ::access(hold, F_OK) == 0) ::usleep(kPollMicros);
  }
  return ::syscall(SYS_writev, descriptor, parts, count);
}
