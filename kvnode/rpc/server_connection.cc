// SPDX-License-Identifier: Apache-2.0
#include "kvnode/rpc/server_connection.h"

#include <fmt/format.h>

#include <utility>

#include "kvnode/base/check.h"
#include "kvnode/base/logging.h"

namespace metaring::rpc {
namespace {

LinkLimits LimitsOf(const ServerLimits& limits) {
  return {{limits.frame_bytes_max},
          limits.reply_bytes_per_connection_max,
          limits.handshake_deadline,
          limits.idle_deadline,
          limits.write_deadline};
}

constexpr char kTooManyBytes[] = "too many request bytes in flight";

// Whose frame this thread is handling.
thread_local const ServerConnection* handled_here = nullptr;

Result<Message> ParseCall(ByteView frame) {
  ASSIGN_OR_RETURN(const Message message, ParseMessage(frame));
  if (message.type == MessageType::kCall || message.type == MessageType::kOneway) return message;
  return Fail(ErrorCode::kInvalidArgument, "the message is not a call");
}

std::string TextOf(const asio::ip::tcp::endpoint& remote) {
  const char* format = remote.address().is_v6() ? "[{}]:{}" : "{}:{}";
  return fmt::format(fmt::runtime(format), remote.address().to_string(), remote.port());
}

}  // namespace

ServerConnection::ServerConnection(IoLoop& loop, unsigned loop_number,
                                   std::shared_ptr<ServerShared> shared,
                                   const asio::ip::tcp::endpoint& remote)
    : Link(loop, LimitsOf(shared->limits)),
      shared_(std::move(shared)),
      loop_number_(loop_number),
      address_(remote.address().to_string()),
      remote_(TextOf(remote)) {}

void ServerConnection::Begin(asio::ip::tcp::socket socket) {
  shared_->open[loop_number_].insert(this);
  if (shared_->stopping)
    return Close(Error{ErrorCode::kUnavailable, "the server is shutting down"});
  SslPtr session;
  {
    const MutexLock lock(shared_->tls_mutex);
    if (shared_->tls != nullptr) session.reset(shared_->tls->NewServerSession());
  }
  Open(std::move(socket), std::move(session));
}

void ServerConnection::Drain() {
  if (!identified_) return Close(Error{ErrorCode::kUnavailable, "the server is shutting down"});
  draining_ = true;
  StopReading();
  Nudge();
}

Status ServerConnection::OnReady(const SSL* session) {
  if (session != nullptr) {
    ASSIGN_OR_RETURN(peer_, PeerOf(session));
  }
  identified_ = true;
  return shared_->admission.Identify(peer_.role);
}

bool ServerConnection::TakeBytes(size_t bytes, bool large) {
  const size_t own = request_bytes_.load(std::memory_order_relaxed);
  if (!shared_->admission.TakeRequestBytes(own, bytes, large)) return false;
  request_bytes_.fetch_add(bytes, std::memory_order_relaxed);
  return true;
}

void ServerConnection::GiveBytes(size_t bytes) {
  request_bytes_.fetch_sub(bytes, std::memory_order_relaxed);
  shared_->admission.GiveRequestBytes(bytes);
}

bool ServerConnection::TakeSmallBytes(size_t bytes) {
  if (bytes <= turn_.free_bytes) {
    turn_.free_bytes -= bytes;
    return true;
  }
  GiveBytes(std::exchange(turn_.free_bytes, 0));
  return TakeBytes(bytes, false);
}

bool ServerConnection::TakeRequest() {
  if (turn_.free_requests > 0) {
    --turn_.free_requests;
    ++turn_.followed;
    return true;
  }
  if (!shared_->admission.BeginRequest(in_flight_.load(std::memory_order_acquire))) return false;
  in_flight_.fetch_add(1, std::memory_order_acq_rel);
  return true;
}

void ServerConnection::OnTurnHandled() {
  const Turn turn = std::exchange(turn_, {});
  Admission& admission = shared_->admission;
  if (turn.received_bytes > 0) admission.NoteReceived(turn.received_bytes);
  if (turn.sent_bytes > 0) admission.NoteSent(turn.sent_bytes);
  if (turn.followed > 0) admission.NoteFollowed(turn.followed);
  if (turn.free_bytes > 0) GiveBytes(turn.free_bytes);
  if (turn.free_requests == 0) return;
  admission.EndRequests(turn.free_requests);
  in_flight_.fetch_sub(turn.free_requests, std::memory_order_acq_rel);
}

bool ServerConnection::MayTake(size_t bytes) {
  if (!TakeBytes(bytes, true)) return false;
  receiving_bytes_ = bytes;
  return true;
}

Status ServerConnection::OnFrame(ByteView frame) {
  ASSIGN_OR_RETURN(const Message message, ParseCall(frame));
  turn_.received_bytes += frame.size();
  const size_t taken = std::exchange(receiving_bytes_, 0);
  CHECK(taken == 0 || taken == frame.size());
  if (taken == 0 && !TakeSmallBytes(frame.size())) return AnswerBusy(message, kTooManyBytes);
  if (!TakeRequest()) {
    GiveBytes(frame.size());
    return AnswerBusy(message, "too many requests in flight");
  }
  handled_here = this;
  shared_->handler.Serve(Call(Me(), message, frame.size(), last_read()), message.body);
  handled_here = nullptr;
  return {};
}

Status ServerConnection::OnSkippedFrame(ByteView head) {
  ASSIGN_OR_RETURN(const Message message, ParseCall(head));
  return AnswerBusy(message, kTooManyBytes);
}

Status ServerConnection::AnswerBusy(const Message& message, const char* why) {
  shared_->admission.NoteRequestRefused();
  if (message.type == MessageType::kOneway) return {};
  Bytes refusal = RefusalFrame(*this, message.method, message.seqid, Error{ErrorCode::kBusy, why});
  EndFrame(refusal);
  SendInTurn(std::move(refusal));
  return {};
}

void ServerConnection::Answer(Bytes frame, size_t request_bytes) {
  if (handled_here == this) {
    turn_.sent_bytes += frame.size();
    turn_.free_bytes += request_bytes;
    ++turn_.free_requests;
    if (!frame.empty()) SendInTurn(std::move(frame));
    return;
  }
  shared_->admission.NoteSent(frame.size());
  if (!frame.empty()) Send(std::move(frame));
  GiveBytes(request_bytes);
  shared_->admission.EndRequests(1);
  in_flight_.fetch_sub(1, std::memory_order_acq_rel);
  if (draining_) Nudge();
}

void ServerConnection::OnIdle() {
  if (draining_ && !IsWaitedFor())
    Close(Error{ErrorCode::kUnavailable, "the server is shutting down"});
}

void ServerConnection::OnClosed(const Error& why, Rejection) {
  shared_->open[loop_number_].erase(this);
  GiveBytes(std::exchange(receiving_bytes_, 0));
  const bool failed = !identified_ && !shared_->stopping;
  const bool hostile =
      identified_ && (why.code == ErrorCode::kInvalidArgument || why.code == ErrorCode::kTooBig);
  if (failed) shared_->admission.NoteHandshakeFailed();
  if (failed || hostile) {
    if (const auto dropped = shared_->failures.Admit()) {
      LogWarn("rpc", "{} {}: {} ({} similar messages suppressed)", remote_,
              failed ? "failed its handshake" : "was closed", Escaped(why.message), *dropped);
    }
  }
  shared_->admission.Disconnect(address_, identified_, peer_.role);
}

}  // namespace metaring::rpc
