// SPDX-License-Identifier: Apache-2.0
#include "kvnode/log/durable_log.h"

#include <fmt/format.h>

#include <algorithm>

#include "kvnode/base/check.h"
#include "kvnode/base/logging.h"
#include "kvnode/base/plant.h"
#include "kvnode/log/read_back.h"
#include "kvnode/log/segment_reader.h"

namespace metaring::log {

DurableLog::DurableLog(Disk& disk, const LogOptions& options, uint64_t file_bytes)
    : options_(options),
      capacity_(file_bytes - kSegmentHeaderBytes),
      reserve_bytes_(options.spare_segments * (capacity_ / 2)),
      own_files_min_(2 + (reserve_bytes_ + RecordBytes(options.payload_bytes_max)) / capacity_),
      files_(disk, file_bytes) {}

DurableLog::~DurableLog() {
  Lsn end;
  {
    MutexLock lock(mutex_);
    if (failed_ || !unmarked_) return;
    end = next_;
  }
  if (!Sync(end)) return;
  {
    MutexLock lock(mutex_);
    if (TailRoom() < RecordBytes(0)) return;
    end = Queue(RecordKind::kMark, GroupId(0), 0, {});
  }
  (void)Sync(end);  // after a failure the log has no mark and is valid all the same
}

Status DurableLog::CreateFirstSegment() {
  std::string spare;
  {
    MutexLock lock(mutex_);
    if (!spares_.empty()) {
      spare = std::move(spares_.back());
      spares_.pop_back();
    }
  }
  if (spare.empty()) {
    ASSIGN_OR_RETURN(spare, files_.AllocateSpare());
  }
  ASSIGN_OR_RETURN(const auto file, files_.StartSegment(spare, Lsn(0)));
  return {};
}

Status DurableLog::FindLinked(const std::vector<Segment>& segments) {
  for (const Segment& segment : segments) {
    ASSIGN_OR_RETURN(const auto file, files_.Open(segment));
    ASSIGN_OR_RETURN(const bool is_linked, file->HasOtherLinks());
    const MutexLock lock(mutex_);
    if (is_linked) shared_.AddLinked(segment);
  }
  return {};
}

Status DurableLog::Open() {
  ASSIGN_OR_RETURN(SegmentFiles::Found found, files_.Find());
  {
    MutexLock lock(mutex_);
    spares_ = std::move(found.spares);
  }
  if (found.segments.empty()) {
    RETURN_IF_ERROR(CreateFirstSegment());
    found.segments.push_back({Lsn(0), files_.file_bytes()});
  }
  ASSIGN_OR_RETURN(Recovered recovered,
                   Recover(files_, std::move(found.segments), options_.mends_damage));
  RETURN_IF_ERROR(FindLinked(recovered.segments));
  ASSIGN_OR_RETURN(auto file, files_.Open(recovered.segments.back()));
  writer_.Attach(recovered.segments.back(), std::move(file));
  opened_end_ = recovered.end;
  {
    MutexLock lock(mutex_);
    segments_.assign(recovered.segments.begin(), recovered.segments.end());
    tail_ = segments_.back();
    next_ = recovered.end;
    begin_ = segments_.front().start.value();
    durable_ = next_.value();
  }
  Replenish();
  MutexLock lock(mutex_);
  return Failed();
}

// -------------------------------------------------------------------------------------------------
// Appending

// What records may still take of the tail; its end record always fits behind them.
uint64_t DurableLog::TailRoom() const {
  const uint64_t left = tail_.end().value() - next_.value();
  return left - std::min(left, RecordBytes(0));
}

bool DurableLog::Fits(uint64_t record_bytes) const {
  return record_bytes <= TailRoom();
}

bool DurableLog::Admits(uint64_t record_bytes, SpaceUse use) const {
  const bool fits = Fits(record_bytes);
  // CheckSpace may ask for many records at once, and so for more than one segment.
  if (!fits && spares_.size() * capacity_ < record_bytes) return false;
  if (use == SpaceUse::kReserve) return true;
  const uint64_t room = (fits ? TailRoom() : 0) + spares_.size() * capacity_;
  return room - record_bytes >= reserve_bytes_;
}

void DurableLog::Roll() {
  queue_.Add(RecordKind::kSegmentEnd, next_, GroupId(0), 0, {});
  next_ = tail_.end();
  tail_ = {next_, files_.file_bytes()};
  segments_.push_back(tail_);
  queue_.StartSegment(next_, std::move(spares_.back()));
  spares_.pop_back();
}

Lsn DurableLog::Queue(RecordKind kind, GroupId group, uint8_t type, ByteView payload) {
  const uint64_t bytes = RecordBytes(payload.size());
  if (!Fits(bytes)) Roll();
  queue_.Add(kind, next_, group, type, payload);
  if (payload.size() >= options_.shared_bytes_min) {
    shared_.AddLargeRecord(tail_, next_, payload.size());
  }
  next_ = Plus(next_, bytes);
  return next_;
}

Result<Lsn> DurableLog::Append(GroupId group, uint8_t type, ByteView payload, SpaceUse use) {
  if (payload.size() > options_.payload_bytes_max) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("log record of {} bytes, the limit is {}", payload.size(),
                            options_.payload_bytes_max));
  }
  const uint64_t bytes = RecordBytes(payload.size());
  for (;;) {
    Lsn queued_end;
    bool queue_full = false;
    {
      MutexLock lock(mutex_);
      if (failed_) return Fail(Failed().error());
      queue_full = !queue_.empty() && queue_.bytes() + bytes > options_.queued_bytes_max;
      if (!queue_full && Admits(bytes, use)) {
        unmarked_ = true;
        return Queue(RecordKind::kData, group, type, payload);
      }
      queued_end = next_;
    }
    if (queue_full) {
      RETURN_IF_ERROR(Sync(queued_end));
    } else {
      RETURN_IF_ERROR(MakeRoom());
    }
  }
}

Status DurableLog::CheckSpace(uint64_t payload_bytes, SpaceUse use) {
  for (bool tried = false;; tried = true) {
    {
      MutexLock lock(mutex_);
      if (failed_) return Failed();
      if (Admits(RecordBytes(payload_bytes), use)) return {};
    }
    if (tried)
      return Fail(ErrorCode::kNoSpace,
                  "the disk has no space for the log beyond its reserve; free some space");
    RETURN_IF_ERROR(MakeRoom());
  }
}

// -------------------------------------------------------------------------------------------------
// Space

// Whether one of the last two segments is worth sharing. The newest may have no applied record yet.
bool DurableLog::IsSharing() const {
  return shared_.wanted_end() != Lsn() && shared_.wanted_end() >= tail_.start;
}

// While sharing, a roll must leave enough files for the new segment to be shared at once.
size_t DurableLog::SparesWanted() const {
  return std::max<size_t>(options_.spare_segments, IsSharing() ? own_files_min_ + 1 : 0);
}

size_t DurableLog::SparesKept() const {
  return std::max<size_t>(options_.spare_segments, shared_.size() != 0 ? own_files_min_ : 0);
}

// Gets one more spare, or takes the outcome of the thread that is at it.
Status DurableLog::MakeRoom() {
  Attempt attempt = Attempt::kDone;
  bool ours = false;
  {
    MutexLock lock(mutex_);
    ours = !allocating_;
    allocating_ = true;
    const uint64_t seen = attempts_;
    while (!ours && attempts_ == seen) allocated_.Wait(mutex_);
    attempt = last_attempt_;
  }
  if (ours) attempt = AllocateSpare();
  if (attempt != Attempt::kNoSpace) return {};  // the caller looks again
  return Fail(ErrorCode::kNoSpace,
              "the disk has no space for the log beyond its reserve; free some space");
}

void DurableLog::Replenish() {
  Attempt attempt = Attempt::kDone;
  while (attempt == Attempt::kDone) {
    // Spares for sharing must not take the last free space. Where the filesystem copies on write,
    // that space is the store's reserve.
    constexpr uint64_t kFreeFilesMin = 6;
    const bool has_plenty = files_.FilesThatFit() >= kFreeFilesMin;
    {
      MutexLock lock(mutex_);
      const size_t wanted = has_plenty ? SparesWanted() : options_.spare_segments;
      if (failed_ || allocating_ || spares_.size() >= wanted) return;
      allocating_ = true;
    }
    attempt = AllocateSpare();
  }
}

// The caller has set allocating_.
DurableLog::Attempt DurableLog::AllocateSpare() {
  bool is_sharing = false;
  {
    const MutexLock lock(mutex_);
    is_sharing = IsSharing();
  }
  Result<std::string> spare = files_.AllocateSpare(is_sharing);
  MutexLock lock(mutex_);
  if (spare) {
    spares_.push_back(std::move(*spare));
    last_attempt_ = Attempt::kDone;
  } else if (spare.error().code == ErrorCode::kNoSpace) {
    last_attempt_ = Attempt::kNoSpace;
  } else {
    last_attempt_ = Attempt::kFailed;
    FailForGood(spare.error());
  }
  allocating_ = false;
  ++attempts_;
  allocated_.NotifyAll();
  return last_attempt_;
}

// -------------------------------------------------------------------------------------------------
// Syncing

Status DurableLog::Sync(Lsn end) {
  Waiters::Node* node = nullptr;
  {
    MutexLock lock(mutex_);
    CHECK(end <= next_);
    if (failed_) return Failed();
    if (end <= durable()) return {};
    if (leading_) node = waiters_.Add(end);
    leading_ = true;
  }
  if (node != nullptr) {
    const Waiters::Outcome outcome = node->Wait();
    MutexLock lock(mutex_);
    waiters_.Release(node);
    if (outcome == Waiters::Outcome::kDurable) return {};
    if (outcome == Waiters::Outcome::kFailed) return Failed();
  }
  return Lead();
}

// Writes all that is queued, which the caller's own record is part of.
Status DurableLog::Lead() {
  Lsn synced;
  Status written;
  {
    MutexLock lock(mutex_);
    if (failed_) written = Failed();
    std::swap(queue_, writing_);
    synced = durable();
  }
  if (written) written = writer_.Write(writing_, synced);
  const bool rolled = writing_.pieces().size() > 1;
  Waiters::Called called;
  {
    MutexLock lock(mutex_);
    called = Finish(written);
    written = Failed();
  }
  Waiters::Wake(called);
  // The caller pays for the next spare, while the next leader writes.
  if (rolled && options_.sync_replenishes) Replenish();
  return written;
}

// Ends the lead: says who goes on.
Waiters::Called DurableLog::Finish(const Status& written) {
  if (written) {
    durable_.store(writing_.end().value(), std::memory_order_release);
    stats_.records += writing_.records();
    stats_.bytes += writing_.bytes();
    stats_.syncs += writing_.syncs();
  } else {
    FailForGood(written.error());
  }
  writing_.Clear();
  const Waiters::Called called = failed_ ? waiters_.TakeFailed() : waiters_.TakeDurable(durable());
  leading_ = called.leader != nullptr;
  return called;
}

void DurableLog::FailForGood(const Error& error) {
  if (failed_) return;
  failed_ = true;
  failure_ = error.message;
  LogError("log", "the log has failed and accepts no more writes: {}", failure_);
}

Status DurableLog::Failed() const {
  if (!failed_) return {};
  return Fail(ErrorCode::kIo, "the log has failed: " + failure_);
}

// -------------------------------------------------------------------------------------------------
// The old end

Status DurableLog::Replay(Lsn from, const std::function<Status(const Record&)>& visit) {
  std::vector<Segment> segments;
  {
    MutexLock lock(mutex_);
    segments.assign(segments_.begin(), segments_.end());
  }
  const Lsn first = std::max(from, segments.front().start);
  if (first > opened_end_) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("cannot replay from {}: the log ends at {}", first.value(),
                            opened_end_.value()));
  }
  RecordChain chain(files_, segments, first);
  while (chain.position() < opened_end_) {
    ASSIGN_OR_RETURN(const auto stored, chain.Next());
    if (!stored && chain.position() < opened_end_) {
      return Fail(ErrorCode::kCorrupt,
                  fmt::format("log file {}: no valid record at offset {}",
                              segments[chain.segment_index()].FileName(),
                              segments[chain.segment_index()].OffsetOf(chain.position())));
    }
    const bool given =
        stored && (stored->kind == RecordKind::kData || stored->kind == RecordKind::kLost);
    if (given) RETURN_IF_ERROR(visit(stored->record));
  }
  return {};
}

std::unique_ptr<RecordReader> DurableLog::NewReader() const {
  return std::make_unique<ReadBack>(*this, files_);
}

Result<Segment> DurableLog::HolderOf(Lsn position) const {
  MutexLock lock(mutex_);
  if (failed_) return Fail(Failed().error());
  for (const Segment& segment : segments_) {
    const bool holds = segment.start <= position && position < segment.end();
    if (holds && position < durable()) return segment;
  }
  return Fail(ErrorCode::kNotFound,
              fmt::format("the log has no record at {:#x}", position.value()));
}

std::optional<FilePlace> DurableLog::Share(Lsn inside) {
  const MutexLock lock(mutex_);
  if (failed_ || inside >= durable()) return std::nullopt;
  const bool may_add = segments_.size() + spares_.size() > shared_.size() + own_files_min_;
  return shared_.Share(inside, next_, may_add);
}

// Takes the first segment out of the list, when nothing in it is to be kept.
bool DurableLog::TakeOldest(Segment& oldest) {
  if (failed_ || segments_.size() < 2 || segments_.front().end() > truncate_to_) return false;
  oldest = segments_.front();
  segments_.pop_front();
  begin_.store(segments_.front().start.value(), std::memory_order_release);
  return true;
}

// One segment at a time, each durably: a crash must not leave a gap.
Status DurableLog::LetGo(const Segment& segment) {
  bool recycle = false;
  {
    MutexLock lock(mutex_);
    const bool is_shared = shared_.Release(segment) && !IsPlanted(Plant::kSharedSegmentRecycled);
    recycle = !is_shared && segment.file_bytes == files_.file_bytes() &&
              spares_.size() < SparesKept() + options_.recycled_segments_max &&
              segment.start >= recycle_from_;
  }
  if (!recycle) return files_.Remove(segment);
  ASSIGN_OR_RETURN(std::string spare, files_.Recycle(segment));
  MutexLock lock(mutex_);
  spares_.push_back(std::move(spare));
  return {};
}

Status DurableLog::TruncateBefore(Lsn keep_from) {
  Segment oldest;
  {
    MutexLock lock(mutex_);
    if (failed_) return Failed();
    truncate_to_ = std::max(truncate_to_, std::min(keep_from, durable()));
    if (truncating_) return {};  // the thread that is at it sees the new bound
    truncating_ = TakeOldest(oldest);
    if (!truncating_) return {};
  }
  for (;;) {
    const Status gone = LetGo(oldest);
    MutexLock lock(mutex_);
    if (!gone) FailForGood(gone.error());
    if (last_attempt_ == Attempt::kNoSpace) last_attempt_ = Attempt::kDone;
    truncating_ = TakeOldest(oldest);
    if (!truncating_) return Failed();
  }
}

void DurableLog::ReleaseSpares() {
  std::vector<std::string> surplus;
  {
    const MutexLock lock(mutex_);
    recycle_from_ = next_;
    for (; spares_.size() > SparesKept(); spares_.pop_back()) {
      surplus.push_back(std::move(spares_.back()));
    }
  }
  for (const std::string& spare : surplus) files_.RemoveSpare(spare);
}

LogStats DurableLog::stats() const {
  MutexLock lock(mutex_);
  LogStats stats = stats_;
  stats.segments = segments_.size();
  for (size_t i = segments_.size() - 1; shared_.size() != 0 && i-- > 0;) {
    if (!shared_.Contains(segments_[i])) continue;
    stats.shared_end = segments_[i].end();
    break;
  }
  stats.lacks_spares = spares_.size() < SparesWanted();
  stats.cannot_grow = last_attempt_ == Attempt::kNoSpace;
  return stats;
}

}  // namespace metaring::log
