// SPDX-License-Identifier: Apache-2.0
//
// Reads and replaces the lock record of a file. Each session that holds a lock in the record also
// has an empty fence key next to it. StoreLocks keeps both in step in one transaction of one slot.
#ifndef METARING_FUSEFS_LOCKS_LOCK_STORE_H_
#define METARING_FUSEFS_LOCKS_LOCK_STORE_H_

#include <cstdint>
#include <optional>
#include <set>

#include "fusefs/meta/lock_record.h"
#include "kvnode/client/kv.h"

namespace metaring::fusefs {

// The default is a file without a record.
struct StoredLocks {
  LocksRecord record = {};          // empty if it was copied from another keyspace
  uint64_t version = 0;             // 0: there is no record
  std::set<SessionId> fences = {};  // the sessions that have a fence key
};

// kCorrupt if the record cannot be decoded.
Result<StoredLocks> LoadLocks(client::Kv& kv, Ino file);
// The same for a record that the caller has read from `kv`.
Result<StoredLocks> ToStoredLocks(client::Kv& kv, const std::optional<client::Record>& raw);

struct LocksSwap {
  bool succeeded = false;
  StoredLocks now = {};  // what the store has afterwards
};
// Replaces the record if it still is `before`. An empty record is deleted. Works on a full store.
Result<LocksSwap> StoreLocks(client::Kv& kv, Ino file, const StoredLocks& before, LocksRecord next);

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_LOCKS_LOCK_STORE_H_
