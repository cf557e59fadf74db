// SPDX-License-Identifier: Apache-2.0
//
// OpenFile: how changes leave for the store, one at a time.
#include <algorithm>
#include <iterator>
#include <utility>

#include "fusefs/cache/open_file.h"

namespace metaring::fusefs {

Status OpenFile::TakeTurn() {
  const auto deadline = std::chrono::steady_clock::now() + context_.turn_wait_max;
  MutexLock lock(mutex_);
  while (turn_taken_) {
    if (fiber::Cancelled())
      return Fail(ErrorCode::kCancelled, "interrupted while waiting for another flush of the file");
    const auto left = deadline - std::chrono::steady_clock::now();
    if (left <= left.zero()) {
      return Fail(ErrorCode::kDeadlineExceeded, "timed out waiting for another flush of the file");
    }
    turn_ended_.WaitFor(mutex_, left);
  }
  turn_taken_ = true;
  return {};
}

void OpenFile::EndTurn() {
  MutexLock lock(mutex_);
  turn_taken_ = false;
  turn_ended_.NotifyAll();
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

Status OpenFile::WriteBackInTurn(const NewWrite* write) {
  const bool has_write = write != nullptr;
  bool is_unacknowledged = false;  // all of the request
  Leaving request;
  PendingAppend append;
  WriteBasis basis;
  {
    MutexLock lock(mutex_);
    is_unacknowledged = has_write && !HasWaitingChanges();
    if (has_write) {
      dirty_.Write(write->offset, write->data);
      NoteWrite(write->offset + std::ssize(write->data), write->clear_suid_sgid);
    }
    if (!HasWaitingChanges()) return {};
    request = PrepareLeaving();
    is_leaving_accepted_ = !is_unacknowledged;
    append = std::exchange(append_, {});
    basis = basis_;
    request->basis = &basis;
  }
  Result<Node> stored = context_.store.WriteBack(*request, append);

  MutexLock lock(mutex_);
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
  } else if (is_unacknowledged && stored.error().code != ErrorCode::kNoSpace) {
    basis_ = {basis.stored, basis.sent};
  } else {
    basis_ = basis;
    dirty_.PutBack(request->ranges);
    append_ = std::move(append);
    PendingAttributes restored = leaving_attributes_;
    restored.MergeNewer(pending_);
    pending_ = restored;
    NotePending();
    if (stored.error().code == ErrorCode::kNoSpace) context_.no_space = true;
  }
  leaving_attributes_ = {};
  AccountDirty();
  if (!stored) return Fail(std::move(stored).error());
  return {};
}

Status OpenFile::WriteBack() {
  if (!HasPending()) return {};
  return InTurn([this] { return WriteBackInTurn(); });
}

Status OpenFile::WriteThrough(int64_t offset, ByteView data, bool clear_suid_sgid) {
  if (data.empty()) return {};
  const NewWrite write{offset, data, clear_suid_sgid};
  return InTurn([&]() -> Status {
    RETURN_IF_ERROR(WriteBackInTurn());
    return WriteBackInTurn(&write);
  });
}

void OpenFile::WriteBackForLater() {
  Status status = WriteBack();
  // A caller who has been cancelled has not looked; the changes are still pending.
  if (status || fiber::Cancelled()) return;
  // The file is gone from the volume: there is nothing to wait for.
  if (status.error().code == ErrorCode::kStale) Discard();
  MutexLock lock(mutex_);
  error_ = std::move(status).error();
}

std::optional<Error> OpenFile::TakeError() {
  MutexLock lock(mutex_);
  std::optional<Error> taken = std::move(error_);
  error_.reset();
  return taken;
}

// Turns the pending append into a write at the current end of the file, so that it can be cut.
Status OpenFile::PinAppend() {
  if (!HasPendingAppend()) return {};
  ASSIGN_OR_RETURN(const Node node, context_.store.Load(ino_));
  MutexLock lock(mutex_);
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
  if (cuts) {
    dirty_.CutTo(*stored.size);
    if (dirty_.empty()) error_.reset();  // what could not be stored is not wanted any more
  }
  // Pending content still needs its size, and must not replace a time that was set after it.
  if (!dirty_.empty()) pending_.size = std::max(pending_.size.value_or(0), dirty_.end());
  if (stored.mtime && (pending_.size || !append_.data.empty())) pending_.mtime = stored.mtime;
  AccountDirty();
}

// False if changes are pending and another client has changed the file since they were made.
Result<bool> OpenFile::IsBasisCurrent() {
  if (!HasPending()) return true;
  ASSIGN_OR_RETURN(const Node node, context_.store.Load(ino_));
  MutexLock lock(mutex_);
  WriteBasis strict = basis_;
  strict.is_required = true;
  strict.covers_ctime = !basis_.is_required;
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
    MutexLock lock(mutex_);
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

Status OpenFile::Abandon(const Error& why) {
  return InTurn([&] {
    MutexLock lock(mutex_);
    if (HasWaitingChanges()) error_ = why;
    dirty_.Clear();
    append_ = {};
    pending_ = {};
    pending_since_.reset();
    basis_.is_required = false;
    ++epoch_;
    AccountDirty();
    return Status{};
  });
}

void OpenFile::Discard() {
  if (!TakeTurn()) return;
  DiscardInTurn();
  EndTurn();
}

void OpenFile::DiscardInTurn() {
  MutexLock lock(mutex_);
  dirty_.Clear();
  append_ = {};
  pending_ = {};
  pending_since_.reset();
  basis_.is_required = false;
  error_.reset();
  ++epoch_;
  AccountDirty();
}

}  // namespace metaring::fusefs
