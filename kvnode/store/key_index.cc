// SPDX-License-Identifier: Apache-2.0
#include "kvnode/store/key_index.h"

namespace metaring::store {
namespace {

tl::unexpected<Error> IndexDamaged(const LmdbCursor& cursor) {
  return Fail(cursor.ReportDamage("data.mdb: its key index is damaged"));
}

}  // namespace

tl::unexpected<Error> IndexMismatch(const LmdbCursor& cursor) {
  return Fail(cursor.ReportDamage("data.mdb: a stored key is missing or has changed"));
}

Result<IndexRange> FindRange(LmdbCursor& cursor, ByteView key) {
  const Bytes row = IndexRowKey(key);
  ASSIGN_OR_RETURN(bool found, cursor.SeekAtLeast(row));
  if (found && cursor.key() == row) {
    ASSIGN_OR_RETURN(found, cursor.Next());
  }
  auto range = found ? ParseIndexRow(cursor.key(), cursor.value()) : std::nullopt;
  if (!range || !range->Covers(key)) return IndexDamaged(cursor);
  return std::move(*range);
}

Status StepForward(LmdbCursor& cursor) {
  ASSIGN_OR_RETURN(const bool moved, cursor.Next());
  if (!moved) return IndexDamaged(cursor);
  return {};
}

// Walks back to an entry whose fingerprint is unique in the range, which is nearly always one step.
Result<size_t> SeekPosition(LmdbCursor& cursor, const IndexRange& range, ByteView key) {
  ASSIGN_OR_RETURN(const bool found, cursor.SeekAtLeast(key));
  if (!found || cursor.key() < key) return IndexMismatch(cursor);
  size_t position = 0;
  for (;;) {
    ASSIGN_OR_RETURN(const bool moved, cursor.Previous());  // the meta row precedes all others
    if (!moved || cursor.key() >= key) return IndexMismatch(cursor);
    if (cursor.key() < range.begin) break;
    const uint32_t fingerprint = FingerprintOf(cursor.key(), cursor.value());
    const std::optional<size_t> listed = range.entries.Find(fingerprint);
    if (!listed) return IndexMismatch(cursor);
    if (range.entries.Find(fingerprint, *listed + 1)) continue;
    position = *listed + 1;
    break;
  }
  for (;; ++position) {
    RETURN_IF_ERROR(StepForward(cursor));
    if (cursor.key() >= key) return position;
    RETURN_IF_ERROR(CheckPosition(cursor, range, position));
  }
}

Status CheckPosition(const LmdbCursor& cursor, const IndexRange& range, size_t position) {
  const bool matches =
      position == range.entries.size()
          ? cursor.key() >= range.end
          : range.entries.HasAt(position, FingerprintOf(cursor.key(), cursor.value()));
  if (!matches) return IndexMismatch(cursor);
  return {};
}

Status CheckLookup(LmdbCursor& cursor, const IndexRange& range, ByteView key,
                   std::optional<ByteView> found) {
  if (!range.is_listed) return {};
  if (found) {
    if (!range.entries.Find(FingerprintOf(key, *found))) return IndexMismatch(cursor);
    return {};
  }
  if (!IsBranchKey(key) && !range.entries.Find(FingerprintOf(key, {}))) return {};
  // The fingerprint may be another key's, and that of a missing branch is unknown.
  ASSIGN_OR_RETURN(const size_t position, SeekPosition(cursor, range, key));
  if (cursor.key() == key) return IndexMismatch(cursor);
  return CheckPosition(cursor, range, position);
}

Result<std::optional<ByteView>> CheckedGet(const LmdbTxn& txn, bool is_indexed, ByteView key) {
  ASSIGN_OR_RETURN(const std::optional<ByteView> found, txn.Get(key));
  if (!is_indexed || !NeedsCheck(key, found.has_value())) return found;
  ASSIGN_OR_RETURN(LmdbCursor cursor, LmdbCursor::Open(txn));
  ASSIGN_OR_RETURN(const IndexRange range, FindRange(cursor, key));
  RETURN_IF_ERROR(CheckLookup(cursor, range, key, found));
  return found;
}

Result<CheckedCursor> CheckedCursor::Open(const LmdbTxn& txn, bool is_indexed) {
  ASSIGN_OR_RETURN(LmdbCursor entries, LmdbCursor::Open(txn));
  CheckedCursor cursor(std::move(entries));
  if (is_indexed) {
    ASSIGN_OR_RETURN(LmdbCursor index, LmdbCursor::Open(txn));
    cursor.index_.emplace(std::move(index));
  }
  return cursor;
}

Result<bool> CheckedCursor::SeekAtLeast(ByteView key) {
  if (index_ && !range_.Covers(key)) {
    ASSIGN_OR_RETURN(range_, FindRange(*index_, key));
  }
  if (!index_ || !range_.is_listed) return entries_.SeekAtLeast(key);
  ASSIGN_OR_RETURN(position_, SeekPosition(entries_, range_, key));
  return CheckEntry();
}

Result<bool> CheckedCursor::Next() {
  if (!index_) return entries_.Next();
  RETURN_IF_ERROR(StepForward(entries_));
  ++position_;
  return CheckEntry();
}

Result<bool> CheckedCursor::CheckEntry() {
  while (range_.is_listed) {
    RETURN_IF_ERROR(CheckPosition(entries_, range_, position_));
    if (position_ < range_.entries.size()) break;
    if (range_.end == kIndexedEnd) return false;
    ASSIGN_OR_RETURN(range_, FindRange(*index_, range_.end));
    position_ = 0;
  }
  return true;
}

}  // namespace metaring::store
