// SPDX-License-Identifier: Apache-2.0
//
// HolderWatch: finds out whether the session of a lock that is in the way has ended.
//
// The rule is that of fusefs/session: a session has expired when its record has not changed for its
// lease, on the observer's monotonic clock. Mounts apply it only four times per lease. A request
// that waits for a lock applies it here, so that it waits for one lease and no longer.
#ifndef METARING_FUSEFS_LOCKS_HOLDER_WATCH_H_
#define METARING_FUSEFS_LOCKS_HOLDER_WATCH_H_

#include <cstdint>
#include <map>

#include "fusefs/meta/records.h"
#include "kvnode/base/clock.h"
#include "kvnode/base/mutex.h"
#include "kvnode/client/kv.h"

namespace metaring::fusefs {

// Thread-safe.
class HolderWatch {
 public:
  // Both outlive it.
  HolderWatch(client::Kv& kv, const Clock& clock) : kv_(kv), clock_(clock) {}

  // Reads the session, unless it was read a moment ago, and deletes it if it has expired. Without
  // `may_write` an expired session stays, and counts as ended only for this mount.
  Result<bool> HasEnded(SessionId session, bool may_write);
  // The same from what was read recently; false if nothing was.
  bool IsKnownEnded(SessionId session, bool may_write) const;

 private:
  static constexpr int64_t kReadEveryNanos = 200'000'000;
  static constexpr int64_t kEndedKeptNanos = 5'000'000'000;
  static constexpr size_t kSessionsMax = 4096;

  struct Seen {
    uint64_t version = 0;
    int64_t changed_at = 0;  // when that version was first read
    int64_t read_at = 0;
    bool expired = false;
    bool deleted = false;
    bool HasEnded(bool may_write) const { return deleted || (expired && !may_write); }
  };
  Status Judge(SessionId session, const client::Record& raw, Seen& seen, bool may_write);

  client::Kv& kv_;
  const Clock& clock_;
  mutable Mutex mutex_;
  std::map<SessionId, Seen> sessions_ GUARDED_BY(mutex_);
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_LOCKS_HOLDER_WATCH_H_
