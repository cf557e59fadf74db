// SPDX-License-Identifier: Apache-2.0
#include "fusefs/check/check.h"

#include <algorithm>

#include "fusefs/check/quota_problems.h"
#include "fusefs/check/survey.h"
#include "fusefs/locks/lock_admin.h"
#include "fusefs/ops/leftovers.h"

namespace metaring::fusefs {
namespace {

// What is mended can show the next thing (a name removed changes a count), so rounds follow until
// nothing is left that can be mended.
constexpr int kRepairRoundsMax = 10;

// Mends what can be mended, if it is as it was read. False: there was nothing to try.
Result<bool> Mend(const Context& ctx, const CheckOptions& options,
                  const std::vector<Problem>& problems) {
  bool tried = false;
  for (const Problem& problem : problems) {
    if (options.announce && !problem.paths.empty() && (problem.repair || !problem.mend.empty()))
      RETURN_IF_ERROR(options.announce({problem.what, problem.paths}));
    for (Batch batch : problem.mend) {
      batch.FreesSpace();
      RETURN_IF_ERROR(batch.Commit(ctx.kv));
      tried = true;
    }
    if (!problem.repair) continue;
    RETURN_IF_ERROR(problem.repair(ctx));
    tried = true;
  }
  return tried;
}

// A repair lists all of them, because no later check can tell the paths that it has removed.
void ListFindings(const std::vector<Problem>& problems, bool all, CheckReport& report) {
  report.found = problems.size();
  for (const Problem& problem : problems) {
    if (!all && report.findings.size() >= kFindingsMax) break;
    report.findings.push_back({problem.what, problem.paths, false});
  }
}

Result<CheckReport> Look(const Context& ctx, const CheckOptions& options,
                         std::vector<Problem>& problems) {
  std::shared_ptr<client::Kv> frozen;
  if (options.freeze) {
    ASSIGN_OR_RETURN(frozen, options.freeze());
  }
  const Context view = ctx.Over(frozen ? *frozen : ctx.kv);
  ASSIGN_OR_RETURN(Survey survey, TakeSurvey(view, options));
  CheckReport report;
  report.records = survey.records;
  report.files = survey.files;
  report.bytes = survey.bytes;
  report.unsettled = survey.unsettled;
  report.removed = survey.removed;
  for (const auto& [ino, directory] : survey.directories) {
    report.directories += directory.has_header ? 1 : 0;
  }
  for (const Ino directory : survey.counting) ctx.usage.Note(directory, {});
  std::map<Ino, QuotaFacts> quotas = std::exchange(survey.quotas, {});
  for (auto& [ino, facts] : quotas) facts.paths = PathsOf(survey, ino);
  problems = FindProblems(view, std::move(survey), options.repair);
  RETURN_IF_ERROR(FindQuotaProblems(view, quotas, options, problems));
  return report;
}

// Returns whether it has erased anything.
Result<bool> SweepIfSafe(const Context& ctx, const std::vector<Problem>& problems) {
  if (std::ranges::any_of(problems, &Problem::forbids_sweep)) return false;
  ASSIGN_OR_RETURN(const auto notes, ctx.shared ? std::vector<keys::Note>() : LoadNotes(ctx));
  ASSIGN_OR_RETURN(const uint64_t swept, SweepVolume(ctx, /*orphans_too=*/!ctx.shared));
  return swept > 0 || !notes.empty();
}

// The numbers in a problem's text change while a mount writes to the file.
using ProblemId = std::pair<Ino, std::string>;
std::vector<ProblemId> IdsOf(const std::vector<Problem>& problems) {
  std::vector<ProblemId> ids;
  for (const Problem& problem : problems) {
    std::string& text = ids.emplace_back(problem.about, problem.what).second;
    std::erase_if(text, [](char each) { return each >= '0' && each <= '9'; });
  }
  return ids;
}

}  // namespace

Result<CheckReport> CheckVolume(const Context& ctx, const CheckOptions& options) {
  if (options.repair) RETURN_IF_ERROR(SweepLocks(ctx.kv));
  std::vector<Problem> problems;
  ASSIGN_OR_RETURN(CheckReport report, Look(ctx, options, problems));
  ASSIGN_OR_RETURN(const bool has_swept, options.repair ? SweepIfSafe(ctx, problems) : false);
  if (has_swept) {
    ASSIGN_OR_RETURN(report, Look(ctx, options, problems));
  }
  ListFindings(problems, options.repair, report);
  if (!options.repair) return report;
  if (problems.empty()) {
    RETURN_IF_ERROR(ctx.usage.Settle(ctx.kv));
    return report;
  }
  const std::vector<ProblemId> found = IdsOf(problems);
  for (int round = 0; round < kRepairRoundsMax; ++round) {
    ASSIGN_OR_RETURN(const bool tried, Mend(ctx, options, problems));
    if (!tried) break;
    RETURN_IF_ERROR(SweepIfSafe(ctx, problems));
    RETURN_IF_ERROR(Look(ctx, options, problems));
  }
  RETURN_IF_ERROR(ctx.usage.Settle(ctx.kv));
  std::vector<ProblemId> left = IdsOf(problems);
  std::sort(left.begin(), left.end());
  for (size_t i = 0; i < found.size(); ++i)
    report.findings[i].repaired = !std::binary_search(left.begin(), left.end(), found[i]);
  report.repaired = report.found - std::min<uint64_t>(report.found, problems.size());
  return report;
}

}  // namespace metaring::fusefs
