// SPDX-License-Identifier: Apache-2.0
//
// Gives everything below a directory the quota tags that it inherits (meta/directory_quota.h).
#ifndef METARING_FUSEFS_CHECK_QUOTA_TAGGING_H_
#define METARING_FUSEFS_CHECK_QUOTA_TAGGING_H_

#include <cstdint>
#include <functional>
#include <memory>

#include "fusefs/ops/ops.h"

namespace metaring::fusefs {

// Gives the volume as it is at one instant. Null: nobody else changes it.
using Freeze = std::function<Result<std::shared_ptr<client::Kv>>()>;

struct TagScope {
  Ino top = kRootIno;
  // A hard-linked file keeps the tags of its other names, except this one.
  Ino removed = {};
};

Result<uint64_t> CountWrongTags(const Context& ctx, TagScope scope);

// A rename can take an inode past the walk, so it repeats until all tags are right at one instant.
// Operations keep them right from then on. kTooBig for too many tags; kConflict.
Status TagTree(const Context& ctx, TagScope scope, const Freeze& freeze);

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_CHECK_QUOTA_TAGGING_H_
