// SPDX-License-Identifier: Apache-2.0
#include "kvnode/state/history_rows.h"

#include <utility>

namespace metaring::state {
namespace {

constexpr uint8_t kUsesTtlFlag = 1;
constexpr uint8_t kSweepingFlag = 2;

Result<Retention> DecodeRetention(ByteView raw) {
  Reader reader(raw);
  Retention retention;
  retention.offset = reader.Varint();
  const std::optional<HistoryPolicy> policy = TakePolicy(reader);
  const uint8_t flags = reader.U8();
  if (!reader.ok() || !policy || flags > (kUsesTtlFlag | kSweepingFlag)) {
    return Fail(ErrorCode::kCorrupt, "the history settings are corrupt");
  }
  retention.policy = *policy;
  retention.uses_ttl = (flags & kUsesTtlFlag) != 0;
  if ((flags & kSweepingFlag) != 0) retention.sweep = Bytes(reader.rest());
  return retention;
}

Result<VersionList> DecodeVersionList(ByteView raw) {
  Reader reader(raw);
  VersionList list;
  list.timer_ms = static_cast<int64_t>(reader.Varint());
  list.versions.reserve(raw.size() / 8 + 1);
  bool is_known = true;
  while (is_known && reader.ok() && !reader.Done()) {
    KeyVersion& each = list.versions.emplace_back();
    each.kind = static_cast<ChangeKind>(reader.U8());
    each.version = reader.Varint();
    each.time_ms = static_cast<int64_t>(reader.Varint());
    is_known = each.kind >= ChangeKind::kPut && each.kind <= ChangeKind::kExpire;
  }
  if (is_known && reader.ok()) return list;
  return Fail(ErrorCode::kCorrupt, "the list of versions is corrupt");
}

Timer TimerAt(const store::Cursor& cursor) {
  Reader reader(cursor.key().substr(kScopePrefixBytes));
  Timer timer;
  timer.due_ms = static_cast<int64_t>(reader.BigU64());
  timer.purpose = static_cast<TimerPurpose>(reader.U8());
  timer.key = reader.rest();
  return timer;
}

}  // namespace

void AppendPolicy(Bytes& raw, const HistoryPolicy& policy) {
  AppendVarint(raw, policy.epoch);
  AppendVarint(raw, policy.keep_versions);
  AppendVarint(raw, static_cast<uint64_t>(policy.keep_for_ms));
}

std::optional<HistoryPolicy> TakePolicy(Reader& reader) {
  const uint64_t epoch = reader.Varint();
  const uint64_t keep_versions = reader.Varint();
  const uint64_t keep_for_ms = reader.Varint();
  if (epoch > UINT32_MAX || keep_versions > kKeepVersionsMax ||
      keep_for_ms > static_cast<uint64_t>(kLifetimeMillisMax)) {
    return std::nullopt;
  }
  return HistoryPolicy{static_cast<uint32_t>(keep_versions), static_cast<int64_t>(keep_for_ms),
                       static_cast<uint32_t>(epoch)};
}

Result<Retention> ReadRetention(const store::View& view, Scope scope) {
  const Bytes row = StoreKey(scope, KeyKind::kRetention, "");
  ASSIGN_OR_RETURN(const auto raw, view.Get(row));
  if (!raw) return Retention();
  return Unseal(row, *raw, DecodeRetention);
}

void PutRetention(store::Txn& txn, Scope scope, const Retention& retention) {
  Bytes raw;
  AppendVarint(raw, retention.offset);
  AppendPolicy(raw, retention.policy);
  AppendU8(raw, static_cast<uint8_t>((retention.uses_ttl ? kUsesTtlFlag : 0) |
                                     (retention.sweep ? kSweepingFlag : 0)));
  if (retention.sweep) raw.append(*retention.sweep);
  PutSealed(txn, StoreKey(scope, KeyKind::kRetention, ""), std::move(raw));
}

Result<VersionList> ReadVersionList(const store::View& view, Scope scope, ByteView key) {
  const Bytes row = StoreKey(scope, KeyKind::kHistory, key);
  ASSIGN_OR_RETURN(const auto raw, view.Get(row));
  if (!raw) return VersionList();
  return Unseal(row, *raw, DecodeVersionList);
}

void PutVersionList(store::Txn& txn, Scope scope, ByteView key, const VersionList& list) {
  const Bytes row = StoreKey(scope, KeyKind::kHistory, key);
  if (list.versions.empty()) return txn.Delete(row);
  Bytes raw;
  raw.reserve(12 * list.versions.size() + 24);
  AppendVarint(raw, static_cast<uint64_t>(list.timer_ms));
  for (const KeyVersion& each : list.versions) {
    AppendU8(raw, static_cast<uint8_t>(each.kind));
    AppendVarint(raw, each.version);
    AppendVarint(raw, static_cast<uint64_t>(each.time_ms));
  }
  PutSealed(txn, row, std::move(raw));
}

Bytes OldVersionKey(Scope scope, uint64_t version, ByteView key) {
  Bytes row = StoreKey(scope, KeyKind::kOldVersion, "");
  AppendBigU64(row, version);
  row.append(key);
  return row;
}

Bytes TimerKey(Scope scope, int64_t due_ms, TimerPurpose purpose, ByteView key) {
  Bytes row = StoreKey(scope, KeyKind::kTimer, "");
  AppendBigU64(row, static_cast<uint64_t>(due_ms));
  AppendU8(row, static_cast<uint8_t>(purpose));
  row.append(key);
  return row;
}

Result<DueTimers> ReadDueTimers(const store::View& view, Scope scope, int64_t now_ms) {
  DueTimers timers;
  size_t bytes = 0;
  const auto cursor = view.NewCursor();
  for (cursor->SeekPrefix(StoreKey(scope, KeyKind::kTimer, "")); cursor->Valid(); cursor->Next()) {
    Timer timer = TimerAt(*cursor);
    bytes += timer.key.size();
    if (timer.due_ms > now_ms || timers.due.size() == kDueKeysMax ||
        (bytes > kDueBytesMax && !timers.due.empty())) {
      timers.next_ms = timer.due_ms;
      break;
    }
    timers.due.push_back(std::move(timer));
  }
  RETURN_IF_ERROR(cursor->status());
  return timers;
}

Result<int64_t> DeadlineOf(const store::View& view, Scope scope, ByteView key, ByteView raw) {
  if (const auto stored = DecodeStored(StoreKey(scope, KeyKind::kData, key), raw)) {
    return stored->expires_at_ms;
  }
  const auto cursor = view.NewCursor();
  for (cursor->SeekPrefix(StoreKey(scope, KeyKind::kTimer, "")); cursor->Valid(); cursor->Next()) {
    const Timer timer = TimerAt(*cursor);
    if (timer.purpose == TimerPurpose::kExpire && timer.key == key) return timer.due_ms;
  }
  RETURN_IF_ERROR(cursor->status());
  return 0;
}

}  // namespace metaring::state
