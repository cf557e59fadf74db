// SPDX-License-Identifier: Apache-2.0
//
// SharedSegments: which segments hold large records, and which of them the store may keep as value
// files (Log::Share). A shared segment is removed when it is released, never recycled.
#ifndef METARING_KVNODE_LOG_SHARED_SEGMENTS_H_
#define METARING_KVNODE_LOG_SHARED_SEGMENTS_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>

#include "kvnode/log/segment_files.h"

namespace metaring::log {

// One caller.
class SharedSegments {
 public:
  // A segment that has another link when the log is opened. It is not shared a second time.
  void AddLinked(const Segment& segment) { shared_.insert(segment.start); }
  void AddLargeRecord(const Segment& segment, Lsn begin, uint64_t payload_bytes);
  // Log::Share. `end` is the end of the log. Without `may_add` no further segment becomes shared.
  std::optional<FilePlace> Share(Lsn inside, Lsn end, bool may_add);
  // Forgets the oldest segment. Returns whether it was shared.
  bool Release(const Segment& segment);

  bool Contains(const Segment& segment) const { return shared_.contains(segment.start); }
  size_t size() const { return shared_.size(); }
  // The end of the newest segment that Share has found worth sharing; zero: none.
  Lsn wanted_end() const { return wanted_end_; }

 private:
  struct LargeRecords {
    Segment segment;
    bool was_linked = false;
    uint64_t bytes = 0;
    std::map<Lsn, Lsn> payload_ends = {};  // by the beginning of the record
  };

  std::map<Lsn, LargeRecords> large_;  // by the start of the segment
  std::set<Lsn> shared_;
  Lsn wanted_end_;
};

}  // namespace metaring::log

#endif  // METARING_KVNODE_LOG_SHARED_SEGMENTS_H_
