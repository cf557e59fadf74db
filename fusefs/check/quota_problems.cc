// SPDX-License-Identifier: Apache-2.0
#include "fusefs/check/quota_problems.h"

#include <fmt/format.h>

#include "fusefs/check/quota_admin.h"
#include "fusefs/ops/quota_rules.h"

namespace metaring::fusefs {
namespace {

Status JudgeQuotaRoot(const Context& ctx, Ino ino, const QuotaFacts& facts, const Freeze& freeze,
                      std::vector<Problem>& problems) {
  ASSIGN_OR_RETURN(const auto directory, LoadDirectory(ctx, ino));
  const auto complete = [ino, freeze](const Context& live) -> Status {
    RETURN_IF_ERROR(SetQuota(live, ino, {}, freeze));
    return {};
  };
  if (!facts.record) {
    if (!directory || !HasOwnQuota(directory->inode)) return {};
    problems.push_back(
        {fmt::format("directory {} has lost the limits of its quota; set them again", ino.value()),
         {},
         ino,
         facts.paths,
         complete});
  } else if (!directory) {
    problems.push_back(
        {fmt::format("directory {} has a quota, but does not exist", ino.value()), {Batch()}, ino});
    problems.back().mend.back().Delete(keys::QuotaOf(ino));
  } else if (!HasOwnQuota(directory->inode) && !facts.record->is_incomplete) {
    problems.push_back({fmt::format("directory {} is not marked with its quota", ino.value()),
                        {},
                        ino,
                        facts.paths,
                        complete});
  }
  return {};
}

void JudgeQuotaCounters(Ino ino, const QuotaFacts& facts, std::vector<Problem>& problems) {
  for (const Resource& resource : kResources) {
    const int64_t found = facts.found.*resource.amount;
    const int64_t counted = facts.counted.*resource.amount;
    if (found == counted) continue;
    Batch batch;
    batch.Add(keys::UsedInQuota({ino, resource.counter}), found - counted);
    problems.push_back({fmt::format("the quota of directory {} has {} {}, but its counter says {}",
                                    ino.value(), found, resource.name, counted),
                        {batch},
                        ino,
                        facts.paths});
  }
}

}  // namespace

Status FindQuotaProblems(const Context& ctx, const std::map<Ino, QuotaFacts>& quotas,
                         const CheckOptions& options, std::vector<Problem>& problems) {
  if (!problems.empty()) return {};
  bool has_tags = false;
  for (const auto& [ino, facts] : quotas) {
    has_tags = has_tags || facts.found != Usage{};
    JudgeQuotaCounters(ino, facts, problems);
    RETURN_IF_ERROR(JudgeQuotaRoot(ctx, ino, facts, options.freeze, problems));
  }
  if (!has_tags) return {};
  ASSIGN_OR_RETURN(const uint64_t wrong, CountWrongTags(ctx, {}));
  if (wrong == 0) return {};
  problems.push_back(
      {fmt::format("{} entries are not marked with the quotas of their directory", wrong), {}});
  problems.back().repair = [freeze = options.freeze](const Context& live) {
    return TagTree(live, {}, freeze);
  };
  return {};
}

}  // namespace metaring::fusefs
