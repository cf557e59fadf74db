// SPDX-License-Identifier: Apache-2.0
//
// SnapshotCoverage: a snapshot never changes, so its mount caches records without leases. The
// coverage starts again every second, so that the mount notices when the snapshot is deleted.
#ifndef METARING_FUSEFS_VFS_SNAPSHOT_COVERAGE_H_
#define METARING_FUSEFS_VFS_SNAPSHOT_COVERAGE_H_

#include "fusefs/meta/coverage.h"
#include "kvnode/base/clock.h"

namespace metaring::fusefs::vfs {

class SnapshotCoverage final : public Coverage {
 public:
  explicit SnapshotCoverage(const Clock& clock) : clock_(clock) {}

  std::optional<Covered> Of(ByteView /*key*/) const override {
    constexpr int64_t kTermNanos = 1'000'000'000;
    const int64_t since_ns = clock_.MonotonicNanos() / kTermNanos * kTermNanos;
    return Covered{since_ns, since_ns + kTermNanos};
  }

 private:
  const Clock& clock_;
};

}  // namespace metaring::fusefs::vfs

#endif  // METARING_FUSEFS_VFS_SNAPSHOT_COVERAGE_H_
