// SPDX-License-Identifier: Apache-2.0
//
// A library for LD_PRELOAD. While the file $METARING_HOLD_NOTIFICATIONS exists, fusefs sends no
// notification to the kernel, as if its notifying threads did not get the processor. Replies pass.
//
// While the file $METARING_OVERTAKE_REPLIES exists, an invalidation overtakes every other reply
// with the attributes of a regular file, starting with the first. The kernel discards those
// replies.
#include <linux/fuse.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include <atomic>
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

bool IsEnabled(const char* variable) {
  const char* const path = ::secure_getenv(variable);
  return path != nullptr && ::access(path, F_OK) == 0;
}

void Overtake(int descriptor, std::span<const iovec> parts) {
  static std::atomic<unsigned> replies{0};
  fuse_attr_out reply{};
  if (parts.size() != 2 || parts.back().iov_len != sizeof(reply)) return;
  std::memcpy(&reply, parts.back().iov_base, sizeof(reply));
  if (!S_ISREG(reply.attr.mode) || !IsEnabled("METARING_OVERTAKE_REPLIES")) return;
  if (replies++ % 2 != 0) return;
  struct {
    fuse_out_header header;
    fuse_notify_inval_inode_out inode;
  } notification{{sizeof(notification), FUSE_NOTIFY_INVAL_INODE, 0}, {reply.attr.ino, -1, 0}};
  ::syscall(SYS_write, descriptor, &notification, sizeof(notification));
}

}  // namespace

// NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): glibc's names are reserved.
extern "C" ssize_t writev(int descriptor, const iovec* parts, int count) {
  constexpr useconds_t kPollMicros = 1000;
  const std::span<const iovec> all(parts, count > 0 ? static_cast<size_t>(count) : 0);
  while (IsNotification(all) && IsEnabled("METARING_HOLD_NOTIFICATIONS")) ::usleep(kPollMicros);
  Overtake(descriptor, all);
  return ::syscall(SYS_writev, descriptor, parts, count);
}
