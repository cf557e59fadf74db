// SPDX-License-Identifier: Apache-2.0
//
// The locks that a daemon leaves to its successor, which continues the same session. The stored
// records do not change, so waiting requests keep their places in the queues.
#ifndef METARING_FUSEFS_LOCKS_SAVED_LOCKS_H_
#define METARING_FUSEFS_LOCKS_SAVED_LOCKS_H_

#include <cstdint>
#include <utility>
#include <vector>

#include "fusefs/meta/lock_record.h"

namespace metaring::fusefs {

// LockedFile describes the fields.
struct SavedFileLocks {
  Ino ino;
  SessionId session;
  std::vector<FileLock> held;
  std::vector<FileLock> waiting;
  std::vector<std::pair<LockOwner, uint64_t>> handles;
  bool is_fenced = false;
  bool was_exclusive = false;
  bool is_lost = false;
  bool is_unpublished = false;
  int64_t doubt_until_ns = 0;
};

struct SavedLocks {
  std::vector<SavedFileLocks> files;
  uint64_t tickets = 0;
  bool is_abandoning = false;
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_LOCKS_SAVED_LOCKS_H_
