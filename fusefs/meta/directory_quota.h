// SPDX-License-Identifier: Apache-2.0
//
// The quotas of directories, as they are stored.
//
// Every inode has *tags*: the directories whose quotas count it. It inherits them from its parent.
// A transaction that changes an inode also changes the counters of its tags, so a quota's counters
// always add up to the usage of its tagged inodes. No operation walks up the tree, and the counts
// do not depend on what a client has heard about quotas.
#ifndef METARING_FUSEFS_META_DIRECTORY_QUOTA_H_
#define METARING_FUSEFS_META_DIRECTORY_QUOTA_H_

#include <cstdint>
#include <map>
#include <optional>

#include "fusefs/meta/keys.h"
#include "fusefs/meta/records.h"
#include "fusefs/meta/usage.h"

namespace metaring::fusefs {

// Of nested quotas. A file whose hard links are older than its quotas can have more tags.
inline constexpr size_t kQuotaDepthMax = 8;

// One of the two things that a quota limits.
struct Resource {
  keys::Used counter;
  int64_t Usage::*amount;
  const char* name;
};
inline constexpr Resource kResources[] = {{keys::Used::kInodes, &Usage::inodes, "inodes"},
                                          {keys::Used::kBytes, &Usage::bytes, "bytes"}};

inline int64_t& AmountOf(Usage& usage, keys::Used what) {
  return what == keys::Used::kInodes ? usage.inodes : usage.bytes;
}

struct DirectoryQuota {
  std::optional<QuotaRecord> record;  // nothing: the directory has no quota
  Usage used;                         // by the main counters
  Usage versions;                     // of those counters; 0: absent
  int64_t writers = 0;                // clients that change the volume
  bool may_have_holds = false;
  int64_t held_bytes = 0;  // LoadQuota leaves it to LoadHeldBytes

  // 0: none.
  Usage limits() const { return record ? Usage{record->inodes_max, record->bytes_max} : Usage{}; }
};

// One read.
Result<DirectoryQuota> LoadQuota(client::Kv& kv, Ino directory);

// Each hold renews an empty one of this holder, so that a read can tell when there are none.
inline constexpr uint64_t kHoldMarker = 0;

// The space that holders other than `except_holder` have reserved.
Result<int64_t> LoadHeldBytes(client::Kv& kv, Ino directory, uint64_t except_holder);

Result<int64_t> DecodeQuotaCounter(const std::optional<client::Record>& record);

struct QuotaShard {
  keys::QuotaCounter counter;
  int64_t value = 0;
};
// What the main counters lack, by key. It scans every slot.
Result<std::map<Bytes, QuotaShard>> LoadQuotaShards(client::Kv& kv);

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_META_DIRECTORY_QUOTA_H_
