// SPDX-License-Identifier: Apache-2.0
#include "kvnode/rpc/link.h"

#include <algorithm>
#include <utility>

#include "kvnode/base/wake_batch.h"

namespace metaring::rpc {
namespace {

using SteadyClock = std::chrono::steady_clock;

// What one flush writes before others have their turn.
constexpr size_t kFlushBytes = 262'144;
// Whoever sends writes no more than that himself: he has other things to do.
constexpr size_t kFlushHereBytes = 32'768;

}  // namespace

void Link::Open(asio::ip::tcp::socket socket, SslPtr ssl) {
  asio::error_code ignored;
  socket.non_blocking(true, ignored);
  socket.set_option(asio::ip::tcp::no_delay(true), ignored);
  const bool encrypted = ssl != nullptr;
  {
    const MutexLock lock(stream_mutex_);
    stream_.emplace(socket.native_handle(), std::move(ssl));
  }
  io_.emplace(std::move(socket));
  last_frame_ = SteadyClock::now();
  handshake_end_ = last_frame_ + limits_.handshake_deadline;
  if (!encrypted) return BecomeReady();
  ArmTimer();
  Shake();
}

void Link::Shake() {
  Progress progress;
  {
    const MutexLock lock(stream_mutex_);
    progress = stream_->Handshake();
  }
  switch (progress.outcome) {
    case Outcome::kDone:
      return BecomeReady();
    case Outcome::kWantRead:
      return AwaitReadable();
    case Outcome::kWantWrite:
      return AwaitWritable();
    default:
      return Break(progress.outcome);
  }
}

void Link::BecomeReady() {
  ready_ = true;
  last_frame_ = SteadyClock::now();
  const SSL* session = nullptr;
  {
    const MutexLock lock(stream_mutex_);
    session = stream_->session();  // nobody else uses it before the first flush
  }
  if (Status status = OnReady(session); !status) return Close(status.error());
  if (!io_) return;
  ArmTimer();
  Flush();
  if (io_) Turn();
}

void Link::AwaitReadable() {
  if (awaiting_readable_) return;
  awaiting_readable_ = true;
  io_->socket.async_wait(asio::socket_base::wait_read, [self = Self()](const auto&) {
    self->awaiting_readable_ = false;
    if (!self->io_) return;
    {
      const MutexLock lock(self->stream_mutex_);
      self->stream_->SetReadable();
    }
    if (self->ready_) {
      self->Turn();
    } else {
      self->Shake();
    }
  });
}

void Link::AwaitWritable() {
  if (awaiting_writable_) return;
  awaiting_writable_ = true;
  io_->socket.async_wait(asio::socket_base::wait_write, [self = Self()](const auto&) {
    self->awaiting_writable_ = false;
    if (!self->io_) return;
    if (self->ready_) {
      self->Flush();
    } else {
      self->Shake();
    }
  });
}

void Link::PostTurn() {
  if (turn_posted_) return;
  turn_posted_ = true;
  asio::post(loop_.context, [self = Self()] {
    self->turn_posted_ = false;
    if (self->io_) self->Turn();
  });
}

// Reads until the space is full or nothing is there for now; says how it ended.
Outcome Link::ReadSome() {
  std::span<char> space = reader_.Space(loop_.scratch);
  const bool began = !reader_.in_frame();
  size_t filled = 0;
  Outcome last = Outcome::kDone;
  {
    const MutexLock lock(stream_mutex_);
    while (filled < std::min(space.size(), kTurnBytes)) {
      const Progress progress = stream_->Read(space.subspan(filled));
      last = progress.outcome;
      if (last != Outcome::kDone) break;
      filled += progress.bytes;
    }
  }
  reader_.Filled(filled);
  if (filled > 0) last_read_ = SteadyClock::now();
  if (began && filled > 0) last_frame_ = last_read_;
  NoteRead(filled);
  return last;
}

void Link::NoteRead(size_t bytes) {
  read_progress_ += bytes;
  if (read_progress_ >= kProgressBytes) read_since_.reset();
}

// False when it stopped before the last whole frame: closed, or too much waits to be sent.
bool Link::HandleFrames() {
  const WakeBatch together;
  const bool all = HandleEach();
  EndFrames();
  return all;
}

// What was sent meanwhile by who handled them is sent as if it had been by anybody.
void Link::EndFrames() {
  OnTurnHandled();
  if (answers_.empty()) return;
  const MutexLock lock(mutex_);
  if (closed_) return answers_.Clear();
  queued_.fetch_add(answers_.bytes());
  bytes_pushed_ += answers_.bytes();
  incoming_.TakeAll(answers_);
}

bool Link::HandleEach() {
  while (io_) {
    if (Overfull()) {
      EndFrames();
      Flush();
      if (!io_ || Overfull()) return false;
    }
    Result<std::optional<Frame>> frame = reader_.Next();
    if (!frame) {
      Close(frame.error());
      return false;
    }
    if (!*frame) return true;
    const auto& [content, skipped] = **frame;
    if (Status status = skipped ? OnSkippedFrame(content) : OnFrame(content); !status) {
      Close(status.error());
      return false;
    }
  }
  return false;
}

void Link::Turn() {
  if (stopped_reading_) return Flush();
  {
    const MutexLock lock(mutex_);
    flush_due_ = true;
  }
  const Outcome last = ReadSome();
  const bool handled = HandleFrames();
  reader_.Keep();
  if (!io_) return;
  if (!reader_.in_large_frame()) {
    read_since_.reset();
  } else if (!read_since_) {
    read_since_ = SteadyClock::now();
    read_progress_ = 0;
    ArmTimer();
  }
  Flush();
  if (io_) AfterRead(last, !handled);
}

void Link::AfterRead(Outcome last, bool paused) {
  // A peer that ended properly, or broke off, has its last frames handled, then the link ends.
  if (last == Outcome::kEnd || last == Outcome::kFailed) return Break(last);
  paused_ = paused;
  if (paused) {
    if (!Overfull()) PostTurn();
    return;
  }
  if (last == Outcome::kDone) return PostTurn();
  if (last == Outcome::kWantWrite) AwaitWritable();
  AwaitReadable();
}

uint64_t Link::Send(Bytes frame) {
  uint64_t end = 0;
  {
    const MutexLock lock(mutex_);
    if (closed_) return 0;
    queued_.fetch_add(frame.size());
    end = bytes_pushed_ += frame.size();
    incoming_.Push(std::move(frame));
    if (std::exchange(flush_due_, true)) return end;
  }
  WakeBatch::Wake([self = Self()] { self->FlushHere(); });
  return end;
}

void Link::Nudge() {
  AskForFlush();
}

void Link::AskForFlush() {
  // Under the mutex: once closed_ is set, the loop may be gone.
  const MutexLock lock(mutex_);
  if (closed_) return;
  asio::post(loop_.context, [self = Self()] {
    if (self->io_) self->Flush();
  });
}

// Writes what there is, and what others add meanwhile. When all is gone the next who sends flushes
// again.
Link::Written Link::Write(size_t share) {
  Written written;
  for (;;) {
    if (sending_.empty()) {
      const MutexLock lock(mutex_);
      sending_.TakeAll(incoming_);
      if (sending_.empty()) {
        flush_due_ = false;
        written.all = true;
        return written;
      }
    }
    if (written.bytes >= share) return written;
    const Progress progress = stream_->Write(sending_.Front());
    written.outcome = progress.outcome;
    if (progress.outcome != Outcome::kDone) return written;
    sending_.Pop(progress.bytes);
    written.bytes += progress.bytes;
    bytes_written_ += progress.bytes;
    queued_.fetch_sub(progress.bytes);
  }
}

// Runs on the sender's thread, and leaves to the loop what it cannot write at once. The loop's own
// thread defers everything, because the turns that are ready may send more.
void Link::FlushHere() {
  bool all = false;
  bool on_loop = false;
  {
    // Once closed_ is set, the loop may be gone.
    const MutexLock lock(mutex_);
    if (closed_) return;
    on_loop = loop_.context.get_executor().running_in_this_thread();
  }
  if (!on_loop && queued_bytes() <= kFlushHereBytes) {
    const MutexLock lock(stream_mutex_);
    if (!stream_) return;
    all = Write(kFlushHereBytes).all;
  }
  if (!all || paused_) AskForFlush();
}

void Link::NoteWritten(const Written& written) {
  write_progress_ += written.bytes;
  if (written.all || write_progress_ >= kProgressBytes) write_since_.reset();
  if (written.all || write_since_) return;
  write_since_ = SteadyClock::now();
  write_progress_ = 0;
  ArmTimer();
}

void Link::Flush() {
  if (!ready_ || awaiting_writable_) return;
  Written written;
  {
    const MutexLock lock(stream_mutex_);
    written = Write(kFlushBytes);
  }
  NoteWritten(written);
  if (written.all) {
    OnIdle();
  } else if (written.outcome == Outcome::kDone) {
    asio::post(loop_.context, [self = Self()] {
      if (self->io_) self->Flush();
    });
  } else if (written.outcome == Outcome::kWantWrite) {
    AwaitWritable();
  } else if (written.outcome == Outcome::kWantRead) {
    AwaitReadable();
  } else {
    Break(written.outcome);
  }
  if (io_ && paused_ && queued_bytes() <= limits_.queue_bytes_max / 2) {
    paused_ = false;
    read_since_.reset();  // the turn sets it anew
    PostTurn();
  }
}

std::optional<Link::TimePoint> Link::NextDeadline() const {
  if (!ready_) return handshake_end_;
  std::optional<TimePoint> next;
  if (limits_.idle_deadline.count() > 0) next = last_frame_ + limits_.idle_deadline;
  const auto count = [&](TimePoint since) {
    const TimePoint end = since + limits_.progress_deadline;
    next = next ? std::min(*next, end) : end;
  };
  if (write_since_) count(*write_since_);
  if (AwaitsFrame()) count(*read_since_);
  return next;
}

// The timer is set anew only for an earlier moment: a deadline that has moved on is found out when
// the old one passes.
void Link::ArmTimer() {
  const std::optional<TimePoint> next = NextDeadline();
  if (!next || (armed_for_ && *armed_for_ <= *next)) return;
  armed_for_ = next;
  io_->timer.expires_at(*next);
  io_->timer.async_wait([self = Self()](const asio::error_code& error) {
    if (error || !self->io_) return;
    self->armed_for_.reset();
    self->OnTimer();
  });
}

void Link::OnTimer() {
  const TimePoint now = SteadyClock::now();
  if (!ready_ && now >= handshake_end_) {
    return Close(Error{ErrorCode::kDeadlineExceeded, "the handshake timed out"});
  }
  if (write_since_ && now >= *write_since_ + limits_.progress_deadline) {
    return Close(Error{ErrorCode::kDeadlineExceeded, "write timeout: the peer is not reading"});
  }
  if (AwaitsFrame() && now >= *read_since_ + limits_.progress_deadline) {
    return Close(Error{ErrorCode::kDeadlineExceeded, "timed out receiving a large message"});
  }
  const bool waits = IsWaitedFor() || queued_bytes() > 0;
  if (ready_ && limits_.idle_deadline.count() > 0 && now >= last_frame_ + limits_.idle_deadline) {
    if (!waits) return Close(Error{ErrorCode::kDeadlineExceeded, "idle timeout"});
    last_frame_ = now;
  }
  ArmTimer();
}

void Link::Break(Outcome outcome) {
  Error why{ErrorCode::kUnavailable, "the peer closed the connection"};
  if (outcome != Outcome::kEnd) {
    const MutexLock lock(stream_mutex_);
    why.message = stream_->error();
  }
  Close(why);
}

void Link::Close(const Error& why) {
  if (closed()) return;
  {
    const MutexLock lock(mutex_);
    closed_ = true;
    incoming_.Clear();
  }
  closed_flag_.store(true, std::memory_order_release);
  Rejection rejection = Rejection::kNone;
  if (io_) {
    {
      const MutexLock lock(stream_mutex_);
      rejection = stream_->rejection();
      if (sending_.empty()) stream_->SayGoodbye();
      stream_.reset();
    }
    asio::error_code ignored;
    io_->socket.shutdown(asio::ip::tcp::socket::shutdown_send, ignored);
    io_->socket.close(ignored);
    io_.reset();
  }
  OnClosed(why, rejection);
}

}  // namespace metaring::rpc
