// SPDX-License-Identifier: Apache-2.0
#include "fusefs/ops/sessions.h"

#include <chrono>
#include <utility>
#include <vector>

#include "fusefs/meta/batch.h"
#include "fusefs/meta/codec.h"
#include "fusefs/meta/keys.h"
#include "fusefs/meta/scan_place.h"
#include "fusefs/ops/leftovers.h"

namespace metaring::fusefs {
namespace {

Result<Sessions> ScanSessions(client::Kv& kv, Bytes prefix,
                              std::optional<SessionId> (*parse)(ByteView key)) {
  Sessions sessions;
  const auto add = [&](const client::ScanItem& item) -> Status {
    ASSIGN_OR_RETURN(SessionRecord session, DecodeSession(item.record.value));
    if (const auto id = parse(item.key)) sessions.emplace(*id, std::move(session));
    return {};
  };
  RETURN_IF_ERROR(ScanPlace(kv, std::move(prefix), ScanFor::kRecords, add));
  return sessions;
}

}  // namespace

Result<Sessions> ListSessions(client::Kv& kv) {
  return ScanSessions(kv, keys::SessionPrefix(), keys::ParseSession);
}

Result<Sessions> ListExpiredSessions(client::Kv& kv) {
  return ScanSessions(kv, keys::ExpiredSessionPrefix(), keys::ParseExpiredSession);
}

Result<bool> HasSessionRecord(client::Kv& kv, SessionId session) {
  const std::vector<Bytes> wanted{keys::Session(session), keys::ExpiredSession(session)};
  ASSIGN_OR_RETURN(const auto records, kv.MultiGet(wanted));
  return records[0] || records[1];
}

Result<bool> ExpireSession(client::Kv& kv, SessionId session, const client::Record& raw,
                           const Clock& clock) {
  Batch batch;
  batch.FreesSpace();
  batch.RequireVersion(keys::Session(session), raw.version);
  batch.Delete(keys::Session(session));
  if (Result<SessionRecord> record = DecodeSession(raw.value); record && record->daemon != 0) {
    record->expired_ns = clock.WallNanos();
    batch.Put(keys::ExpiredSession(session), EncodeSession(*record));
  }
  ASSIGN_OR_RETURN(const client::TransactReply reply, batch.Commit(kv));
  return reply.succeeded;
}

// Wall clocks are good enough here, because no file depends on such a record.
Status PruneExpiredSessions(const Context& ctx) {
  constexpr std::chrono::nanoseconds kKeptFor = std::chrono::days(30);
  ASSIGN_OR_RETURN(Sessions old, ListExpiredSessions(ctx.kv));
  std::erase_if(old, [&](const auto& session) {
    return session.second.expired_ns > ctx.clock.WallNanos() - kKeptFor.count();
  });
  if (old.empty()) return {};
  ASSIGN_OR_RETURN(const std::vector<keys::Note> notes, LoadNotes(ctx));
  for (const keys::Note& note : notes) old.erase(note.session);
  for (const auto& [id, session] : old) RETURN_IF_ERROR(DeleteSession(ctx.kv, id));
  return {};
}

Status DeleteSession(client::Kv& kv, SessionId session) {
  Batch batch;
  batch.FreesSpace();
  batch.Delete(keys::Session(session));
  batch.Delete(keys::ExpiredSession(session));
  RETURN_IF_ERROR(batch.Commit(kv));
  return {};
}

Result<std::set<uint64_t>> DeleteExpiredSessionsOf(client::Kv& kv,
                                                   const std::set<uint64_t>& daemons) {
  std::set<uint64_t> unexpired;
  if (daemons.empty()) return unexpired;
  ASSIGN_OR_RETURN(const Sessions live, ListSessions(kv));
  for (const auto& [id, session] : live) {
    if (daemons.contains(session.daemon)) unexpired.insert(session.daemon);
  }
  ASSIGN_OR_RETURN(const Sessions expired, ListExpiredSessions(kv));
  for (const auto& [id, session] : expired) {
    if (daemons.contains(session.daemon)) RETURN_IF_ERROR(DeleteSession(kv, id));
  }
  return unexpired;
}

}  // namespace metaring::fusefs
