// SPDX-License-Identifier: Apache-2.0
#include "fusefs/locks/reader_session.h"

#include <random>
#include <utility>

#include "fusefs/meta/batch.h"
#include "fusefs/meta/codec.h"
#include "fusefs/meta/keys.h"

namespace metaring::fusefs {
namespace {

// Writable mounts take an inode number, which is below 2^62. A reader does not touch that counter.
SessionId NewReaderSessionId() {
  constexpr uint64_t kFirst = uint64_t{1} << 62;
  std::random_device random;
  return SessionId{std::uniform_int_distribution<uint64_t>(kFirst, 2 * kFirst - 1)(random)};
}

}  // namespace

ReaderSession::ReaderSession(const Context& ctx, SessionOptions options)
    : ctx_(ctx), options_(std::move(options)), others_(ctx, options_.period()) {
  record_.host = options_.host;
  record_.mountpoint = options_.mountpoint;
  record_.since = TimeFromNanos(ctx.clock.WallNanos());
  record_.lease_ms = options_.lease.count();
  record_.lease_session = options_.lease_session;
}

Result<bool> ReaderSession::Write(SessionId session) {
  ++record_.renewals;
  Batch batch;
  batch.FreesSpace();
  if (session == id_) batch.RequireExists(keys::Session(session));
  batch.Put(keys::Session(session), EncodeSession(record_));
  const int64_t sent_at = ctx_.clock.MonotonicNanos();
  ASSIGN_OR_RETURN(const client::TransactReply reply, batch.Commit(ctx_.kv));
  if (!reply.succeeded) return false;
  id_ = session;
  options_.renewed(id_, sent_at);
  return true;
}

Status ReaderSession::Renew() {
  bool renewed = false;
  if (id_ != SessionId{}) {
    ASSIGN_OR_RETURN(renewed, Write(id_));
  }
  if (!renewed) RETURN_IF_ERROR(Write(NewReaderSessionId()));
  // Without a writable mount nobody else would end the sessions of dead mounts.
  return others_.Look(id_);
}

Status ReaderSession::End() {
  if (id_ != SessionId{}) RETURN_IF_ERROR(ctx_.kv.Delete(keys::Session(std::exchange(id_, {}))));
  return {};
}

}  // namespace metaring::fusefs
