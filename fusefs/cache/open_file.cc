// SPDX-License-Identifier: Apache-2.0
//
// OpenFile: merging writes, overlaying reads. How changes leave is in open_file_store.cc.
#include "fusefs/cache/open_file.h"

#include <algorithm>
#include <iterator>
#include <utility>
#include <vector>

#include "kvnode/base/check.h"
#include "kvnode/fiber/now.h"
#include "kvnode/fiber/preemption.h"

namespace metaring::fusefs {
namespace {

// Reads that a flush may overtake before the reader waits for the file's turn.
constexpr int kReadsWithoutTurn = 2;

}  // namespace

OpenFile::OpenFile(OpenFileContext& context, Node node)
    : context_(context),
      ino_(node.inode.ino),
      node_(std::move(node)),
      basis_{ContentStamp::Of(node_.inode)},
      dirty_(context.block_bytes) {}

OpenFile::~OpenFile() {
  context_.dirty_bytes -= accounted_bytes_;
}

void OpenFile::AccountDirty() {
  const uint64_t now = dirty_.bytes() + append_.data.size() + leaving_bytes_;
  context_.dirty_bytes += now - accounted_bytes_;
  accounted_bytes_ = now;
}

void OpenFile::NotePending() {
  if (!pending_since_) pending_since_ = context_.clock.MonotonicNanos();
}

ByteView OpenFile::UnstoredAppend(int64_t stored_size) const {
  const bool stored =
      append_.unconfirmed && stored_size >= append_.unconfirmed->offset + std::ssize(append_.data);
  return stored ? ByteView() : ByteView(append_.data);
}

// --- reading -------------------------------------------------------------------------------------

uint64_t OpenFile::epoch() const {
  const fiber::PreemptibleLock lock(mutex_);
  return epoch_;
}

Result<std::optional<Bytes>> OpenFile::TryRead(int64_t offset, size_t length) const {
  const uint64_t epoch_before = epoch();
  const uint64_t block_bytes = context_.block_bytes;
  ASSIGN_OR_RETURN(Node node, context_.store.Load(ino_));
  std::vector<Block> blocks;
  if (offset < node.inode.size && length > 0) {
    const uint64_t first = static_cast<uint64_t>(offset) / block_bytes;
    const uint64_t last = (static_cast<uint64_t>(offset) + length - 1) / block_bytes;
    auto read = context_.store.ReadBlocks(node, first, last - first + 1);
    if (!read && read.error().code == ErrorCode::kStale) return std::nullopt;
    ASSIGN_OR_RETURN(blocks, std::move(read));
  }

  const fiber::PreemptibleLock lock(mutex_);
  if (epoch_ != epoch_before || append_leaving_) return std::nullopt;
  const ByteView appended = UnstoredAppend(node.inode.size);
  OverlayLocked(node.inode);
  const int64_t size = node.inode.size;
  if (offset >= size) return Bytes();
  Bytes bytes(std::min(length, static_cast<size_t>(size - offset)), '\0');
  for (const Block& block : blocks) {
    CopyOverlap(block.data, static_cast<int64_t>(block.index * block_bytes), bytes, offset);
  }
  if (leaving_) {
    for (const BlockRange& range : leaving_->ranges) {
      const auto begin = static_cast<int64_t>(range.index * block_bytes + range.begin);
      CopyOverlap(range.data, begin, bytes, offset);
    }
  }
  dirty_.CopyTo(bytes, offset);
  CopyOverlap(appended, size - std::ssize(appended), bytes, offset);
  return bytes;
}

Result<Bytes> OpenFile::Read(int64_t offset, size_t length) {
  std::optional<Bytes> bytes;
  const auto read = [&]() -> Status {
    ASSIGN_OR_RETURN(bytes, TryRead(offset, length));
    return {};
  };
  for (int attempt = 0; attempt < kReadsWithoutTurn && !bytes; ++attempt) RETURN_IF_ERROR(read());
  // In the turn, only other clients change the file.
  for (int attempt = 0; attempt < kAttemptsMax && !bytes; ++attempt) RETURN_IF_ERROR(InTurn(read));
  if (!bytes) return Fail(ErrorCode::kStale, "the file changed during every attempt to read it");
  return *std::move(bytes);
}

// --- writing -------------------------------------------------------------------------------------

bool OpenFile::IsUnderPressure(size_t more_bytes) const {
  return context_.no_space || context_.dirty_bytes + more_bytes > kDirtyBytesMax ||
         dirty_.range_count() >= kDirtyRangesMax;
}

void OpenFile::NoteWrite(std::optional<int64_t> end, bool clear_suid_sgid) {
  PendingAttributes change;
  change.mtime = TimeFromNanos(context_.clock.WallNanos());
  change.ctime = change.mtime;
  // Even inside the known size: another mount may have truncated the file.
  change.size = end;
  change.clear_suid_sgid = clear_suid_sgid;
  pending_.MergeNewer(change);
  NotePending();
  AccountDirty();
}

Status OpenFile::Write(int64_t offset, ByteView data, bool clear_suid_sgid, HandleId handle) {
  return Buffer({offset, data, clear_suid_sgid, handle}, /*heeds_limits=*/true);
}

Status OpenFile::WriteBeyondLimits(int64_t offset, ByteView data, HandleId handle) {
  return Buffer({offset, data, /*clear_suid_sgid=*/false, handle}, /*heeds_limits=*/false);
}

Status OpenFile::Buffer(const NewWrite& write, bool heeds_limits) {
  const auto& [offset, data, clear_suid_sgid, handle] = write;
  if (offset > kFileBytesMax - static_cast<int64_t>(data.size())) {
    return Fail(ErrorCode::kFileTooBig, "the file would exceed the maximum size of 128 TiB");
  }
  if (data.empty()) return {};
  bool flush_first = false;
  {
    const fiber::PreemptibleLock lock(mutex_);
    // An earlier append needs its offset first, since this write may overlap it.
    flush_first = (heeds_limits && IsUnderPressure(data.size())) || !append_.data.empty() ||
                  append_leaving_ || is_doomed_;
  }
  if (flush_first) RETURN_IF_ERROR(WriteBack());
  const fiber::PreemptibleLock lock(mutex_);
  RETURN_IF_ERROR(context_.store.CheckHandle(ino_, handle));
  dirty_.Write(offset, data);
  NoteWrite(offset + std::ssize(data), clear_suid_sgid);
  return {};
}

Status OpenFile::Append(ByteView data, bool clear_suid_sgid, AppendMode mode, HandleId handle,
                        std::optional<SecondPart> second_part) {
  if (data.size() > kAppendBytesMax) {
    return Fail(ErrorCode::kInvalidArgument, "one append is limited to 1 MiB");
  }
  if (data.empty()) return {};
  return InTurn([&]() -> Status {
    const bool must_flush = TakeUpFirstPart(data.size());
    if (must_flush && mode == AppendMode::kBuffered && !second_part) mode = AppendMode::kJoined;
    RETURN_IF_ERROR(AppendInTurn(data, clear_suid_sgid, mode, handle));
    if (mode != AppendMode::kJoined) {
      const fiber::PreemptibleLock lock(mutex_);
      second_part_ = second_part;
      if (second_part) second_part_due_ = fiber::Now() + second_part->wait_max;
      return {};
    }
    Status stored = FlushJoined(data.size());
    // The caller's write now returns the size of its first part, so that is complete.
    if (!stored && stored.error().code == ErrorCode::kNoSpace) static_cast<void>(WriteBackInTurn());
    return stored;
  });
}

void OpenFile::ExpectNoSecondPart(std::optional<uint32_t> thread) {
  const fiber::PreemptibleLock lock(mutex_);
  if (!second_part_ || (thread && (*thread == 0 || *thread != second_part_->thread))) return;
  second_part_.reset();
  second_part_ended_.NotifyAll();
}

// Ends the wait for a second part. True if buffering that would flush the first part without it.
bool OpenFile::TakeUpFirstPart(size_t new_bytes) {
  const fiber::PreemptibleLock lock(mutex_);
  if (!std::exchange(second_part_, std::nullopt) || append_.data.empty()) return false;
  second_part_ended_.NotifyAll();
  return IsUnderPressure(new_bytes) || append_.data.size() + new_bytes > kAppendBytesMax;
}

// The last `new_bytes` of the pending append are not acknowledged, and have no quota grant.
Status OpenFile::FlushJoined(size_t new_bytes) {
  const bool had_grant = has_quota_grant_.exchange(false);
  Status stored = WriteBackInTurn();
  if (had_grant) has_quota_grant_ = true;
  const fiber::PreemptibleLock lock(mutex_);
  if (stored || append_.data.size() < new_bytes) return stored;
  // The quotas have admitted a transaction that was sent. The next flush asks for its outcome.
  if (append_.unconfirmed) return {};
  append_.data.resize(append_.data.size() - new_bytes);
  AccountDirty();
  return stored;
}

Status OpenFile::AppendInTurn(ByteView data, bool clear_suid_sgid, AppendMode mode,
                              HandleId handle) {
  const bool is_buffered = mode != AppendMode::kWriteThrough;
  bool flush_first = false;
  {
    const fiber::PreemptibleLock lock(mutex_);
    const bool may_join =
        !append_.unconfirmed && append_.data.size() + data.size() <= kAppendBytesMax;
    // A failed write-through is dropped, so it must not share a flush with acknowledged changes.
    flush_first = !is_buffered || !may_join || is_doomed_ ||
                  (mode != AppendMode::kJoined && IsUnderPressure(data.size()));
  }
  if (flush_first) RETURN_IF_ERROR(WriteBackInTurn());
  Flush flush;
  {
    const fiber::PreemptibleLock lock(mutex_);
    RETURN_IF_ERROR(context_.store.CheckHandle(ino_, handle));
    const bool has_others = HasWaitingChanges();
    append_.data.append(data);
    NoteWrite(std::nullopt, clear_suid_sgid);
    if (is_buffered) return {};
    flush = BeginFlush(/*is_acknowledged=*/has_others);
  }
  Status stored = Send(std::move(flush));
  const fiber::PreemptibleLock lock(mutex_);
  append_ = {};
  AccountDirty();
  return stored;
}

void OpenFile::Change(const PendingAttributes& changes) {
  const fiber::PreemptibleLock lock(mutex_);
  pending_.MergeNewer(changes);
  NotePending();
}

bool OpenFile::ForgetUnsaved(const PendingAttributes& changes) {
  const uint64_t epoch_before = epoch();
  const Result<Node> node = context_.store.Load(ino_);
  if (!node || node->inode.size != 0 || node->inode.bytes_allocated != 0) return false;
  const fiber::PreemptibleLock lock(mutex_);
  if (half_stored_ || turn_.is_taken() || epoch_ != epoch_before) return false;
  dirty_.Clear();
  append_ = {};
  basis_ = {ContentStamp::Of(node->inode)};
  pending_.size.reset();
  pending_.MergeNewer(changes);
  ++epoch_;
  NotePending();
  AccountDirty();
  return true;
}

// --- attributes ----------------------------------------------------------------------------------

void OpenFile::OverlayLocked(Inode& inode) const {
  const int64_t appended = std::ssize(UnstoredAppend(inode.size));
  // Written bytes inside the stored content may replace what is counted, or fill a hole. They count
  // as far as the file has holes: programs take a file without blocks for one hole.
  const auto stored_blocks =
      (static_cast<uint64_t>(inode.size) + context_.block_bytes - 1) / context_.block_bytes;
  const auto beyond = static_cast<int64_t>(dirty_.BytesFrom(stored_blocks));
  const int64_t inside = static_cast<int64_t>(dirty_.bytes()) - beyond;
  const int64_t holes = inode.size - inode.bytes_allocated;
  inode.bytes_allocated += std::clamp<int64_t>(holes, 0, inside) + beyond +
                           static_cast<int64_t>(leaving_bytes_) + appended;
  leaving_attributes_.ApplyTo(inode);
  pending_.ApplyTo(inode);
  inode.size += appended;
}

bool OpenFile::Overlay(Inode& inode) const {
  const fiber::PreemptibleLock lock(mutex_);
  OverlayLocked(inode);
  return !append_leaving_;
}

void OpenFile::Refresh(const Inode& stored, FlushMark mark) {
  const fiber::PreemptibleLock lock(mutex_);
  if (context_.marks.FlushedSince(ino_, mark)) return;
  node_.inode.mode = stored.mode;
  node_.inode.gid = stored.gid;
}

Status OpenFile::RefreshQuotas() {
  uint64_t epoch_before = 0;
  {
    const fiber::PreemptibleLock lock(mutex_);
    epoch_before = epoch_;
  }
  ASSIGN_OR_RETURN(Node node, context_.store.Load(ino_));
  const fiber::PreemptibleLock lock(mutex_);
  // A flush has brought a newer record.
  if (epoch_ == epoch_before) node_.inode.quotas = std::move(node.inode.quotas);
  return {};
}

Inode OpenFile::Attributes() const {
  const fiber::PreemptibleLock lock(mutex_);
  Inode inode = node_.inode;
  OverlayLocked(inode);
  return inode;
}

bool OpenFile::HasWaitingChanges() const {
  return !dirty_.empty() || !append_.data.empty() || !pending_.empty();
}

bool OpenFile::HasPending() const {
  const MutexLock lock(mutex_);
  return HasWaitingChanges() || leaving_ != nullptr;
}

bool OpenFile::HasAcceptedChanges() const {
  const MutexLock lock(mutex_);
  return HasWaitingChanges() || (leaving_ != nullptr && is_leaving_accepted_);
}

bool OpenFile::HasPendingAppend() const {
  const fiber::PreemptibleLock lock(mutex_);
  return !append_.data.empty() || append_leaving_;
}

bool OpenFile::ModeIsPending() const {
  const fiber::PreemptibleLock lock(mutex_);
  return pending_.mode || leaving_attributes_.mode;
}

std::optional<int64_t> OpenFile::PendingSince() const {
  const MutexLock lock(mutex_);
  return pending_since_;
}

}  // namespace metaring::fusefs
