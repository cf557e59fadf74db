// SPDX-License-Identifier: Apache-2.0
#include "fusefs/ops/sessions.h"

#include <utility>

#include "fusefs/meta/batch.h"
#include "fusefs/meta/codec.h"

namespace metaring::fusefs {

Result<bool> ExpireSession(client::Kv& kv, SessionId session, const client::Record& raw,
                           const Clock& clock) {
  Batch batch;
  batch.FreesSpace();
  batch.RequireVersion(keys::Session(session), raw.version);
  batch.Delete(keys::Session(session));
  if (Result<SessionRecord> record = DecodeSession(raw.value); record && record->grace_ms > 0) {
    record->expired_ns = clock.WallNanos();
    batch.Put(keys::ExpiredSession(session), EncodeSession(*record));
  }
  ASSIGN_OR_RETURN(const client::TransactReply reply, batch.Commit(kv));
  return reply.succeeded;
}

// By wall clocks, because no single mount may live long enough to measure the period.
bool IsInGrace(const SessionRecord& expired, const Clock& clock) {
  return expired.expired_ns > clock.WallNanos() - expired.grace_ms * 1'000'000;
}

Result<StoredSessions> LoadSessions(client::Kv& kv, const Clock& clock) {
  StoredSessions sessions;
  client::ScanRequest scan;
  scan.one_place = true;
  scan.begin = keys::SessionPrefix();
  do {
    ASSIGN_OR_RETURN(const client::ScanPage page, kv.Scan(scan));
    for (const client::ScanItem& item : page.items) {
      ASSIGN_OR_RETURN(SessionRecord session, DecodeSession(item.record.value));
      if (const auto id = keys::ParseSession(item.key)) {
        sessions.live.emplace(*id, std::move(session));
      } else if (const auto expired = keys::ParseExpiredSession(item.key)) {
        if (IsInGrace(session, clock)) sessions.expired.emplace(*expired, std::move(session));
      }
    }
    scan.cursor = page.cursor;
  } while (!scan.cursor.empty());
  return sessions;
}

Result<Sessions> ListSessions(client::Kv& kv) {
  ASSIGN_OR_RETURN(StoredSessions sessions, LoadSessions(kv, SystemClock()));
  return std::move(sessions.live);
}

std::unordered_set<uint64_t> EpochsOf(const Sessions& sessions,
                                      const std::vector<keys::Note>& notes) {
  std::unordered_set<uint64_t> epochs;
  for (const keys::Note& note : notes) {
    if (sessions.contains(note.session)) epochs.insert(note.epoch);
  }
  return epochs;
}

void EraseNotesOf(const std::unordered_set<uint64_t>& epochs, std::vector<keys::Note>& notes) {
  std::erase_if(notes, [&](const keys::Note& note) { return epochs.contains(note.epoch); });
}

}  // namespace metaring::fusefs
