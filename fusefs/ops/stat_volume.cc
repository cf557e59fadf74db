// SPDX-License-Identifier: Apache-2.0
#include <algorithm>

#include "fusefs/meta/keys.h"
#include "fusefs/ops/ops.h"

namespace metaring::fusefs {
namespace {

// Of the volume's counter, with what is known to be missing there.
Result<uint64_t> InUse(const std::optional<client::Record>& record, int64_t unsettled) {
  const auto value = record ? state::DecodeI64(record->value) : int64_t{0};
  if (!value)
    return Fail(ErrorCode::kCorrupt, "a volume counter is corrupt: it is not 8 bytes long");
  return static_cast<uint64_t>(std::max<int64_t>(*value + unsettled, 0));
}

}  // namespace

Result<VolumeUsage> StatVolume(const Context& ctx) {
  const Bytes wanted[] = {keys::UsedInVolume(keys::Used::kBytes),
                          keys::UsedInVolume(keys::Used::kInodes)};
  ASSIGN_OR_RETURN(const auto records, ctx.kv.MultiGet(wanted));
  Usage unsettled = ctx.usage.unsettled();
  if (ctx.epochs != nullptr) {
    const Usage erasable = ctx.epochs->erasable();
    unsettled += {-erasable.inodes, -erasable.bytes};
  }
  VolumeUsage usage;
  ASSIGN_OR_RETURN(usage.bytes_used, InUse(records[0], unsettled.bytes));
  ASSIGN_OR_RETURN(usage.inodes_used, InUse(records[1], unsettled.inodes));
  return usage;
}

}  // namespace metaring::fusefs
