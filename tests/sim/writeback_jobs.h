// SPDX-License-Identifier: Apache-2.0
//
// Jobs: what tar, git and SQLite do to a directory of their own, as lists of steps that are one
// transaction each, and the rules for what may be left of a job that was interrupted.
#ifndef METARING_TESTS_SIM_WRITEBACK_JOBS_H_
#define METARING_TESTS_SIM_WRITEBACK_JOBS_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "fusefs/ops/ops.h"
#include "kvnode/base/random.h"

namespace metaring::sim {

// Small, so that most files have blocks, which lie in other slots.
inline constexpr uint32_t kJobSmallBytesMax = 64;

struct JobStep {
  enum class Kind : uint8_t {
    kMkdir,
    kCreate,
    kWrite,
    kChmod,
    kRename,
    kLink,
    kUnlink,
    kRmdir,
    kBarrier
  };
  Kind kind = Kind::kBarrier;
  std::string path = {};
  std::string to = {};  // kRename and kLink
  size_t offset = 0;    // kWrite
  Bytes data = {};
  uint32_t mode = 0;  // with the type; kMkdir, kCreate and kChmod
};

struct JobFile {
  uint32_t mode = 0;
  Bytes content = {};
  friend bool operator==(const JobFile&, const JobFile&) = default;
};
using JobTree = std::map<std::string, JobFile>;

// What another mount saw of a path while the job ran.
struct Sighting {
  std::string path = {};
  uint32_t mode = 0;  // 0: it was missing
  size_t size = 0;
  size_t done_before = 0;     // steps that were acknowledged when it began to look
  size_t durable_before = 0;  // steps that a barrier had covered by then
  size_t begun_after = 0;     // steps that had begun when it had its answer
  bool after_kill = false;
  bool during_commit = false;  // the job's mount may have had a transaction on its way
};

struct Job {
  std::string program = {};
  std::string root = {};
  std::vector<JobStep> steps = {};

  size_t begun = 0;
  size_t done = 0;
  size_t durable = 0;
  bool is_killed = false;
  bool lost_lease = false;
  bool has_conflict = false;  // the mount has reported a lost step
  std::vector<Sighting> sightings = {};
  std::set<std::string> foreign = {};  // files that another mount has certainly created in it
};

// Files that another mount adds to a job's directories begin with this.
inline constexpr std::string_view kForeignName = "foreign-";

Job DrawJob(std::string root, Random& random);
// Not for barriers.
Status DoStep(const fusefs::Context& ctx, const JobStep& step);
// Everything at and below `root`, which may be missing.
Result<JobTree> ReadJobTree(const fusefs::Context& ctx, const std::string& root);
// Empty if `found` is what the job may have left behind.
std::string ContradictionOfJob(const Job& job, JobTree found);

}  // namespace metaring::sim

#endif  // METARING_TESTS_SIM_WRITEBACK_JOBS_H_
