// SPDX-License-Identifier: Apache-2.0
#include "kvnode/store/copy_audit.h"

#include <utility>

namespace metaring::store {
namespace {

template <typename T>
Result<std::optional<T>> UnlessDamaged(Result<T> read) {
  if (read) return std::optional<T>(std::move(*read));
  if (read.error().code == ErrorCode::kCorrupt) return std::nullopt;
  return Fail(std::move(read).error());
}

Result<Meta> ReadMeta(LmdbEnv& env) {
  ASSIGN_OR_RETURN(const ReadTxn txn, env.BeginRead());
  ASSIGN_OR_RETURN(const auto raw, txn.Get(kMetaKey));
  return DecodeMeta(raw.value_or(ByteView()));
}

Bytes Untagged(ByteView key) {
  return Bytes(key.substr(key.empty() ? 0 : 1));
}

}  // namespace

Result<CopyAudit> CopyAudit::Open(LmdbEnv& env) {
  CopyAudit audit(env);
  ASSIGN_OR_RETURN(const auto meta, UnlessDamaged(ReadMeta(env)));
  audit.is_indexed_ = !meta || meta->is_indexed();
  if (meta) {
    audit.expected_sum_ = meta->fingerprint_sum;
  } else {
    ASSIGN_OR_RETURN(const auto first, audit.RangeOf(kIndexedBegin));
    ASSIGN_OR_RETURN(const auto last, audit.RangeOf(kBehindAllEntries));
    audit.is_indexed_ = first || last;
  }
  return audit;
}

// An error spoils a transaction, so each lookup has its own.
Result<std::optional<IndexRange>> CopyAudit::RangeOf(ByteView key) const {
  if (!IsIndexedKey(key)) return std::nullopt;
  if (!is_indexed_)
    return IndexRange{Bytes(kIndexedBegin), Bytes(kIndexedEnd), /*is_listed=*/false};
  ASSIGN_OR_RETURN(const ReadTxn txn, env_.BeginRead());
  ASSIGN_OR_RETURN(LmdbCursor cursor, LmdbCursor::Open(txn));
  return UnlessDamaged(FindRange(cursor, key));
}

Result<bool> CopyAudit::Lists(ByteView key, ByteView value) const {
  ASSIGN_OR_RETURN(const auto range, RangeOf(key));
  return range && range->entries.Find(FingerprintOf(key, value));
}

Result<bool> CopyAudit::Expects(ByteView key, ByteView value) const {
  const uint32_t fingerprint = FingerprintOf(key, value);
  if (position_ < range_.entries.size()) return range_.entries.HasAt(position_, fingerprint);
  ASSIGN_OR_RETURN(const auto next, RangeOf(range_.end));
  return next && next->entries.HasAt(0, fingerprint);
}

Result<bool> CopyAudit::Admit(ByteView key, ByteView value) {
  ++entries_;
  if (key < kIndexedBegin) return true;
  if (key >= kIndexedEnd) {
    if (!is_past_entries_ && !ParseIndexRow(key, value)) NoteSkipped();
    is_past_entries_ = true;
    return false;
  }
  RETURN_IF_ERROR(EnterRangeOf(key));
  const uint32_t fingerprint = FingerprintOf(key, value);
  const bool has_range = key < range_.end;
  if (!has_range) {
    sum_ += fingerprint;
  } else if (range_.is_listed) {
    const std::optional<size_t> listed = range_.entries.Find(fingerprint, position_);
    if (listed != position_) is_lost_ = true;
    if (!listed) return false;
    position_ = *listed + 1;
  }
  if (key.starts_with(kRootTag) && IsBranchKey(key)) {
    if (!long_keys_) long_keys_ = LostRange{Untagged(last_), {}};
    long_keys_->before = PrefixEnd(key.substr(1, key.size() - 2));
  }
  CloseGap(key);
  is_unproven_ = !has_range;
  return true;
}

void CopyAudit::NoteSkipped() {
  has_skipped_ = true;
  if (!is_past_entries_) is_skipped_ = true;
}

Status CopyAudit::EnterRangeOf(ByteView key) {
  if (key < range_.end) return {};
  if (std::exchange(position_, range_.entries.size()) < range_.entries.size()) is_lost_ = true;
  ASSIGN_OR_RETURN(auto range, RangeOf(key));
  if (!range || range->begin != range_.end) is_unproven_ = true;
  if (!range) return {};
  range_ = std::move(*range);
  position_ = 0;
  sum_ += range_.entries.Sum();
  return {};
}

void CopyAudit::CloseGap(ByteView key) {
  const auto add_to = [&](std::vector<Gap>& gaps) {
    if (gaps.empty() || gaps.back().before != last_) gaps.push_back({last_, {}});
    gaps.back().before = key;
  };
  if (is_lost_ || (is_skipped_ && !range_.is_listed)) add_to(lost_);
  if (is_unproven_) add_to(unproven_);
  is_skipped_ = is_lost_ = false;
  last_ = key;
}

Status CopyAudit::CheckCount() const {
  ASSIGN_OR_RETURN(const ReadTxn txn, env_.BeginRead());
  ASSIGN_OR_RETURN(const uint64_t entries, txn.EntryCount());
  if (entries == entries_) return {};
  return Fail(ErrorCode::kCorrupt, "data.mdb has lost entries");
}

Result<std::vector<LostRange>> CopyAudit::Finish() {
  RETURN_IF_ERROR(EnterRangeOf(kBehindAllEntries));
  if (position_ < range_.entries.size()) is_lost_ = true;
  CloseGap({});
  if (sum_ != expected_sum_) {
    if (expected_sum_ && unproven_.empty()) {
      return Fail(ErrorCode::kCorrupt, "data.mdb has pages of different ages");
    }
    lost_.insert(lost_.end(), unproven_.begin(), unproven_.end());
  }
  if (!range_.is_listed && !has_skipped_ && lost_.empty()) RETURN_IF_ERROR(CheckCount());
  return LostKeys();
}

Result<std::vector<LostRange>> CopyAudit::LostKeys() const {
  std::vector<LostRange> lost;
  bool has_lost_long_keys = false;
  for (const Gap& gap : lost_) {
    const bool ends_in_root = gap.before.starts_with(kRootTag);
    if (!ends_in_root) has_lost_long_keys = true;
    if (gap.after.starts_with(kBranchTag)) continue;
    lost.push_back({Untagged(gap.after), ends_in_root ? Untagged(gap.before) : Bytes()});
  }
  if (!has_lost_long_keys || !long_keys_) return lost;
  // Without the meta row, the id of a branch that has lost all entries could be given out again.
  if (!expected_sum_) return Fail(ErrorCode::kCorrupt, "data.mdb has lost parts of long keys");
  lost.push_back(*long_keys_);
  return lost;
}

}  // namespace metaring::store
