// SPDX-License-Identifier: Apache-2.0
//
// Check: reads every record of a volume once and says what does not fit together.
//
// It verifies that every entry resolves and hashes to its place, that every directory has exactly
// the one entry that its header names and leads to the root, link counts, directories' counts, that
// content and large xattrs belong to an inode that has them, stored sizes, orphans, the queue of
// content to erase, and the volume's counters.
//
// README.md says how much memory it takes.
#ifndef METARING_FUSEFS_CHECK_CHECK_H_
#define METARING_FUSEFS_CHECK_CHECK_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "fusefs/ops/ops.h"

namespace metaring::fusefs {

inline constexpr size_t kFindingsMax = 1000;  // listed; more are only counted

struct Finding {
  std::string what;       // one sentence with ino and name
  std::string paths;      // of the file or directory before the repair; empty: none is known
  bool repaired = false;  // with CheckOptions::repair
};

struct CheckOptions {
  bool repair = false;
  // Of a volume that others may be changing: gives all of it as it is at one instant. Null: nobody
  // changes it.
  std::function<Result<std::shared_ptr<client::Kv>>()> freeze;
  // Parts of the volume that are read at the same time, each by a thread of its own but for one.
  int readers = 1;
  // Called now and then with the number of records read so far.
  std::function<void(uint64_t records)> progress;
  // Called before the repair of a problem that has paths, which the repair may remove. An error
  // stops the repair.
  std::function<Status(const Finding&)> announce;
};

struct CheckReport {
  uint64_t records = 0;
  uint64_t directories = 0;
  uint64_t files = 0;  // inodes that are not directories
  uint64_t bytes = 0;  // of stored content
  uint64_t found = 0;
  uint64_t repaired = 0;
  std::vector<Finding> findings;  // the first kFindingsMax; all after a repair
  // Counted beside directories, but not yet in the volume's counters. This is normal while clients
  // write, so it is no finding. A crashed client leaves it behind, and a repair settles it.
  Usage unsettled;
  Usage removed;  // the part of `files` and `bytes` that has no name and waits for a sweep

  bool clean() const { return found == 0; }
};

// Without `freeze` the volume must not be written meanwhile (in the embedded form the directory's
// lock sees to that). Leftovers that a mount would sweep (orphans, the erase queue) are no finding;
// a repair sweeps them, but for orphans that others may have open. Errors: kCorrupt when the
// volume itself cannot be understood, kIo, and those of `freeze`.
//
// README.md says what a repair does. Each step holds only if what it goes by has not changed since
// it was read: then the next round sees it anew.
Result<CheckReport> CheckVolume(const Context& ctx, const CheckOptions& options);

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_CHECK_CHECK_H_
