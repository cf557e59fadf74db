// SPDX-License-Identifier: Apache-2.0
//
// How versions enter and leave the history of a key. history_rows.h has the stored form.
#include <algorithm>
#include <utility>

#include "kvnode/state/history_read.h"
#include "kvnode/state/machine.h"

namespace metaring::state {
namespace {

// Rows that one Trim may visit, so that it does not hold up the other groups of a node.
constexpr size_t kTrimmedRowsMax = 2048;

// When the oldest version becomes too old; 0: never.
int64_t NextTrimOf(const std::vector<KeyVersion>& versions, const HistoryPolicy& policy) {
  if (policy.keep_for_ms == 0 || versions.empty()) return 0;
  if (versions.size() > 1) return versions[versions.size() - 2].time_ms + policy.keep_for_ms;
  if (versions.front().kind == ChangeKind::kPut) return 0;
  return versions.front().time_ms + policy.keep_for_ms;
}

// The rests of the first few keys of a kind, from `from` on. At least two, if there are two.
Result<std::vector<Bytes>> SomeRows(const store::View& view, Scope scope, KeyKind kind,
                                    ByteView from) {
  std::vector<Bytes> rows;
  size_t bytes = 0;
  const auto cursor = view.NewCursor();
  for (cursor->Seek(StoreKey(scope, kind, from), PrefixEnd(StoreKey(scope, kind, "")));
       cursor->Valid() && rows.size() < kDueKeysMax && (bytes < kDueBytesMax || rows.size() < 2);
       cursor->Next()) {
    bytes += rows.emplace_back(cursor->key().substr(kScopePrefixBytes)).size();
  }
  RETURN_IF_ERROR(cursor->status());
  return rows;
}

Status CheckStaged(const store::View& view, Scope scope, const ChunkedHead& head) {
  ASSIGN_OR_RETURN(const auto begun, view.Get(UploadKey(scope, head.upload)));
  bool is_whole = begun.has_value();
  for (uint32_t i = 0; is_whole && i < head.chunks; ++i) {
    ASSIGN_OR_RETURN(is_whole, view.Contains(ChunkKey(scope, head.upload, i)));
  }
  if (is_whole) return {};
  return Fail(ErrorCode::kUnavailable, "the upload of the large value has expired; send it again");
}

}  // namespace

Result<VersionList> Machine::VersionsOf(const store::View& view, Scope scope, ByteView key) {
  ASSIGN_OR_RETURN(const Retention* const retention, RetentionOf(view, scope));
  Result<VersionList> list = ReadVersionList(view, scope, key);
  // Turning history off is the way to get rid of a damaged list that has no other copy.
  if (!list && !DamagedKey(list.error()).empty() && !retention->policy.IsOn()) list = VersionList();
  if (!list || !list->versions.empty()) return list;
  const store::ReadScope reading(view);
  const Bytes data_key = StoreKey(scope, KeyKind::kData, key);
  ASSIGN_OR_RETURN(const auto raw, view.Get(data_key));
  if (!raw) return list;
  // A damaged record can still be overwritten. It is kept as version 0, where a scrub finds it.
  const auto stored = DecodeStored(data_key, *raw);
  list->versions.emplace_back().version = stored ? stored->version : 0;
  return list;
}

Result<bool> Machine::AddVersion(store::Txn& txn, Scope scope, const Change& change,
                                 int64_t time_ms) {
  ASSIGN_OR_RETURN(const Retention* const retention, RetentionOf(txn, scope));
  ASSIGN_OR_RETURN(VersionList list, VersionsOf(txn, scope, change.key));
  std::vector<KeyVersion>& versions = list.versions;
  if (!versions.empty()) time_ms = std::max(time_ms, versions.front().time_ms);
  // A transaction that writes a key twice makes one version.
  const bool is_again = !versions.empty() && versions.front().version == change.version;
  if (!is_again) versions.emplace(versions.begin());
  versions.front().kind = change.kind;
  versions.front().version = change.version;
  versions.front().time_ms = time_ms;
  const bool moves = !is_again && CountRetained(versions, retention->policy, time_ms) > 1 &&
                     versions[1].kind == ChangeKind::kPut;
  if (moves) {
    const Bytes data_key = StoreKey(scope, KeyKind::kData, change.key);
    ASSIGN_OR_RETURN(const auto old, txn.Get(data_key));
    if (old) txn.PutCopy(OldVersionKey(scope, versions[1].version, change.key), *old, data_key);
  }
  RETURN_IF_ERROR(StoreVersions(txn, scope, change.key, std::move(list), time_ms));
  return moves;
}

Status Machine::StoreVersions(store::Txn& txn, Scope scope, ByteView key, VersionList list,
                              int64_t now_ms) {
  ASSIGN_OR_RETURN(const Retention* const retention, RetentionOf(txn, scope));
  const HistoryPolicy& policy = retention->policy;
  const size_t count = policy.IsOn() ? CountRetained(list.versions, policy, now_ms) : 0;
  for (size_t i = std::max<size_t>(count, 1); i < list.versions.size(); ++i) {
    if (list.versions[i].kind != ChangeKind::kPut) continue;
    RETURN_IF_ERROR(DropOldVersion(txn, scope, key, list.versions[i].version));
  }
  list.versions.resize(count);
  // A timer that is too early stays, which saves two rows on most writes. It is set anew when due.
  const int64_t due_ms = NextTrimOf(list.versions, policy);
  if (due_ms != list.timer_ms && (list.timer_ms == 0 || due_ms < list.timer_ms)) {
    if (list.timer_ms != 0) txn.Delete(TimerKey(scope, list.timer_ms, TimerPurpose::kTrim, key));
    if (due_ms != 0) SetTimer(txn, scope, {due_ms, TimerPurpose::kTrim, Bytes(key)});
    list.timer_ms = due_ms;
  }
  PutVersionList(txn, scope, key, list);
  return {};
}

Status Machine::DropOldVersion(store::Txn& txn, Scope scope, ByteView key, uint64_t version) {
  const store::ReadScope reading(txn);
  const Bytes row = OldVersionKey(scope, version, key);
  ASSIGN_OR_RETURN(const bool chunks, MayHaveChunks(txn, scope));
  std::optional<ByteView> raw;
  if (chunks) {
    ASSIGN_OR_RETURN(raw, txn.GetSmall(row));
  }
  if (raw) {
    // A checkpoint that has the same record still needs its chunks, and drops them when it ends.
    ASSIGN_OR_RETURN(const std::vector<Checkpoint> checkpoints, ReadCheckpoints(txn, scope));
    bool is_kept = false;
    for (const Checkpoint& each : checkpoints) {
      ASSIGN_OR_RETURN(const auto kept, txn.Get(KeptKey(scope, each.mark, key)));
      is_kept = is_kept || kept == raw;
    }
    if (!is_kept) DropChunksOf(txn, scope, StoreKey(scope, KeyKind::kData, key), *raw);
  }
  txn.Delete(row);
  return {};
}

// --- trimming ------------------------------------------------------------------------------------

Status Machine::Sweep(store::Txn& txn, Scope scope, int64_t now_ms) {
  ASSIGN_OR_RETURN(Retention* const retention, RetentionOf(txn, scope));
  ASSIGN_OR_RETURN(const std::vector<Bytes> keys,
                   SomeRows(txn, scope, KeyKind::kHistory, retention->sweep.value_or(Bytes())));
  std::optional<Bytes> next;
  size_t rows = 0;
  for (const Bytes& key : keys) {
    ASSIGN_OR_RETURN(VersionList list, VersionsOf(txn, scope, key));
    rows += list.versions.size();
    RETURN_IF_ERROR(StoreVersions(txn, scope, key, std::move(list), now_ms));
    next = key + '\0';
    if (rows >= kTrimmedRowsMax) break;
  }
  if (!next && !retention->policy.IsOn()) {
    // Only a damaged list leaves any of these behind.
    ASSIGN_OR_RETURN(const std::vector<Bytes> left, SomeRows(txn, scope, KeyKind::kOldVersion, ""));
    for (const Bytes& rest : left) {
      Reader reader(rest);
      const uint64_t version = reader.BigU64();
      RETURN_IF_ERROR(DropOldVersion(txn, scope, reader.rest(), version));
      next = retention->sweep;
    }
  }
  retention->sweep = std::move(next);
  PutRetention(txn, scope, *retention);
  return {};
}

Result<Applied> Machine::Apply(store::Txn& txn, Scope scope, int64_t /*log_time_nanos*/,
                               uint64_t /*index*/, const Trim& trim) {
  const int64_t now_ms = trim.terms.now_ms;
  RETURN_IF_ERROR(Adopt(txn, scope, trim.terms.history));
  ASSIGN_OR_RETURN(const DueTimers timers, ReadDueTimers(txn, scope, now_ms));
  ASSIGN_OR_RETURN(const Retention* const retention, RetentionOf(txn, scope));
  if (retention->sweep) RETURN_IF_ERROR(Sweep(txn, scope, now_ms));
  size_t rows = 0;
  for (const Timer& timer : timers.due) {
    if (timer.purpose != TimerPurpose::kTrim) {
      ASSIGN_OR_RETURN(const bool is_orphan, IsOrphan(txn, scope, timer));
      if (is_orphan) txn.Delete(TimerKey(scope, timer.due_ms, timer.purpose, timer.key));
      continue;
    }
    if (rows >= kTrimmedRowsMax) continue;
    ASSIGN_OR_RETURN(VersionList list, VersionsOf(txn, scope, timer.key));
    txn.Delete(TimerKey(scope, timer.due_ms, timer.purpose, timer.key));
    if (list.timer_ms != timer.due_ms) continue;
    list.timer_ms = 0;
    rows += list.versions.size();
    RETURN_IF_ERROR(StoreVersions(txn, scope, timer.key, std::move(list), now_ms));
  }
  // The version tells whether a sweep needs further commands.
  return TransactReply{true, retention->sweep ? 1U : 0U, 0, {}};
}

// --- restoring -----------------------------------------------------------------------------------

Result<bool> Machine::RestoreVersion(store::Txn& txn, Scope scope, const Change& change,
                                     int64_t time_ms) {
  ASSIGN_OR_RETURN(VersionList list, VersionsOf(txn, scope, change.key));
  ASSIGN_OR_RETURN(const Retention* const retention, RetentionOf(txn, scope));
  std::vector<KeyVersion>& versions = list.versions;
  const auto place = std::ranges::find_if(
      versions, [&](const KeyVersion& each) { return each.version <= change.version; });
  if (place != versions.end() && place->version == change.version) return false;
  const bool is_put = change.kind == ChangeKind::kPut;
  const bool has_value = !versions.empty() && versions.front().kind == ChangeKind::kPut;
  if (place == versions.begin() && (is_put || has_value)) {
    RETURN_IF_ERROR(Write(txn, scope, change, time_ms));
    return true;
  }
  if (!retention->policy.IsOn()) return false;
  versions.insert(place, {.kind = change.kind, .version = change.version, .time_ms = time_ms});
  if (is_put) txn.Put(OldVersionKey(scope, change.version, change.key), change.stored);
  // Age is left to the timer, because the version that replaced this one may not be here yet.
  RETURN_IF_ERROR(StoreVersions(txn, scope, change.key, std::move(list), 0));
  return true;
}

Result<Applied> Machine::Apply(store::Txn& txn, Scope scope, int64_t /*log_time_nanos*/,
                               uint64_t index, const Restore& restore) {
  if (restore.staged) RETURN_IF_ERROR(CheckStaged(txn, scope, *restore.staged));
  RETURN_IF_ERROR(Adopt(txn, scope, restore.terms.history));
  ASSIGN_OR_RETURN(Retention* const retention, RetentionOf(txn, scope));
  for (const KeyVersion& each : restore.versions) {
    if (each.version > index + retention->offset) {
      retention->offset = each.version - index;
      PutRetention(txn, scope, *retention);
    }
    const Bytes data_key = StoreKey(scope, KeyKind::kData, each.key);
    Bytes stored;
    if (restore.staged) {
      stored =
          EncodeStoredHead(data_key, each.version, each.codec, *restore.staged, each.expires_at_ms);
    } else if (each.kind == ChangeKind::kPut) {
      stored = EncodeStored(data_key, each.version, each.codec, each.value, each.expires_at_ms);
    }
    const Change change{each.kind, each.key, index, each.version, stored};
    ASSIGN_OR_RETURN(const bool is_used, RestoreVersion(txn, scope, change, each.time_ms));
    if (!restore.staged) continue;
    if (!is_used) DropChunksOf(txn, scope, data_key, stored);
    txn.Delete(UploadKey(scope, restore.staged->upload));
  }
  return TransactReply{true, index + retention->offset, 0, {}};
}

}  // namespace metaring::state
