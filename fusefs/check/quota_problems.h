// SPDX-License-Identifier: Apache-2.0
//
// Checks the counters and tags of directory quotas.
#ifndef METARING_FUSEFS_CHECK_QUOTA_PROBLEMS_H_
#define METARING_FUSEFS_CHECK_QUOTA_PROBLEMS_H_

#include <map>
#include <vector>

#include "fusefs/check/survey.h"

namespace metaring::fusefs {

// Adds to `problems`, but only if the survey has found none: quotas follow from a sound tree.
Status FindQuotaProblems(const Context& ctx, const std::map<Ino, QuotaFacts>& quotas,
                         const CheckOptions& options, std::vector<Problem>& problems);

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_CHECK_QUOTA_PROBLEMS_H_
