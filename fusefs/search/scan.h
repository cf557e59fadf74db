// SPDX-License-Identifier: Apache-2.0
//
// One step of a search: it reads some directories, applies the filter, and returns the matches and
// the subdirectories. It runs on the leader of those directories and reads no other slot.
#ifndef METARING_FUSEFS_SEARCH_SCAN_H_
#define METARING_FUSEFS_SEARCH_SCAN_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "fusefs/ops/ops.h"
#include "fusefs/search/filter.h"

namespace metaring::fusefs::search {

inline constexpr size_t kStepRangesMax = 128;

enum class Output : uint8_t {
  kPaths,       // find
  kAttributes,  // find, with the attributes of each match
  kSizes,       // du; there are no matches
};

// An entry of a directory, in the order of the keys. The default is before the first entry.
struct Position {
  uint64_t hash = 0;
  std::string name = {};
};

struct Attributes {
  Inode inode;
  uint64_t version = 0;  // FileVersion
};

// The entries of a directory after a position.
struct Range {
  Ino directory;
  Position after = {};
  std::optional<std::string> own_name = {};  // set if the directory itself is still to be tested
  bool skips_entries = false;                // the directory is at the maximum depth
};

struct Step {
  std::vector<Range> ranges = {};
  Criteria criteria = {};
  int64_t now_nanos = 0;
  Output output = Output::kPaths;
  size_t items_max = 1;  // of the kinds kSelf, kMatch and kLink together
  size_t subdirectories_max = 1;
};

// The caller may accept any prefix of a range's items, and continue after the last one.
struct Item {
  enum class Kind : uint8_t {
    kSelf,          // the directory itself matches
    kMatch,         // the entry matches
    kSubdirectory,  // it is tested when it is scanned
    kLink,          // its attributes are needed, but they are in the slot of a hard-linked inode
    kPause,         // the step got as far as this entry
    kEnd,           // the directory has no more entries
  };
  Kind kind = Kind::kEnd;
  Position at = {};
  Ino ino = {};       // of kSubdirectory and kLink
  int64_t bytes = 0;  // kSizes: of the objects since the previous item
  std::unique_ptr<Attributes> attributes = nullptr;  // kAttributes: of kSelf and kMatch
};

// The items of each range. A range has none if the step did not reach it, or could not read it now.
using StepResult = std::vector<std::vector<Item>>;

// It ends at the step's limits, and after some milliseconds of work. It either advances the first
// range or fails. kInvalidArgument, kCorrupt and the errors of Kv. `ctx.volume` is not used.
Result<StepResult> RunStep(const Context& ctx, const Step& step);

// Sums of sizes stop at the largest value. Neither argument is negative.
int64_t AddSizes(int64_t a, int64_t b);

}  // namespace metaring::fusefs::search

#endif  // METARING_FUSEFS_SEARCH_SCAN_H_
