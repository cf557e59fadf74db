// SPDX-License-Identifier: Apache-2.0
#include "kvnode/cluster/node_report.h"

#include <algorithm>

#include "kvnode/base/bytes.h"

namespace metaring::cluster {

uint64_t GroupDigest(GroupId group) {
  Bytes bytes;
  AppendLittleU64(bytes, group.value());
  return Xxh3(bytes);
}

bool IsNearlyFull(const DiskUse& use, bool was_full) {
  constexpr uint64_t kAmpleBytes = uint64_t{2} << 30;
  const auto wanted = [was_full](uint64_t room) { return was_full ? room + room / 2 : room; };
  if (use.quota_bytes != 0 &&
      use.quota_bytes_used + wanted(use.quota_bytes / 10) >= use.quota_bytes) {
    return true;
  }
  return use.disk_bytes_free < wanted(std::min(use.disk_bytes / 10, kAmpleBytes));
}

}  // namespace metaring::cluster
