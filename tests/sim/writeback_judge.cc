// SPDX-License-Identifier: Apache-2.0
//
// What may be left of a job (writeback_jobs.h):
//  - The tree is the result of its first N steps, where N is at least the last successful barrier.
//    So a file that was replaced by rename is old or new. Unless the mount was killed, N includes
//    every acknowledged step, also after an expired lease.
//  - Only an rmdir may be left out, if another mount has added a file and the loss was reported.
//  - Another mount saw no lost step. It saw every other one that had been acknowledged, or, if a
//    lease had expired, that a barrier had covered.
//  - Every file that another mount has added is there.
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "tests/sim/writeback_jobs.h"

namespace metaring::sim {
namespace {

void ApplyToTree(const JobStep& step, JobTree& tree) {
  using enum JobStep::Kind;
  if (step.kind == kMkdir || step.kind == kCreate || step.kind == kChmod) {
    tree[step.path].mode = step.mode;
  } else if (step.kind == kWrite) {
    Bytes& content = tree.at(step.path).content;
    content.resize(std::max(content.size(), step.offset + step.data.size()));
    content.replace(step.offset, step.data.size(), step.data);
  }
  if (step.kind == kRename || step.kind == kLink) tree[step.to] = tree.at(step.path);
  if (step.kind == kRename || step.kind == kUnlink || step.kind == kRmdir) tree.erase(step.path);
}

// Element N is the tree after N steps.
std::vector<JobTree> TreesOf(const Job& job, const std::vector<std::string>& foreign) {
  const auto conflicts = [&](const JobStep& step) {
    const auto is_inside = [&](const std::string& path) {
      return path.starts_with(step.path + '/');
    };
    return step.kind == JobStep::Kind::kRmdir && (job.has_conflict || job.is_killed) &&
           std::ranges::any_of(foreign, is_inside);
  };
  std::vector<JobTree> trees(1);
  for (size_t i = 0; i < job.begun; ++i) {
    JobTree next = trees.back();
    if (!conflicts(job.steps[i])) ApplyToTree(job.steps[i], next);
    trees.push_back(std::move(next));
  }
  return trees;
}

JobFile FileAt(const JobTree& tree, const std::string& path) {
  const auto at = tree.find(path);
  return at == tree.end() ? JobFile() : at->second;
}

std::string DifferenceOf(const JobTree& found, const JobTree& expected) {
  for (const JobTree* const tree : {&found, &expected}) {
    for (const auto& [path, file] : *tree) {
      const JobFile is = FileAt(found, path);
      const JobFile was = FileAt(expected, path);
      if (is == was) continue;
      return fmt::format("{} has mode {:o} and {} bytes, not {:o} and {}", path, is.mode,
                         is.content.size(), was.mode, was.content.size());
    }
  }
  return "nothing differs";
}

// The steps before `kept_min` have survived, and those from `kept_max` on have not.
std::string ContradictionOfSighting(const Job& job, const Sighting& sighting,
                                    const std::vector<JobTree>& trees, size_t kept_min,
                                    size_t kept_max) {
  // A cross-slot batch can commit just after its lease has ended, when others no longer wait for
  // it.
  const bool was_fenced = sighting.during_commit && sighting.after_kill;
  const bool may_be_late = was_fenced || job.lost_lease;
  const size_t first =
      std::min(may_be_late ? sighting.durable_before : sighting.done_before, kept_min);
  for (size_t n = first; n <= std::min(sighting.begun_after, kept_max); ++n) {
    const JobFile file = FileAt(trees[n], sighting.path);
    if (file.mode == sighting.mode && file.content.size() == sighting.size) return {};
  }
  return fmt::format("another mount saw {} with mode {:o} and {} bytes between steps {} and {}",
                     sighting.path, sighting.mode, sighting.size, sighting.done_before,
                     sighting.begun_after);
}

std::string ContradictionOfTree(const Job& job, JobTree found) {
  std::vector<std::string> foreign;
  for (const auto& [path, file] : found) {
    if (path.find(kForeignName) != Bytes::npos) foreign.push_back(path);
  }
  for (const std::string& path : foreign) found.erase(path);
  const std::vector<JobTree> trees = TreesOf(job, foreign);
  std::vector<size_t> matches;
  for (size_t n = job.durable; n < trees.size(); ++n) {
    if (trees[n] == found) matches.push_back(n);
  }
  if (matches.empty()) {
    return fmt::format("the tree is no prefix that includes the last barrier; since that, {}",
                       DifferenceOf(found, trees[job.durable]));
  }
  for (const Sighting& sighting : job.sightings) {
    std::string wrong =
        ContradictionOfSighting(job, sighting, trees, matches.front(), matches.back());
    if (!wrong.empty()) return wrong;
  }
  return {};
}

}  // namespace

std::string ContradictionOfJob(const Job& job, JobTree found) {
  std::string wrong;
  for (const std::string& path : job.foreign) {
    if (!found.contains(path)) wrong = fmt::format("{}, which another mount made, is gone", path);
  }
  if (wrong.empty()) wrong = ContradictionOfTree(job, std::move(found));
  if (wrong.empty()) return {};
  return fmt::format("{} in {} ({} steps begun, {} durable{}{}): {}", job.program, job.root,
                     job.begun, job.durable, job.is_killed ? ", killed" : "",
                     job.lost_lease ? ", lease lost" : "", wrong);
}

}  // namespace metaring::sim
