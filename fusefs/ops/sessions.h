// SPDX-License-Identifier: Apache-2.0
//
// The sessions of a shared volume's mounts, as they are stored.
//
// A mount whose session has expired may be dead, or only paused or cut off. Its locks and leases
// end at once, since other clients wait for them. Nobody waits for the unnamed files that it has
// open, so no timeout deletes them. They stay as long as the session's record, which moves to
// another key when it expires. That record is deleted when the mount returns, when an operator
// evicts it, or when its daemon is known to be dead.
#ifndef METARING_FUSEFS_OPS_SESSIONS_H_
#define METARING_FUSEFS_OPS_SESSIONS_H_

#include <map>
#include <set>

#include "fusefs/ops/ops.h"

namespace metaring::fusefs {

using Sessions = std::map<SessionId, SessionRecord>;

// Both fail with kCorrupt if a record cannot be decoded. To see every session that exists
// throughout, list the live ones first.
Result<Sessions> ListSessions(client::Kv& kv);
Result<Sessions> ListExpiredSessions(client::Kv& kv);

// Whether it is live or expired. Only then are the unnamed files that it has open kept.
Result<bool> HasSessionRecord(client::Kv& kv, SessionId session);

// Expires a session whose record `raw` has not changed for its lease. False: it has just changed.
Result<bool> ExpireSession(client::Kv& kv, SessionId session, const client::Record& raw,
                           const Clock& clock);

// Deletes the sessions that expired more than 30 days ago and have no leftovers.
Status PruneExpiredSessions(const Context& ctx);

// Deletes the live and the expired record of a session.
Status DeleteSession(client::Kv& kv, SessionId session);

// Deletes the expired sessions of these daemons (SessionRecord::daemon), which must be dead.
// Returns the daemons whose session has yet to expire.
Result<std::set<uint64_t>> DeleteExpiredSessionsOf(client::Kv& kv,
                                                   const std::set<uint64_t>& daemons);

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_OPS_SESSIONS_H_
