// SPDX-License-Identifier: Apache-2.0
#include "fusefs/check/check.h"

#include "fusefs/check/quota_problems.h"
#include "fusefs/check/survey.h"
#include "fusefs/locks/lock_admin.h"

namespace metaring::fusefs {
namespace {

// What is mended can show the next thing (a name removed changes a count), so rounds follow until
// nothing is left that can be mended.
constexpr int kRepairRoundsMax = 8;

// Mends what can be mended, if it is as it was read. False: there was nothing to try.
Result<bool> Mend(const Context& ctx, const std::vector<Problem>& problems) {
  bool tried = false;
  for (const Problem& problem : problems) {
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

}  // namespace

Result<CheckReport> CheckVolume(const Context& ctx, const CheckOptions& options) {
  const bool orphans_too = !ctx.shared;
  if (options.repair) RETURN_IF_ERROR(SweepVolume(ctx, orphans_too));
  if (options.repair) RETURN_IF_ERROR(SweepLocks(ctx.kv));
  std::vector<Problem> problems;
  ASSIGN_OR_RETURN(CheckReport report, Look(ctx, options, problems));
  ListFindings(problems, options.repair, report);
  if (!options.repair) return report;
  if (problems.empty()) {
    RETURN_IF_ERROR(ctx.usage.Settle(ctx.kv));
    return report;
  }
  for (int round = 0; round < kRepairRoundsMax; ++round) {
    ASSIGN_OR_RETURN(const bool tried, Mend(ctx, problems));
    if (!tried) break;
    RETURN_IF_ERROR(SweepVolume(ctx, orphans_too));
    RETURN_IF_ERROR(Look(ctx, options, problems));
  }
  RETURN_IF_ERROR(ctx.usage.Settle(ctx.kv));
  std::set<std::string> left;
  for (const Problem& problem : problems) left.insert(problem.what);
  for (Finding& finding : report.findings) finding.repaired = !left.contains(finding.what);
  report.repaired = report.found - std::min<uint64_t>(report.found, problems.size());
  return report;
}

}  // namespace metaring::fusefs
