// SPDX-License-Identifier: Apache-2.0
#include "fusefs/session/others.h"

#include <utility>

#include "fusefs/meta/codec.h"
#include "fusefs/meta/keys.h"
#include "fusefs/ops/sessions.h"
#include "kvnode/base/bytes.h"
#include "kvnode/base/logging.h"

namespace metaring::fusefs {
namespace {

constexpr int64_t kNanosPerMs = 1'000'000;

// A record that cannot be read is of a session that has the longest lease and never renews.
SessionRecord Said(const client::Record& record) {
  Result<SessionRecord> session = DecodeSession(record.value);
  if (session) return *std::move(session);
  SessionRecord unknown;
  unknown.lease_ms = kLeaseMsMax;
  return unknown;
}

}  // namespace

Status Others::Look(SessionId own) {
  const int64_t now = ctx_.clock.MonotonicNanos();
  const bool was_away = now - looked_at_ > 2 * look_every_.count();
  std::map<SessionId, Session> found;
  client::ScanRequest scan;
  scan.one_place = true;
  scan.begin = keys::SessionPrefix();
  do {
    ASSIGN_OR_RETURN(const client::ScanPage page, ctx_.kv.Scan(scan));
    for (const client::ScanItem& item : page.items) {
      const SessionRecord said = Said(item.record);
      const auto id = keys::ParseSession(item.key);
      if (!id || *id == own) continue;
      const auto known = sessions_.find(*id);
      Session session{said.renewals, item.record.version, now};
      // A daemon that renews is alive, whatever a copy of its machine's disk says.
      if (known != sessions_.end() && known->second.version != session.version)
        dead_daemons_.erase(said.daemon);
      if (known != sessions_.end() && known->second.version == session.version && !was_away) {
        session.changed_at = known->second.changed_at;
      }
      // An outage that was too short for `was_away` must not expire a mount with a short lease.
      const int64_t silence_max = std::max(said.lease_ms * kNanosPerMs, 4 * look_every_.count());
      if (now - session.changed_at >= silence_max) {
        ASSIGN_OR_RETURN(const bool removed, Remove(*id, item.record, said));
        if (removed) continue;
      }
      found.emplace(*id, session);
    }
    scan.cursor = page.cursor;
  } while (!scan.cursor.empty());
  sessions_ = std::move(found);
  looked_at_ = now;
  // After an error the next look tries again.
  if (auto unexpired = DeleteExpiredSessionsOf(ctx_.kv, dead_daemons_))
    dead_daemons_ = *std::move(unexpired);
  return {};
}

Result<bool> Others::Remove(SessionId session, const client::Record& record,
                            const SessionRecord& said) {
  ASSIGN_OR_RETURN(const bool removed, ExpireSession(ctx_.kv, session, record, ctx_.clock));
  if (removed) {
    LogInfo("session",
            "mount \"{}\" on {} has not renewed its session for {} ms; the session has expired",
            Escaped(said.mountpoint), Escaped(said.host), said.lease_ms);
    // The next expiry tries again.
    static_cast<void>(PruneExpiredSessions(ctx_));
  }
  return removed;
}

Renewals Others::renewals() const {
  Renewals all;
  for (const auto& [id, session] : sessions_) all.emplace(id, session.renewals);
  return all;
}

void Others::TakeOffPassed(Renewals& since) const {
  std::erase_if(since, [this](const auto& item) {
    const auto now = sessions_.find(item.first);
    return now == sessions_.end() || now->second.renewals >= item.second + 2;
  });
}

}  // namespace metaring::fusefs
