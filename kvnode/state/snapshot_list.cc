// SPDX-License-Identifier: Apache-2.0
#include "kvnode/state/snapshot_list.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>

namespace metaring::state {
namespace {

using SnapshotPhase = ListedSnapshot::Phase;

constexpr int64_t kEveryMsMin = 1000;
constexpr int64_t kEveryMsMax = int64_t{366} * 86'400'000;
constexpr int64_t kScheduledMax = 900;
constexpr int64_t kScheduleSlackMs = 120'000;

}  // namespace

bool SnapshotSchedule::IsDue(int64_t now_ms) const {
  return every_ms != 0 && (now_ms >= due_ms || due_ms - now_ms > every_ms + kScheduleSlackMs);
}

std::string SnapshotSchedule::ProblemAt(int64_t now_ms) const {
  if (every_ms == 0 || !failure.empty() || now_ms - due_ms < kScheduleSlackMs) return failure;
  return fmt::format("a snapshot was due {} minutes ago", (now_ms - due_ms) / 60'000);
}

const ListedSnapshot* SnapshotList::Find(std::string_view name) const {
  const auto found = std::ranges::find_if(snapshots, [&](const ListedSnapshot& each) {
    return each.name == name && each.phase < SnapshotPhase::kErasing;
  });
  return found == snapshots.end() ? nullptr : &*found;
}

const ListedSnapshot* SnapshotList::Find(CheckpointId id) const {
  const auto found = std::ranges::find(snapshots, id, &ListedSnapshot::id);
  return found == snapshots.end() ? nullptr : &*found;
}

size_t SnapshotList::Count(SnapshotPhase phase) const {
  return static_cast<size_t>(std::ranges::count(snapshots, phase, &ListedSnapshot::phase));
}

Status SnapshotList::CheckCanAdd(const std::string& name) const {
  if (Find(name) != nullptr) {
    return Fail(ErrorCode::kExists, fmt::format("snapshot \"{}\" already exists", name));
  }
  if (snapshots.size() < kSnapshotsMax) return {};
  return Fail(ErrorCode::kTooBig,
              fmt::format("there are {} snapshots, which is the limit; delete one, and wait until "
                          "its space is free",
                          snapshots.size()));
}

Status SnapshotList::Add(const ListedSnapshot& snapshot) {
  if (Find(snapshot.id) != nullptr) return {};
  RETURN_IF_ERROR(CheckCanAdd(snapshot.name));
  snapshots.push_back(snapshot);
  return {};
}

void SnapshotList::EndPinning(CheckpointId id, bool is_pinned) {
  const auto found = std::ranges::find(snapshots, id, &ListedSnapshot::id);
  if (found == snapshots.end() || found->phase != SnapshotPhase::kPinning) return;
  found->phase = is_pinned ? SnapshotPhase::kReady : SnapshotPhase::kErasing;
  if (!is_pinned || !found->scheduled || schedule.every_ms == 0) return;
  schedule.due_ms = (found->created_ms / schedule.every_ms + 1) * schedule.every_ms;
  schedule.failure.clear();
  uint32_t kept = 0;
  std::for_each(snapshots.rbegin(), snapshots.rend(), [&](ListedSnapshot& each) {
    if (!each.scheduled || each.phase != SnapshotPhase::kReady) return;
    if (++kept > schedule.keep) each.phase = SnapshotPhase::kErasing;
  });
}

void SnapshotList::Delete(CheckpointId id) {
  const auto found = std::ranges::find(snapshots, id, &ListedSnapshot::id);
  if (found != snapshots.end()) found->phase = SnapshotPhase::kErasing;
}

Status SnapshotList::Close(int64_t epoch) {
  if (Count(SnapshotPhase::kReady) > 0) return Fail(ErrorCode::kConflict, "there are snapshots");
  for (ListedSnapshot& each : snapshots) each.phase = SnapshotPhase::kErasing;
  closed_epoch = std::max(closed_epoch, epoch);
  return {};
}

Status SnapshotList::SetSchedule(int64_t every_ms, int64_t keep, int64_t now_ms) {
  if (every_ms == 0) {
    schedule = {};
    for (ListedSnapshot& each : snapshots) {
      if (each.scheduled && each.phase == SnapshotPhase::kPinning)
        each.phase = SnapshotPhase::kErasing;
    }
    return {};
  }
  if (every_ms < kEveryMsMin || every_ms > kEveryMsMax) {
    return Fail(ErrorCode::kInvalidArgument, "the interval must be 1 second to 366 days");
  }
  if (keep < 1 || keep > kScheduledMax) {
    return Fail(ErrorCode::kInvalidArgument, fmt::format("keep must be 1 to {}", kScheduledMax));
  }
  if (every_ms != schedule.every_ms) schedule = {.every_ms = every_ms, .due_ms = now_ms};
  schedule.keep = static_cast<uint32_t>(keep);
  return {};
}

Status ValidateSnapshotName(std::string_view name) {
  constexpr size_t kNameBytesMax = 64;
  const auto is_alphanumeric = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
  };
  const auto is_allowed = [&](char c) {
    return is_alphanumeric(c) || std::string_view("._-:+").find(c) != std::string_view::npos;
  };
  if (!name.empty() && name.size() <= kNameBytesMax && is_alphanumeric(name.front()) &&
      std::ranges::all_of(name, is_allowed)) {
    return {};
  }
  return Fail(ErrorCode::kInvalidArgument,
              fmt::format("invalid snapshot name \"{}\": use 1 to {} of a-z A-Z 0-9 . _ - : + and "
                          "start with a letter or digit",
                          Escaped(name), kNameBytesMax));
}

Bytes EncodeSnapshotList(const SnapshotList& list) {
  Bytes raw;
  AppendVarint(raw, list.revision);
  AppendVarint(raw, static_cast<uint64_t>(list.closed_epoch));
  AppendVarint(raw, static_cast<uint64_t>(list.schedule.every_ms));
  AppendVarint(raw, list.schedule.keep);
  AppendVarint(raw, static_cast<uint64_t>(list.schedule.due_ms));
  AppendLengthPrefixed(raw, list.schedule.failure);
  for (const ListedSnapshot& each : list.snapshots) {
    AppendLittleU64(raw, each.id.value());
    AppendLittleU64(raw, each.token);
    AppendU8(raw, static_cast<uint8_t>(each.phase));
    AppendU8(raw, each.scheduled ? 1 : 0);
    AppendVarint(raw, static_cast<uint64_t>(each.created_ms));
    AppendVarint(raw, each.mark_sum);
    AppendLengthPrefixed(raw, each.name);
  }
  return raw;
}

Result<SnapshotList> DecodeSnapshotList(ByteView raw) {
  constexpr int64_t kTimeMsMax = int64_t{1} << 60;
  Reader reader(raw);
  bool is_valid = true;
  const auto take = [&](int64_t max) {
    const uint64_t number = reader.Varint();
    is_valid = is_valid && number <= static_cast<uint64_t>(max);
    return static_cast<int64_t>(number);
  };
  SnapshotList list{.revision = reader.Varint()};
  list.closed_epoch = take(INT64_MAX);
  list.schedule.every_ms = take(kEveryMsMax);
  list.schedule.keep = static_cast<uint32_t>(take(kScheduledMax));
  list.schedule.due_ms = take(kTimeMsMax);
  list.schedule.failure = reader.LengthPrefixed();
  while (is_valid && reader.ok() && !reader.Done()) {
    ListedSnapshot& each = list.snapshots.emplace_back();
    each.id = CheckpointId(reader.LittleU64());
    each.token = reader.LittleU64();
    each.phase = static_cast<SnapshotPhase>(reader.U8());
    each.scheduled = take(1) != 0;
    each.created_ms = take(kTimeMsMax);
    each.mark_sum = reader.Varint();
    each.name = reader.LengthPrefixed();
    is_valid = is_valid && each.phase >= SnapshotPhase::kPinning &&
               each.phase <= SnapshotPhase::kErasing && ValidateSnapshotName(each.name);
  }
  if (is_valid && reader.ok()) return list;
  return Fail(ErrorCode::kCorrupt, "the list of snapshots is invalid");
}

Result<SnapshotList> ReadSnapshotList(const store::View& view, Scope scope) {
  const store::ReadScope reading(view);
  const Bytes row = StoreKey(scope, KeyKind::kSnapshotList, "");
  ASSIGN_OR_RETURN(const auto raw, view.Get(row));
  if (!raw) return SnapshotList();
  return Unseal(row, *raw, DecodeSnapshotList);
}

Result<bool> PutSnapshotList(store::Txn& txn, Scope scope, ByteView encoded) {
  const Result<SnapshotList> next = DecodeSnapshotList(encoded);
  if (!next) return Fail(ErrorCode::kInvalidArgument, next.error().message);
  ASSIGN_OR_RETURN(const SnapshotList stored, ReadSnapshotList(txn, scope));
  if (next->revision != stored.revision + 1) return false;
  PutSealed(txn, StoreKey(scope, KeyKind::kSnapshotList, ""), Bytes(encoded));
  return true;
}

}  // namespace metaring::state
