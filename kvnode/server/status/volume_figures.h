// SPDX-License-Identifier: Apache-2.0
//
// What the status page and the metrics show of a volume. An absent figure is unknown.
#ifndef METARING_KVNODE_SERVER_STATUS_VOLUME_FIGURES_H_
#define METARING_KVNODE_SERVER_STATUS_VOLUME_FIGURES_H_

#include <cstdint>
#include <optional>
#include <string>

namespace metaring::server {

struct VolumeFigures {
  struct Usage {
    uint64_t bytes = 0;
    uint64_t inodes = 0;
    uint64_t bytes_max = 0;   // 0: no quota
    uint64_t inodes_max = 0;  // 0: no quota
    uint64_t mounts = 0;
  };
  struct SnapshotTotals {
    uint64_t count = 0;
    int64_t newest_ms = 0;  // since 1970; 0: none has a known time
    std::optional<uint64_t> bytes_held;
    std::optional<std::string> schedule_failure;  // absent: no schedule; empty: it works
  };

  std::string name;
  std::optional<bool> is_volume;
  std::optional<Usage> usage;
  std::optional<SnapshotTotals> snapshots;
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_STATUS_VOLUME_FIGURES_H_
