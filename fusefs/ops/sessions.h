// SPDX-License-Identifier: Apache-2.0
//
// The sessions of a shared volume's mounts, as they are stored.
//
// A mount whose session has expired may be dead, or only paused or cut off. Its locks and leases
// end at once, since other clients wait for them. Nobody waits for the files that it has removed or
// created without a name, and it may still have them open. They stay during a *grace period*, for
// which the session's record is kept under another key.
#ifndef METARING_FUSEFS_OPS_SESSIONS_H_
#define METARING_FUSEFS_OPS_SESSIONS_H_

#include <unordered_set>
#include <vector>

#include "fusefs/meta/keys.h"
#include "fusefs/ops/ops.h"

namespace metaring::fusefs {

// Ends a session whose record `raw` has not changed for its lease. False: it has just changed.
Result<bool> ExpireSession(client::Kv& kv, SessionId session, const client::Record& raw,
                           const Clock& clock);

// Whether the grace period of an expired session still lasts.
bool IsInGrace(const SessionRecord& expired, const Clock& clock);

// The epochs in which these sessions have left something. A mount's next session continues its
// epochs, so the notes of several sessions can name one.
std::unordered_set<uint64_t> EpochsOf(const Sessions& sessions,
                                      const std::vector<keys::Note>& notes);

void EraseNotesOf(const std::unordered_set<uint64_t>& epochs, std::vector<keys::Note>& notes);

struct StoredSessions {
  Sessions live;
  Sessions expired;  // in their grace period
};
// Both kinds from one scan, so that a session that is just expiring is in one of them.
Result<StoredSessions> LoadSessions(client::Kv& kv, const Clock& clock);

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_OPS_SESSIONS_H_
