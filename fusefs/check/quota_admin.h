// SPDX-License-Identifier: Apache-2.0
//
// Directory quotas for operators: `kvctl quota`. A change that was interrupted can be repeated.
#ifndef METARING_FUSEFS_CHECK_QUOTA_ADMIN_H_
#define METARING_FUSEFS_CHECK_QUOTA_ADMIN_H_

#include <optional>
#include <string>
#include <vector>

#include "fusefs/check/quota_tagging.h"
#include "fusefs/meta/directory_quota.h"

namespace metaring::fusefs {

// Nothing: that limit stays. 0: no limit.
struct QuotaChange {
  std::optional<int64_t> inodes_max;
  std::optional<int64_t> bytes_max;
};

// Only a new or incomplete quota walks the tree. Returns whether the directory had a quota.
Result<bool> SetQuota(const Context& ctx, Ino directory, const QuotaChange& change,
                      const Freeze& freeze);
// Lifts the limits first, and then walks the tree. kNotFound.
Status RemoveQuota(const Context& ctx, Ino directory, const Freeze& freeze);

struct ListedQuota {
  std::string path;
  QuotaRecord record;
  Usage used;
};
// All quotas by path, or that of one directory (kNotFound). It reads none of their files.
Result<std::vector<ListedQuota>> ListQuotas(const Context& ctx, std::optional<Ino> only);

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_CHECK_QUOTA_ADMIN_H_
