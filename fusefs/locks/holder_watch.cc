// SPDX-License-Identifier: Apache-2.0
#include "fusefs/locks/holder_watch.h"

#include "fusefs/meta/codec.h"
#include "fusefs/meta/keys.h"
#include "fusefs/ops/sessions.h"
#include "kvnode/base/logging.h"

namespace metaring::fusefs {

bool HolderWatch::IsKnownEnded(SessionId session, bool may_write) const {
  const MutexLock lock(mutex_);
  const auto seen = sessions_.find(session);
  return seen != sessions_.end() && seen->second.HasEnded(may_write) &&
         clock_.MonotonicNanos() - seen->second.read_at < kEndedKeptNanos;
}

Result<bool> HolderWatch::HasEnded(SessionId session, bool may_write) {
  Seen seen;
  {
    const MutexLock lock(mutex_);
    if (const auto known = sessions_.find(session); known != sessions_.end()) {
      seen = known->second;
      if (clock_.MonotonicNanos() - seen.read_at < kReadEveryNanos) return seen.HasEnded(may_write);
    }
  }
  ASSIGN_OR_RETURN(const auto raw, kv_.Get(keys::Session(session)));
  seen.deleted = !raw;
  if (raw) RETURN_IF_ERROR(Judge(session, *raw, seen, may_write));
  seen.read_at = clock_.MonotonicNanos();
  const MutexLock lock(mutex_);
  if (sessions_.size() >= kSessionsMax) sessions_.clear();
  sessions_[session] = seen;
  return seen.HasEnded(may_write);
}

Status HolderWatch::Judge(SessionId session, const client::Record& raw, Seen& seen,
                          bool may_write) {
  const Result<SessionRecord> record = DecodeSession(raw.value);
  if (!record) return {};
  const int64_t lease_nanos = record->lease_ms * 1'000'000;
  const int64_t now = clock_.MonotonicNanos();
  // After a gap in the reads the cluster may have been down, and the holder unable to renew.
  if (raw.version != seen.version || now - seen.read_at > lease_nanos / 2) {
    seen.version = raw.version;
    seen.changed_at = now;
  }
  seen.expired = now - seen.changed_at >= lease_nanos;
  if (!seen.expired || !may_write) return {};
  ASSIGN_OR_RETURN(seen.deleted, ExpireSession(kv_, session, raw, clock_));
  if (seen.deleted) {
    LogInfo("locks", "mount \"{}\" on {} has not renewed its session for {} ms; breaking its locks",
            Escaped(record->mountpoint), Escaped(record->host), record->lease_ms);
  }
  return {};
}

}  // namespace metaring::fusefs
