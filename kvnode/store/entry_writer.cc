// SPDX-License-Identifier: Apache-2.0
#include "kvnode/store/entry_writer.h"

#include <unistd.h>

#include <algorithm>
#include <utility>

namespace metaring::store {
namespace {

constexpr size_t kRangeEntries = 64;  // of a new range
constexpr size_t kRangeEntriesMin = kRangeEntries / 4;
constexpr size_t kRangeEntriesMax = kRangeEntries * 2;
constexpr size_t kRangesPerExtension = 128;

}  // namespace

Result<std::optional<ByteView>> EntryWriter::Get(ByteView key) {
  ASSIGN_OR_RETURN(const bool is_found, cursor_.SeekExact(key));
  if (!NeedsCheck(key, is_found)) return cursor_.value();
  std::optional<ByteView> found;
  if (is_found) found = branch_.assign(cursor_.value());
  ASSIGN_OR_RETURN(const bool is_listed, LoadRange(key));
  if (is_listed) RETURN_IF_ERROR(CheckLookup(cursor_, range_, key, found));
  return found;
}

Result<bool> EntryWriter::HasPrefix(ByteView prefix) {
  RETURN_IF_ERROR(SaveIndex());
  ASSIGN_OR_RETURN(CheckedCursor cursor, CheckedCursor::Open(txn_, meta_.is_indexed()));
  ASSIGN_OR_RETURN(const bool found, cursor.SeekAtLeast(prefix));
  return found && cursor.key().starts_with(prefix);
}

Status EntryWriter::Put(ByteView key, ByteView value) {
  ASSIGN_OR_RETURN(const uint64_t entries, txn_.EntryCount());
  RETURN_IF_ERROR(cursor_.Put(key, value));
  if (txn_.EntryCount() == entries) return {};
  ASSIGN_OR_RETURN(const bool is_listed, LoadRange(key));
  if (!is_listed) return {};
  // If its neighbours were adjacent in the list, the key is really new and in the right place.
  ASSIGN_OR_RETURN(const size_t position, SeekPosition(cursor_, range_, key));
  if (cursor_.key() != key) return IndexMismatch(cursor_);
  RETURN_IF_ERROR(StepForward(cursor_));
  RETURN_IF_ERROR(CheckPosition(cursor_, range_, position));
  const uint32_t fingerprint = FingerprintOf(key, value);
  range_.entries.Insert(position, fingerprint);
  meta_.fingerprint_sum += fingerprint;
  is_range_changed_ = true;
  return range_.entries.size() > kRangeEntriesMax ? SplitRange() : Status();
}

Status EntryWriter::Erase(ByteView key) {
  ASSIGN_OR_RETURN(const bool is_listed, LoadRange(key));
  if (!is_listed) {
    RETURN_IF_ERROR(SeekExisting(key));
    return EraseCurrent();
  }
  ASSIGN_OR_RETURN(const size_t position, SeekPosition(cursor_, range_, key));
  if (cursor_.key() != key) return IndexMismatch(cursor_);
  RETURN_IF_ERROR(CheckPosition(cursor_, range_, position));
  range_.entries.Erase(position);
  meta_.fingerprint_sum -= FingerprintOf(key, cursor_.value());
  is_range_changed_ = true;
  return EraseCurrent();
}

Status EntryWriter::SaveIndex() {
  if (!std::exchange(is_range_changed_, false)) return {};
  if (range_.entries.size() < kRangeEntriesMin) RETURN_IF_ERROR(MergeWithNextRange());
  return PutRange(range_);
}

Result<bool> EntryWriter::ExtendIndex() {
  IndexRange rest{Bytes(kIndexedBegin), Bytes(kIndexedEnd), /*is_listed=*/false};
  if (meta_.is_indexed()) {
    ASSIGN_OR_RETURN(rest, FindRange(cursor_, kBehindAllEntries));
    if (rest.is_listed) return true;
  } else {
    meta_.ranges = 1;
  }
  for (size_t i = 0; i < kRangesPerExtension; ++i) {
    IndexRange range{rest.begin, rest.end};
    ASSIGN_OR_RETURN(bool more, cursor_.SeekAtLeast(rest.begin));
    if (more && cursor_.key() < rest.begin) return IndexMismatch(cursor_);
    while (more && cursor_.key() < rest.end && range.entries.size() < kRangeEntries) {
      range.entries.Insert(range.entries.size(), FingerprintOf(cursor_.key(), cursor_.value()));
      ASSIGN_OR_RETURN(more, cursor_.Next());
    }
    if (more) {
      range.end = std::min(cursor_.key(), kIndexedEnd);
      RETURN_IF_ERROR(cursor_.Next());  // fails if damage has made that key too high
    }
    meta_.fingerprint_sum += range.entries.Sum();
    RETURN_IF_ERROR(PutRange(range));
    if (range.end == rest.end) return true;
    rest.begin = range.end;
    ++meta_.ranges;
  }
  RETURN_IF_ERROR(PutRange(rest));
  return false;
}

Result<bool> EntryWriter::LoadRange(ByteView key) {
  if (!meta_.is_indexed() || !IsIndexedKey(key)) return false;
  if (!range_.Covers(key)) {
    RETURN_IF_ERROR(SaveIndex());
    ASSIGN_OR_RETURN(range_, FindRange(cursor_, key));
  }
  return range_.is_listed;
}

Status EntryWriter::PutRange(const IndexRange& range) {
  return cursor_.Put(IndexRowKey(range.end), EncodeIndexRow(range));
}

// Gives the first entries of range_ a row of their own.
Status EntryWriter::SplitRange() {
  IndexRange front{range_.begin};
  RETURN_IF_ERROR(SeekPosition(cursor_, range_, range_.begin));
  for (size_t position = 0; position < kRangeEntries; ++position) {
    RETURN_IF_ERROR(CheckPosition(cursor_, range_, position));
    RETURN_IF_ERROR(StepForward(cursor_));
  }
  RETURN_IF_ERROR(CheckPosition(cursor_, range_, kRangeEntries));
  front.end = range_.begin = cursor_.key();
  front.entries = range_.entries;
  front.entries.Erase(kRangeEntries, front.entries.size() - kRangeEntries);
  range_.entries.Erase(0, kRangeEntries);
  ++meta_.ranges;
  return PutRange(front);
}

// It must not read entries: Put gets here with one that is not listed yet.
Status EntryWriter::MergeWithNextRange() {
  if (range_.end == kIndexedEnd) return {};
  ASSIGN_OR_RETURN(IndexRange next, FindRange(cursor_, range_.end));
  if (!next.is_listed || range_.entries.size() + next.entries.size() > kRangeEntriesMax) return {};
  RETURN_IF_ERROR(SeekExisting(IndexRowKey(range_.end)));
  RETURN_IF_ERROR(EraseCurrent());
  --meta_.ranges;
  next.begin = range_.begin;
  next.entries.Prepend(range_.entries);
  range_ = std::move(next);
  return {};
}

Status EntryWriter::SeekExisting(ByteView key) {
  ASSIGN_OR_RETURN(const bool found, cursor_.SeekExact(key));
  if (!found) return IndexMismatch(cursor_);
  return {};
}

// A delete makes LMDB step onto a neighbouring page, or take entries from it, without any check. If
// that page is zeroed, LMDB reads and writes out of bounds. Cursor moves do check, so the cursor
// visits both neighbours first. Deletes come in key order, so this happens about once per page.
Status EntryWriter::EraseCurrent() {
  if (cursor_.key() < checked_first_ || cursor_.key() > checked_last_) {
    checked_first_ = checked_last_ = cursor_.key();
    RETURN_IF_ERROR(LeavePage(&LmdbCursor::Previous, nullptr));
    RETURN_IF_ERROR(cursor_.SeekExact(checked_first_));
    RETURN_IF_ERROR(LeavePage(&LmdbCursor::Next, &checked_last_));
    ASSIGN_OR_RETURN(const bool found, cursor_.SeekExact(checked_first_));
    if (!found) return Fail(cursor_.ReportDamage("data.mdb has keys out of order"));
  }
  return cursor_.Erase();
}

// LMDB does not tell where a page ends, but keys point into their pages. A page that this
// transaction has changed is on the heap and need not be aligned. The map is aligned only to the
// system's pages, which may be smaller or larger than the file's.
Status EntryWriter::LeavePage(Result<bool> (LmdbCursor::*step)(), Bytes* last) {
  static const auto kSystemPageBytes = static_cast<uintptr_t>(::sysconf(_SC_PAGESIZE));
  const uintptr_t page_bytes = cursor_.page_bytes();
  const uintptr_t aligned_bytes = std::min(page_bytes, kSystemPageBytes);
  const auto address = [this] { return reinterpret_cast<uintptr_t>(cursor_.key().data()); };
  const uintptr_t start = address();
  for (;;) {
    ASSIGN_OR_RETURN(const bool moved, (cursor_.*step)());
    if (!moved || std::max(address(), start) - std::min(address(), start) >= page_bytes) return {};
    if (address() / aligned_bytes != start / aligned_bytes) last = nullptr;
    if (last != nullptr) *last = cursor_.key();
  }
}

}  // namespace metaring::store
