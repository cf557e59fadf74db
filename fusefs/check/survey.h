// SPDX-License-Identifier: Apache-2.0
//
// Survey: one pass over all records of a volume that keeps of them what the others are held against
// afterwards. Several threads may read a part of the keys each; a directory is never cut in two.
#ifndef METARING_FUSEFS_CHECK_SURVEY_H_
#define METARING_FUSEFS_CHECK_SURVEY_H_

#include <functional>
#include <map>
#include <set>
#include <unordered_map>
#include <utility>
#include <vector>

#include "fusefs/check/check.h"
#include "fusefs/meta/batch.h"
#include "fusefs/meta/records.h"

namespace metaring::fusefs {

// What is wrong, and what would mend it (nothing: only a person can): transactions that are good by
// themselves, and each holds only if what it goes by is still as it was read.
struct Problem {
  std::string what;
  std::vector<Batch> mend;
  Ino about = {};          // the file or directory, if the record tells it
  std::string paths = {};  // of `about`; set by FindProblems
  std::function<Status(const Context&)> repair = {};  // for what takes more than fixed transactions
  bool forbids_sweep = false;                         // a sweep could erase content that is in use
};

struct QuotaFacts {
  std::optional<QuotaRecord> record;
  Usage found;    // of the inodes that have its tag
  Usage counted;  // by its counters
  std::string paths;
};

struct DirectoryFacts {
  bool has_header = false;
  Ino parent;                // as the header says
  uint64_t header_name = 0;  // hash of parent and name, as the header says
  uint64_t entries = 0;      // found
  uint64_t subdirectories = 0;
  int64_t counted_entries = 0;  // as its counters say
  int64_t counted_subdirectories = 0;
};

struct OwnFacts {
  bool has_record = false;
  uint32_t type = 0;
  uint32_t nlink = 0;  // as the record says
};

// Content in blocks: as the inode says, and as the blocks are.
struct ContentFacts {
  bool has_inode = false;
  int64_t size = 0;
  int64_t bytes_allocated = 0;
  uint64_t blocks = 0;      // found
  uint64_t blocks_end = 0;  // one past the highest index
};

// Small content that differs from what its inode says, or has no inode.
struct SmallFacts {
  Ino ino;
  Ino home;
  bool has_inode = false;
  int64_t bytes_allocated = 0;
  int64_t bytes = 0;  // found
};

struct InodeRecord {
  Bytes key;
  uint64_t version = 0;
  bool has_links = false;
  bool is_own = false;
  Time ctime;
  std::optional<uint64_t> generation = {};  // if its content is in blocks
};

struct Survey {
  std::vector<Problem> problems;  // what one record shows by itself
  std::unordered_map<Ino, DirectoryFacts> directories;
  std::unordered_map<Ino, OwnFacts> owns;
  std::map<std::pair<Ino, uint64_t>, ContentFacts> contents;  // by ino and generation
  std::vector<SmallFacts> small_contents;
  // The entries of all those, and of files that have a problem.
  std::unordered_multimap<Ino, Place> names;
  std::vector<Ino> inodes;  // of all files, sorted
  // The records of files that have several, or that have blocks which their record does not know.
  std::map<Ino, std::vector<InodeRecord>> suspects;
  Ino highest_ino = kRootIno;
  int64_t next_ino = 0;  // as the volume's counter says
  bool has_damaged_records = false;
  // Where something was left, by directory (or inode with a place of its own) and epoch; and where
  // notes say so.
  std::set<std::pair<Ino, uint64_t>> leftovers;
  std::set<std::pair<Ino, uint64_t>> notes;
  std::set<std::pair<Ino, uint64_t>> reclaims;
  Usage counted;           // as the volume's counters say, and those beside directories
  std::set<Ino> counting;  // those directories
  Usage unsettled;         // their part of `counted`
  std::map<Ino, QuotaFacts> quotas;
  uint64_t records = 0;
  uint64_t files = 0;
  uint64_t bytes = 0;
  Usage removed;  // of those, the orphans
};

// kIo, or kCorrupt when the store itself does not scan. `progress` is called by one thread at a
// time. If the volume has suspects, a second pass finds their records and names.
Result<Survey> TakeSurvey(const Context& ctx, const CheckOptions& options);

// What the facts, held against each other, show, and what the survey found already. To say how it
// is mended costs reads, so only `with_mends`.
std::vector<Problem> FindProblems(const Context& ctx, Survey survey, bool with_mends);

std::vector<Place> NamesOf(const Survey& survey, Ino ino);
// For messages. A path that does not reach the root begins with "<directory N>".
std::string PathsOf(const Survey& survey, Ino ino);

// A mend that removes what was read.
Batch Removal(Bytes key, uint64_t version);

// For the hash of a directory's name in its parent.
uint64_t NameHash(Ino parent, std::string_view name);

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_CHECK_SURVEY_H_
