// SPDX-License-Identifier: Apache-2.0
//
// Reads all of an Instant with several threads, each a part at a time.
#ifndef METARING_KVNODE_CTL_COPY_PART_READER_H_
#define METARING_KVNODE_CTL_COPY_PART_READER_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

#include "kvnode/ctl/instant.h"
#include "kvnode/ctl/lanes.h"

namespace metaring::ctl {

// Threads of a backup, a restore, a copy: each waits for nodes and disks most of the time.
inline constexpr unsigned kCopyLanes = 8;

struct PartPage {
  uint32_t part = 0;
  bool ends_part = false;
  std::vector<client::ScanItem> items;            // of the part's keys the next
  std::vector<client::KeyVersion> versions = {};  // in their place, with `exports`
  bool splits_key = false;  // the next page has further siblings of the last key
};
// Where a part goes on; nothing: it is over.
struct PartStart {
  std::optional<Bytes> cursor;
};

// `take` is called by the threads, one at a time for a part. `starts`: one for each part. The
// instant is renewed meanwhile, and `progress` called about ten times a second. The exit status:
// kExitOk, or that of a signal which ended it before its time. `exports`: use Instant::Export.
Result<int> ReadParts(Instant& instant, const std::vector<PartStart>& starts,
                      std::chrono::seconds idle, const std::function<Status(PartPage page)>& take,
                      const std::function<void()>& progress, bool exports = false);

// The start of everything.
std::vector<PartStart> FromTheBeginning(const Instant& instant);

// The same of any RunLanes.
Result<int> OutcomeOf(const LanesResult& result, const SignalWatch& signals);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_COPY_PART_READER_H_
