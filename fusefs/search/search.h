// SPDX-License-Identifier: Apache-2.0
//
// One page of a find or a du. The walk proceeds in rounds. A round takes the newest directories of
// the frontier, sends them as steps to their leaders in parallel, and merges the results.
#ifndef METARING_FUSEFS_SEARCH_SEARCH_H_
#define METARING_FUSEFS_SEARCH_SEARCH_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "fusefs/search/scan.h"

namespace metaring::fusefs::search {

inline constexpr size_t kPageResultsMax = 4096;

struct Request {
  std::string path = "/";
  Output output = Output::kPaths;
  Criteria criteria = {};                  // not with kSizes
  std::optional<uint32_t> depth_max = {};  // kSizes: of the directories to report
  Bytes cursor = {};                       // empty: the first page
  size_t limit = kPageResultsMax;
};

struct Match {
  std::string path;
  std::unique_ptr<Attributes> attributes = nullptr;  // with Output::kAttributes
};

struct DirectoryUsage {
  std::string path;
  Ino ino = {};
  Ino parent = {};    // zero for the request's path
  int64_t bytes = 0;  // of the whole subtree, without its LinkUsage
};

// One name of a file that has several.
struct LinkUsage {
  Ino directory = {};  // the nearest reported directory above the name
  Ino ino = {};
  int64_t size = 0;
  uint32_t nlink = 0;
};

// thrift/files.thrift says in which order the results come.
struct Page {
  std::vector<Match> matches;
  std::vector<DirectoryUsage> directories;
  std::vector<LinkUsage> links;
  Bytes cursor;  // empty: this is the last page
};

// Where steps run.
class StepRunner {
 public:
  virtual ~StepRunner() = default;
  // Directories with the same number can share a step.
  virtual size_t NodeOf(Ino directory) = 0;
  // One result for each step, with at most one list of items for each range.
  virtual Result<std::vector<StepResult>> RunAll(const std::vector<Step>& steps) = 0;
};

// Runs steps in the calling thread. `ctx` outlives it.
class LocalSteps final : public StepRunner {
 public:
  explicit LocalSteps(const Context& ctx) : ctx_(ctx) {}
  size_t NodeOf(Ino /*directory*/) override { return 0; }
  Result<std::vector<StepResult>> RunAll(const std::vector<Step>& steps) override;

 private:
  const Context& ctx_;
};

// Returns after about 100 ms, or earlier if the page is full. It changes nothing, so a failed call
// can be repeated. `ctx` resolves the path and reads hard-linked inodes. kInvalidArgument, and the
// errors of Walk and RunStep.
Result<Page> SearchPage(const Context& ctx, StepRunner& runner, const Request& request);

}  // namespace metaring::fusefs::search

#endif  // METARING_FUSEFS_SEARCH_SEARCH_H_
