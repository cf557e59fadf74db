// SPDX-License-Identifier: Apache-2.0
#include "kvnode/log/recovery.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <string>

#include "kvnode/base/logging.h"
#include "kvnode/log/segment_reader.h"

namespace metaring::log {
namespace {

constexpr uint64_t kZeroBytes = 1 << 20;  // written at once
// Damages that are covered in one start. Each costs a reading of the log; more mean a broken disk.
constexpr int kCoveredMax = 64;

struct ChainEnd {
  Lsn position;      // P
  size_t index = 0;  // of its segment
};

Result<ChainEnd> FollowChain(const SegmentFiles& files, const std::vector<Segment>& segments) {
  RecordChain chain(files, segments, segments.front().start);
  for (;;) {
    ASSIGN_OR_RETURN(const auto stored, chain.Next());
    if (!stored) break;
  }
  const Lsn end = chain.position();
  const size_t index = chain.segment_index();
  // A segment exists, durably, before the record is written that leads into it.
  if (index == segments.size() || segments[index].start > end) {
    return Fail(ErrorCode::kCorrupt,
                fmt::format("log file {} is missing (offset 0)", Segment{end, 0}.FileName()));
  }
  return ChainEnd{end, index};
}

Result<SegmentReader::Remains> ScanSegment(const SegmentFiles& files, const Segment& segment,
                                           Lsn from) {
  ASSIGN_OR_RETURN(auto file, files.Open(segment));
  return SegmentReader(segment, std::move(file)).ScanRemains(from);
}

struct Tail {
  bool claimed = false;  // something in its own segment claims to be a record
  // Something behind it proves that it was durable once.
  bool damaged = false;
  std::optional<Lsn> next;  // the first valid record behind it in its own segment
};

Result<Tail> JudgeTail(const SegmentFiles& files, const std::vector<Segment>& segments,
                       const ChainEnd& end) {
  Tail tail;
  for (size_t i = end.index; i < segments.size() && !tail.damaged; ++i) {
    const Lsn from = std::max(end.position, segments[i].start);
    ASSIGN_OR_RETURN(const auto remains, ScanSegment(files, segments[i], from));
    tail.damaged = remains.synced > end.position;
    if (i != end.index) continue;
    tail.claimed = remains.claimed;
    tail.next = remains.first_valid;
  }
  return tail;
}

// Writes a lost record over what is damaged: up to `next`, or to the end of the segment, which then
// needs a record that leads on.
Status Cover(const SegmentFiles& files, const Segment& segment, Lsn from, std::optional<Lsn> next) {
  const uint64_t room = next.value_or(segment.end()).value() - from.value();
  uint64_t lost = room;
  // With less room than two records there was only the one that led on.
  if (!next) lost = room >= 2 * RecordBytes(0) ? room - RecordBytes(0) : 0;
  ASSIGN_OR_RETURN(const auto file, files.Open(segment));
  Bytes raw;
  if (lost > 0) {
    ASSIGN_OR_RETURN(const Bytes rest, file->ReadAt(segment.OffsetOf(from) + kRecordHeaderBytes,
                                                    lost - kRecordHeaderBytes));
    AppendUnsealed(raw, RecordKind::kLost, from, GroupId(), 0, rest);
  }
  if (!next) AppendUnsealed(raw, RecordKind::kSegmentEnd, Plus(from, lost), GroupId(), 0, {});
  Seal(raw.data(), raw.size(), from);
  RETURN_IF_ERROR(file->WriteAt(segment.OffsetOf(from), raw));
  return file->Sync();
}

Status ZeroFrom(File& file, const Segment& segment, Lsn from) {
  const Bytes zeros(kZeroBytes, '\0');
  for (uint64_t at = segment.OffsetOf(from); at < segment.file_bytes; at += kZeroBytes) {
    const uint64_t length = std::min(kZeroBytes, segment.file_bytes - at);
    RETURN_IF_ERROR(file.WriteAt(at, ByteView(zeros).substr(0, length)));
  }
  return {};
}

}  // namespace

Result<Recovered> Recover(SegmentFiles& files, std::vector<Segment> segments, bool mends) {
  ChainEnd end;
  Tail tail;
  for (int covered = 0;; ++covered) {
    ASSIGN_OR_RETURN(end, FollowChain(files, segments));
    ASSIGN_OR_RETURN(tail, JudgeTail(files, segments, end));
    if (!tail.damaged) break;
    const Segment& damaged = segments[end.index];
    const std::string what = fmt::format(
        "log file {}: damaged record at offset {}; later records show that it was durable",
        damaged.FileName(), damaged.OffsetOf(end.position));
    if (!mends || covered == kCoveredMax) return Fail(ErrorCode::kCorrupt, what);
    LogError("log", "{}; skipping it, the other replicas will supply its content", what);
    RETURN_IF_ERROR(Cover(files, damaged, end.position, tail.next));
  }
  const bool claimed = tail.claimed;
  const Segment& last = segments[end.index];
  if (claimed) {
    LogWarn("log", "truncated a torn tail that was never acknowledged: {} from offset {}",
            last.FileName(), last.OffsetOf(end.position));
  }
  for (size_t i = segments.size(); --i > end.index;) RETURN_IF_ERROR(files.Remove(segments[i]));
  segments.resize(end.index + 1);
  // A process that was killed leaves records in the page cache that are valid, but not yet durable.
  for (const Segment& segment : segments) {
    ASSIGN_OR_RETURN(const auto file, files.Open(segment));
    if (claimed && segment.start == segments.back().start) {
      RETURN_IF_ERROR(ZeroFrom(*file, segment, end.position));
    }
    RETURN_IF_ERROR(file->Sync());
  }
  return Recovered{std::move(segments), end.position};
}

}  // namespace metaring::log
