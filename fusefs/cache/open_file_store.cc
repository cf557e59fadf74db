// SPDX-License-Identifier: Apache-2.0
//
// OpenFile: how changes leave for the store, one at a time.
#include <algorithm>
#include <iterator>
#include <utility>

#include "fusefs/cache/open_file.h"
#include "kvnode/base/errno_table.h"
#include "kvnode/fiber/now.h"
#include "kvnode/fiber/preemption.h"

namespace metaring::fusefs {

Status OpenFile::TakeTurn() {
  const auto deadline = fiber::Now() + context_.turn_wait_max;
  const fiber::PreemptibleLock lock(mutex_);
  return turn_.Take(mutex_, deadline, "another flush of the file");
}

bool OpenFile::AwaitsSecondPart() const {
  const fiber::PreemptibleLock lock(mutex_);
  return AwaitsSecondPartLocked();
}

bool OpenFile::AwaitsSecondPartLocked() const {
  return second_part_ && !append_.data.empty() && fiber::Now() < second_part_due_;
}

// The second part needs the turn, so this waits without it.
Status OpenFile::TakeTurnAfterSecondPart() {
  const fiber::PreemptibleLock lock(mutex_);
  const auto deadline =
      (AwaitsSecondPartLocked() ? second_part_due_ : fiber::Now()) + context_.turn_wait_max;
  while (true) {
    RETURN_IF_ERROR(turn_.Take(mutex_, deadline, "another flush of the file"));
    if (!AwaitsSecondPartLocked() || fiber::Now() >= deadline) return {};
    turn_.End();
    if (fiber::Cancelled())
      return Fail(ErrorCode::kCancelled, "interrupted while waiting for the rest of an append");
    second_part_ended_.WaitFor(mutex_, second_part_due_ - fiber::Now());
  }
}

void OpenFile::EndTurn() {
  const fiber::PreemptibleLock lock(mutex_);
  turn_.End();
}

Status OpenFile::InTurn(const std::function<Status()>& action) {
  RETURN_IF_ERROR(TakeTurn());
  Status status = action();
  EndTurn();
  return status;
}

OpenFile::Leaving OpenFile::PrepareLeaving() {
  leaving_attributes_ = pending_;
  pending_ = {};
  pending_since_.reset();
  auto request = std::make_shared<WriteBackRequest>();
  request->ref = node_.ref();
  leaving_bytes_ = dirty_.bytes() + append_.data.size();
  append_leaving_ = !append_.data.empty();
  request->ranges = dirty_.Take();
  request->size = leaving_attributes_.size;
  request->mode = leaving_attributes_.mode;
  request->uid = leaving_attributes_.uid;
  request->gid = leaving_attributes_.gid;
  request->atime = leaving_attributes_.atime;
  request->mtime = leaving_attributes_.mtime;
  request->ctime = leaving_attributes_.ctime;
  request->clear_suid_sgid = leaving_attributes_.clear_suid_sgid;
  request->clear_sgid = leaving_attributes_.clear_sgid;
  leaving_ = request;
  return request;
}

OpenFile::Flush OpenFile::BeginFlush(bool is_acknowledged) {
  Flush flush{PrepareLeaving(), std::exchange(append_, {}), basis_};
  flush.basis.is_acknowledged = is_acknowledged;
  flush.basis.was_rejected = false;
  flush.basis.is_void = &is_doomed_;
  is_leaving_accepted_ = is_acknowledged;
  return flush;
}

void OpenFile::EndFlush(Flush& flush, Result<Node>& stored) {
  context_.marks.NoteFlush(ino_);
  append_leaving_ = false;
  leaving_.reset();
  leaving_bytes_ = 0;
  ++epoch_;
  half_stored_ = !stored;
  if (stored) {
    node_ = std::move(*stored);
    basis_ = {ContentStamp::Of(node_.inode)};
    context_.no_space = false;
  } else if (!flush.basis.is_acknowledged) {
    basis_ = {flush.basis.stored, flush.basis.sent};
  } else {
    basis_ = flush.basis;
    dirty_.PutBack(flush.request->ranges);
    append_ = std::move(flush.append);
    PendingAttributes restored = leaving_attributes_;
    restored.MergeNewer(pending_);
    pending_ = restored;
    NotePending();
  }
  // A directory quota says nothing about other files.
  if (!stored && ToErrno(stored.error()) == ENOSPC) context_.no_space = true;
  leaving_attributes_ = {};
  AccountDirty();
}

Status OpenFile::Send(Flush flush) {
  flush.request->basis = &flush.basis;
  Result<Node> stored = context_.store.WriteBack(*flush.request, flush.append);
  {
    const fiber::PreemptibleLock lock(mutex_);
    EndFlush(flush, stored);
    if (stored) return {};
    if (is_doomed_) stored = Fail(doom_);
  }
  if (flush.basis.was_rejected || stored.error().code == ErrorCode::kStale) {
    AbandonInTurn(stored.error());
  }
  return Fail(std::move(stored).error());
}

Status OpenFile::WriteBackInTurn() {
  Flush flush;
  Error doom;
  {
    const fiber::PreemptibleLock lock(mutex_);
    if (!is_doomed_ && !HasWaitingChanges()) return {};
    if (is_doomed_) {
      doom = doom_;
    } else {
      flush = BeginFlush(/*is_acknowledged=*/true);
    }
  }
  if (flush.request) return Send(std::move(flush));
  AbandonInTurn(doom);
  return {};
}

Status OpenFile::WriteBack() {
  if (!HasPending() && !is_doomed_) return {};
  RETURN_IF_ERROR(TakeTurnAfterSecondPart());
  Status stored = WriteBackInTurn();
  EndTurn();
  return stored;
}

Status OpenFile::WriteThroughInTurn(const NewWrite& write) {
  // Changes that are buffered meanwhile should not share its flush, which is dropped if it fails.
  constexpr int kFlushesBeforeMax = 4;
  for (int flushes = 1;; ++flushes) {
    RETURN_IF_ERROR(WriteBackInTurn());
    Flush flush;
    {
      const fiber::PreemptibleLock lock(mutex_);
      RETURN_IF_ERROR(context_.store.CheckHandle(ino_, write.handle));
      const bool has_others = HasWaitingChanges();
      if (has_others && flushes < kFlushesBeforeMax) continue;
      dirty_.Write(write.offset, write.data);
      NoteWrite(write.offset + std::ssize(write.data), write.clear_suid_sgid);
      flush = BeginFlush(/*is_acknowledged=*/has_others);
    }
    return Send(std::move(flush));
  }
}

Status OpenFile::WriteThrough(int64_t offset, ByteView data, bool clear_suid_sgid,
                              HandleId handle) {
  if (data.empty()) return {};
  return InTurn([&] { return WriteThroughInTurn({offset, data, clear_suid_sgid, handle}); });
}

// Turns the pending append into a write at the current end of the file, so that it can be cut.
Status OpenFile::PinAppend() {
  if (!HasPendingAppend()) return {};
  ASSIGN_OR_RETURN(const Node node, context_.store.Load(ino_));
  const fiber::PreemptibleLock lock(mutex_);
  const int64_t offset = std::max(node.inode.size, pending_.size.value_or(0));
  const ByteView data = UnstoredAppend(node.inode.size);
  dirty_.Write(offset, data);
  pending_.size = offset + std::ssize(data);
  append_ = {};
  AccountDirty();
  return {};
}

void OpenFile::NoteAltered(const PendingAttributes& stored, bool cuts) {
  pending_.DropSetIn(stored);
  if (cuts) dirty_.CutTo(*stored.size);
  // Pending content still needs its size, and must not replace a time that was set after it.
  if (!dirty_.empty()) pending_.size = std::max(pending_.size.value_or(0), dirty_.end());
  if (stored.mtime && (pending_.size || !append_.data.empty())) pending_.mtime = stored.mtime;
  AccountDirty();
}

// False if changes are pending and another client has changed the file since they were made.
Result<bool> OpenFile::IsBasisCurrent() {
  if (!HasPending()) return true;
  ASSIGN_OR_RETURN(const Node node, context_.store.Load(ino_));
  const fiber::PreemptibleLock lock(mutex_);
  WriteBasis strict = basis_;
  strict.is_required = true;
  strict.covers_ctime = !basis_.is_required;
  strict.is_append = false;
  strict.is_void = nullptr;
  return strict.Admits(node.inode);
}

Result<Node> OpenFile::Alter(bool write_back_first, const PendingAttributes& stored,
                             const std::function<Result<Node>()>& change) {
  RETURN_IF_ERROR(TakeTurn());
  Status written;
  if (write_back_first) written = WriteBackInTurn();
  // A full volume must take a cut: what is cut off need not be stored before.
  const bool cuts = !written && written.error().code == ErrorCode::kNoSpace && stored.size;
  if (cuts) written = PinAppend();
  Result<bool> is_current = written ? IsBasisCurrent() : Result<bool>(Fail(written.error()));
  if (!is_current) {
    EndTurn();
    return Fail(std::move(is_current).error());
  }
  Result<Node> changed = change();
  {
    const fiber::PreemptibleLock lock(mutex_);
    context_.marks.NoteFlush(ino_);
    ++epoch_;
    half_stored_ = !changed || (half_stored_ && !stored.size);
    if (changed) {
      node_ = *changed;
      NoteAltered(stored, cuts);
      const bool keeps_content = !dirty_.empty() || !append_.data.empty();
      if (*is_current || !keeps_content) basis_.stored = ContentStamp::Of(node_.inode);
      basis_.is_required = basis_.is_required && keeps_content;
    }
  }
  EndTurn();
  return changed;
}

void OpenFile::Clear() {
  dirty_.Clear();
  append_ = {};
  pending_ = {};
  pending_since_.reset();
  basis_.is_required = false;
  is_doomed_ = false;
  ++epoch_;
  AccountDirty();
}

void OpenFile::AbandonInTurn(const Error& why) {
  {
    const fiber::PreemptibleLock lock(mutex_);
    if (!HasWaitingChanges()) return Clear();
  }
  context_.store.FenceHandles(ino_, why);
  LostChanges lost;
  {
    const fiber::PreemptibleLock lock(mutex_);
    lost = {node_, dirty_.Take(), std::move(append_.data)};
    pending_.ApplyTo(lost.node.inode);
    // An empty flush stands in for the changes, so that barriers wait until the loss is recorded.
    leaving_ = std::make_shared<WriteBackRequest>();
    is_leaving_accepted_ = true;
    Clear();
  }
  // A handle that was opened since the first call may have added to the changes.
  context_.store.FenceHandles(ino_, why);
  context_.store.Rescue(std::move(lost), why);
  const fiber::PreemptibleLock lock(mutex_);
  leaving_.reset();
  if (!HasWaitingChanges()) is_doomed_ = false;
}

Status OpenFile::Abandon(const Error& why) {
  return InTurn([&] {
    AbandonInTurn(why);
    return Status{};
  });
}

void OpenFile::Doom(const Error& why) {
  const fiber::PreemptibleLock lock(mutex_);
  if (!HasWaitingChanges() && leaving_ == nullptr) return;
  doom_ = why;
  is_doomed_ = true;
}

void OpenFile::Discard() {
  // If the turn cannot be had, the next flush finds that the file is gone.
  static_cast<void>(InTurn([this] {
    const fiber::PreemptibleLock lock(mutex_);
    Clear();
    return Status{};
  }));
}

}  // namespace metaring::fusefs
