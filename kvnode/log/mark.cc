// SPDX-License-Identifier: Apache-2.0
#include "kvnode/log/mark.h"

#include "kvnode/base/plant.h"

namespace metaring::log {
namespace {

// The process that wrote the log up to `position`; 0 if the starts do not reach back so far.
uint64_t WriterOf(const Mark& mark, uint64_t position) {
  if (position > mark.opened) return mark.process;
  uint64_t writer = 0;
  for (Reader reader(mark.starts); reader.rest().size() >= kStartBytes;) {
    const uint64_t process = reader.LittleU64();
    if (reader.LittleU64() < position) writer = process;
  }
  return writer;
}

}  // namespace

void AddStart(Bytes& starts, uint64_t process, uint64_t opened) {
  AppendLittleU64(starts, process);
  AppendLittleU64(starts, opened);
  if (starts.size() > kStartsBytesMax) starts.erase(0, starts.size() - kStartsBytesMax);
}

bool HeardMark::IsContinuedBy(const Mark& mark) const {
  if (mark.era != era_) return mark.era > era_;
  if (mark.opened < durable_) return false;
  const uint64_t writer = WriterOf(mark, durable_);
  return writer == 0 || writer_ == 0 || writer == writer_;
}

MarkVerdict HeardMark::Hear(const Mark& mark) {
  if (mark.era == era_ && mark.process == process_ && mark.opened == opened_) {
    if (mark.durable == durable_) return MarkVerdict::kKnown;
    if (mark.durable < durable_) return MarkVerdict::kBehind;
  } else if (!IsContinuedBy(mark) && !IsPlanted(Plant::kCopyVotes)) {
    return MarkVerdict::kOldCopy;
  }
  era_ = mark.era;
  process_ = mark.process;
  opened_ = mark.opened;
  durable_ = mark.durable;
  writer_ = WriterOf(mark, mark.durable);
  return MarkVerdict::kAdvanced;
}

void HeardMark::AppendTo(Bytes& out) const {
  for (const uint64_t field : {era_, process_, opened_, durable_, writer_}) {
    AppendVarint(out, field);
  }
}

HeardMark HeardMark::Parse(Reader& reader) {
  HeardMark heard;
  heard.era_ = reader.Varint();
  heard.process_ = reader.Varint();
  heard.opened_ = reader.Varint();
  heard.durable_ = reader.Varint();
  heard.writer_ = reader.Varint();
  return heard;
}

}  // namespace metaring::log
