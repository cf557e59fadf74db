// SPDX-License-Identifier: Apache-2.0
//
// Locks and sessions for operators: `kvctl volume locks`, `kvctl volume evict` and
// `fusefs check --repair`. Listing scans every slot of the volume once.
#ifndef METARING_FUSEFS_LOCKS_LOCK_ADMIN_H_
#define METARING_FUSEFS_LOCKS_LOCK_ADMIN_H_

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "fusefs/meta/lock_record.h"
#include "kvnode/client/kv.h"

namespace metaring::fusefs {

struct ListedLock {
  Ino file = {};
  std::string path = {};  // when it was last locked; empty for a file with several links or none
  FileLock lock = {};     // with a ticket: it waits
  SessionRecord mount = {};
};
// The locks of all existing sessions, by inode; held locks before waiting ones.
Result<std::vector<ListedLock>> ListLocks(client::Kv& kv);

// Deletes the locks of sessions that have ended, and lock records that cannot be decoded. Returns
// how many held locks each ended session had.
Result<std::map<SessionId, uint64_t>> SweepLocks(client::Kv& kv);

// Ends a session as if its lease had expired, and deletes its locks. Returns their number.
Result<uint64_t> EvictSession(client::Kv& kv, SessionId session);

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_LOCKS_LOCK_ADMIN_H_
