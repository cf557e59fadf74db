// SPDX-License-Identifier: Apache-2.0
//
// The rules of advisory locks as pure functions: fcntl(2), "Advisory record locking", and flock(2).
// A flock lock is a lock on the whole range in a family of its own.
#ifndef METARING_FUSEFS_LOCKS_LOCK_RULES_H_
#define METARING_FUSEFS_LOCKS_LOCK_RULES_H_

#include <span>
#include <vector>

#include "fusefs/meta/lock_record.h"

namespace metaring::fusefs {

// The first of `locks` that cannot be held together with `wanted`; null: none.
const FileLock* FindConflict(std::span<const FileLock> locks, const FileLock& wanted);

// Adds a lock. It replaces what its owner held in that range, and merges with the owner's adjacent
// locks of the same mode. `held` stays sorted by owner and offset. Conflicts are not checked.
void AddLock(std::vector<FileLock>& held, FileLock lock);
// Removes what the owner of `range` holds in that range; may split a lock. False: it held nothing.
bool RemoveLock(std::vector<FileLock>& held, const FileLock& range);
void SortLocks(std::vector<FileLock>& held);

// Whether AddLock would change nothing.
bool IsHeld(std::span<const FileLock> held, const FileLock& wanted);
// The parts of `wanted` that its owner holds exclusively and now wants shared.
std::vector<FileLock> DowngradedParts(std::span<const FileLock> held, const FileLock& wanted);

// Which earlier waiters a request lets go first.
enum class Yield {
  kToReady,  // those that no held lock blocks; this can never cause a deadlock
  kToAll,    // all, so that overlapping readers do not starve a writer; only for a limited time
};
// The held lock or earlier waiter that `wanted` must wait for; null: it can be granted. A request
// that is not in the queue comes after all that are.
const FileLock* FindBlocker(const LocksRecord& record, const FileLock& wanted, Yield yield);

// Whether waiting for `wanted` closes a cycle of fcntl owners that wait for each other's locks on
// this file.
bool WouldDeadlock(const LocksRecord& record, const FileLock& wanted);

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_LOCKS_LOCK_RULES_H_
