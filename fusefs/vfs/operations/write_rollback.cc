// SPDX-License-Identifier: Apache-2.0
#include "fusefs/vfs/operations/write_rollback.h"

#include <fcntl.h>

#include <algorithm>
#include <optional>
#include <utility>

namespace metaring::fusefs::vfs {

void NoteDirectWriteOutcome(const OperationParts& parts, const Access& access, int64_t offset,
                            bool has_failed) {
  if (!parts.options.shared) return;
  parts.inodes.WithPages(access.ino, [&](PageState& pages) {
    // Only an append shows the kernel's size, as its offset. A reply may have lowered it since.
    const bool is_append = (access.flags & O_APPEND) != 0;
    pages.failed_direct_write() = {has_failed ? access.handle.id() : kNoHandle,
                                   is_append ? std::min(offset, pages.kernel_size()) : 0};
  });
}

bool MayBeWriteRollback(const OperationParts& parts, const Request& request, Ino ino, Handle handle,
                        int64_t size) {
  if (!parts.options.shared) return false;
  FailedDirectWrite failed;
  parts.inodes.WithPages(
      ino, [&](PageState& pages) { failed = std::exchange(pages.failed_direct_write(), {}); });
  // A write can also fail before the mount sees it, for example with EFAULT.
  if (const std::optional<bool> is_truncating = parts.kernel.IsTruncating(request))
    return !*is_truncating;
  return failed.handle == handle.id() && size >= failed.kernel_size_min;
}

}  // namespace metaring::fusefs::vfs
