// SPDX-License-Identifier: Apache-2.0
//
// Quota checks, and the usage that statfs reports.
#include "fusefs/ops/space.h"

#include <algorithm>
#include <array>
#include <optional>

#include "fusefs/meta/keys.h"
#include "fusefs/meta/quota.h"

namespace metaring::fusefs {
namespace {

// One of the volume's two counters.
struct VolumeCounter {
  Bytes key;
  std::optional<client::Record> record = {};
  int64_t used = 0;  // with what this client knows to be missing there
};
struct VolumeCounters {
  VolumeCounter inodes{keys::UsedInVolume(keys::Used::kInodes)};
  VolumeCounter bytes{keys::UsedInVolume(keys::Used::kBytes)};
};

Status FillCounter(VolumeCounter& counter, std::optional<client::Record> record,
                   int64_t unsettled) {
  const auto value = record ? state::DecodeI64(record->value) : int64_t{0};
  if (!value) {
    return Fail(ErrorCode::kCorrupt, "a volume counter is corrupt: it is not 8 bytes long");
  }
  counter.record = std::move(record);
  counter.used = std::max<int64_t>(*value + unsettled, 0);
  return {};
}

Result<VolumeCounters> ReadVolumeCounters(const Context& ctx) {
  VolumeCounters counters;
  const std::array wanted{counters.bytes.key, counters.inodes.key};
  ASSIGN_OR_RETURN(auto records, ctx.kv.MultiGet(wanted));
  Usage unsettled = ctx.usage.unsettled();
  if (ctx.epochs != nullptr) {
    const Usage erasable = ctx.epochs->erasable();
    unsettled += {-erasable.inodes, -erasable.bytes};
  }
  RETURN_IF_ERROR(FillCounter(counters.bytes, std::move(records[0]), unsettled.bytes));
  RETURN_IF_ERROR(FillCounter(counters.inodes, std::move(records[1]), unsettled.inodes));
  if (ctx.quota != nullptr) ctx.quota->NoteBytesUsed(counters.bytes.used);
  return counters;
}

// The part of `change` that a limit applies to.
Usage LimitedGrowth(Usage change, Usage limits) {
  return {limits.inodes != 0 ? std::max<int64_t>(change.inodes, 0) : 0,
          limits.bytes != 0 ? std::max<int64_t>(change.bytes, 0) : 0};
}

Result<VolumeCounters> CheckGrowth(const Context& ctx, Usage growth, Usage limits) {
  ASSIGN_OR_RETURN(VolumeCounters counters, ReadVolumeCounters(ctx));
  if (growth.bytes > 0 && growth.bytes > limits.bytes - counters.bytes.used) {
    return Fail(ErrorCode::kNoSpace, "the volume has reached its quota (max_bytes)");
  }
  if (growth.inodes > 0 && growth.inodes > limits.inodes - counters.inodes.used) {
    return Fail(ErrorCode::kNoSpace, "the volume has reached its quota (max_inodes)");
  }
  return counters;
}

// Far from the limit, concurrent changes cannot reach it together, and need not conflict.
void GuardCounter(Batch& batch, const VolumeCounter& counter, int64_t growth, int64_t limit,
                  int64_t mounts) {
  constexpr int64_t kConcurrentChangesPerMount = 64;
  if (growth == 0 || (limit - counter.used) / mounts / kConcurrentChangesPerMount > growth) return;
  if (counter.record) {
    batch.RequireValue(counter.key, counter.record->value);
  } else {
    batch.RequireAbsent(counter.key);
  }
}

}  // namespace

Usage LimitsOf(const VolumeOptions& options) {
  const auto limit = [](uint64_t value) {
    return static_cast<int64_t>(std::min<uint64_t>(value, INT64_MAX));
  };
  return {limit(options.inodes_max), limit(options.bytes_max)};
}

Usage LimitsOf(const Context& ctx) {
  return ctx.quota != nullptr ? ctx.quota->limits() : LimitsOf(ctx.volume.options);
}

Status CheckSpace(const Context& ctx, Usage change) {
  const Usage limits = LimitsOf(ctx);
  const Usage growth = LimitedGrowth(change, limits);
  if (growth != Usage{}) RETURN_IF_ERROR(CheckGrowth(ctx, growth, limits));
  return {};
}

Status TakeSpace(const Context& ctx, Batch& batch, const Place& place, Usage change) {
  const Usage limits = LimitsOf(ctx);
  const Usage growth = LimitedGrowth(change, limits);
  Counting counting = ctx.usage.counting();
  if (growth != Usage{}) {
    ASSIGN_OR_RETURN(const VolumeCounters counters, CheckGrowth(ctx, growth, limits));
    if (ctx.quota != nullptr && !ctx.quota->TryTake(growth)) {
      counting = Counting::kInVolume;
      GuardCounter(batch, counters.bytes, growth.bytes, limits.bytes, ctx.quota->mounts());
      GuardCounter(batch, counters.inodes, growth.inodes, limits.inodes, ctx.quota->mounts());
    }
  }
  batch.Count(counting, place, change);
  return {};
}

Result<VolumeUsage> StatVolume(const Context& ctx) {
  ASSIGN_OR_RETURN(const VolumeCounters counters, ReadVolumeCounters(ctx));
  VolumeUsage usage;
  usage.bytes_used = static_cast<uint64_t>(counters.bytes.used);
  usage.inodes_used = static_cast<uint64_t>(counters.inodes.used);
  return usage;
}

}  // namespace metaring::fusefs
