// SPDX-License-Identifier: Apache-2.0
//
// Leftovers: what a file leaves beside the directory that it was in, in the transaction that takes
// it away: itself, when it has lost its last name (an orphan), or where it went. By them those who
// have it open find it. Each has a note (keys.h), by which it is found when it has to go.
#ifndef METARING_FUSEFS_OPS_LEFTOVERS_H_
#define METARING_FUSEFS_OPS_LEFTOVERS_H_

#include <vector>

#include "fusefs/meta/keys.h"
#include "fusefs/ops/stored.h"

namespace metaring::fusefs {

struct StoredLeftover {
  LeftoverRecord record;
  uint64_t version = 0;
};
Result<std::optional<StoredLeftover>> LoadLeftover(const Context& ctx, Ino home, Ino ino);
// The orphan that a leftover with an inode is.
Stored OrphanOf(Ino home, StoredLeftover leftover);
// By its home (Stored::home). Nothing when it is gone, or has a name.
Result<std::optional<Stored>> LoadOrphan(const Context& ctx, Ino home, Ino ino);

// Turns a file into an orphan: puts its record, without a name, and the note. What lies beside the
// file stays. The caller compares the record's version.
Stored LeaveOrphan(const Context& ctx, Batch& batch, Stored file, bool is_open);
// A file that lies in its entry gets another one: says so where it was.
void LeaveForward(const Context& ctx, Batch& batch, Ino from, Ino ino, const Place& to);

// All notes of the volume.
Result<std::vector<keys::Note>> LoadNotes(const Context& ctx);

// What of the sessions' claims a sweep knows.
enum class Claims {
  kRespect,  // an orphan stays if it is claimed, or was open on a mount that has expired
  kIgnore,   // nobody has the volume mounted
};
struct Swept {
  uint64_t orphans = 0;           // erased
  std::vector<keys::Note> later;  // of what must stay for now
};
// Erases what was left in the epochs of these notes, and the notes. An orphan that somebody changes
// just now stays too.
Result<Swept> SweepNotes(const Context& ctx, const std::vector<keys::Note>& notes, Claims claims);

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_OPS_LEFTOVERS_H_
