// SPDX-License-Identifier: Apache-2.0
//
// Evictions: tells a mount whose leases are gone whether an operator has evicted it.
//
// After an expiry the mount stores its changes late, unless they conflict. After an eviction it
// must not. Both remove its leases and its session, so an eviction also leaves a mark.
#ifndef METARING_FUSEFS_SESSION_EVICTIONS_H_
#define METARING_FUSEFS_SESSION_EVICTIONS_H_

#include <cstdint>
#include <deque>

#include "fusefs/meta/records.h"
#include "kvnode/base/clock.h"
#include "kvnode/base/mutex.h"
#include "kvnode/client/kv.h"

namespace metaring::fusefs {

// Call it before the session's leases are revoked. It also deletes marks that are a month old.
Status MarkEvicted(client::Kv& kv, SessionId session, const Clock& clock);

// Thread-safe.
class Evictions {
 public:
  // Both outlive it. `kv` must not cache or buffer.
  Evictions(client::Kv& kv, const Clock& clock) : kv_(kv), clock_(clock) {}

  // This is the mount's session now. Does not block.
  void NoteSession(SessionId session);
  // Whether a session that the mount has had at or after that monotonic time was evicted.
  Result<bool> HappenedSince(int64_t since_ns);

 private:
  static constexpr size_t kSessionsMax = 64;
  struct Session {
    SessionId id = {};
    int64_t replaced_ns = INT64_MAX;
  };

  client::Kv& kv_;
  const Clock& clock_;

  Mutex mutex_;
  std::deque<Session> sessions_ GUARDED_BY(mutex_);  // the oldest first
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_SESSION_EVICTIONS_H_
