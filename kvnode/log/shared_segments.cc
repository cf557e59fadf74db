// SPDX-License-Identifier: Apache-2.0
#include "kvnode/log/shared_segments.h"

#include <algorithm>
#include <iterator>

namespace metaring::log {

void SharedSegments::AddLargeRecord(const Segment& segment, Lsn begin, uint64_t payload_bytes) {
  LargeRecords& records =
      large_.try_emplace(segment.start, LargeRecords{segment, Contains(segment)}).first->second;
  records.bytes += payload_bytes;
  records.payload_ends.emplace(begin, Plus(begin, kRecordHeaderBytes + payload_bytes));
}

std::optional<FilePlace> SharedSegments::Share(Lsn inside, Lsn end, bool may_add) {
  const auto behind = large_.upper_bound(inside);
  if (behind == large_.begin()) return std::nullopt;
  const LargeRecords& records = std::prev(behind)->second;
  const auto next_record = records.payload_ends.upper_bound(inside);
  if (records.was_linked || next_record == records.payload_ends.begin()) return std::nullopt;
  const Lsn payload_end = std::prev(next_record)->second;
  if (payload_end <= inside) return std::nullopt;
  const Segment& segment = records.segment;
  if (!Contains(segment)) {
    // Small records are faster in a recycled segment, so a few large values are better copied.
    const uint64_t written = std::min(end, segment.end()).value() - segment.start.value();
    if (2 * records.bytes < written) return std::nullopt;
    wanted_end_ = std::max(wanted_end_, segment.end());
    if (!may_add) return std::nullopt;
    shared_.insert(segment.start);
  }
  return FilePlace{segment.FileName(), segment.OffsetOf(payload_end)};
}

bool SharedSegments::Release(const Segment& segment) {
  large_.erase(segment.start);
  return shared_.erase(segment.start) != 0;
}

}  // namespace metaring::log
