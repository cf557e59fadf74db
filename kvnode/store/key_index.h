// SPDX-License-Identifier: Apache-2.0
//
// Reads that are checked against the key index (index_format.h). A record's checksum shows that a
// row is intact, but not that a row is missing. The index does, whether damage has changed the key,
// removed the row or misdirected the search.
//
// All keys here are LMDB keys. A contradiction is kCorrupt, and goes to the damage handler.
#ifndef METARING_KVNODE_STORE_KEY_INDEX_H_
#define METARING_KVNODE_STORE_KEY_INDEX_H_

#include <optional>
#include <utility>

#include "kvnode/base/result.h"
#include "kvnode/store/index_format.h"
#include "kvnode/store/lmdb_env.h"

namespace metaring::store {

// Reports that the entries and the index differ.
tl::unexpected<Error> IndexMismatch(const LmdbCursor& cursor);

// The range that covers `key`. Moves the cursor.
Result<IndexRange> FindRange(LmdbCursor& cursor, ByteView key);
// Next in an indexed file, where the rows of the index follow all others.
Status StepForward(LmdbCursor& cursor);

// Seeks to the first entry that is not before `key`, and returns the position that this entry
// should have in `range`, which is listed and covers the key. Only its predecessor is checked.
Result<size_t> SeekPosition(LmdbCursor& cursor, const IndexRange& range, ByteView key);
// Checks that the cursor is at `position` of the range, or behind the range if that is its size.
Status CheckPosition(const LmdbCursor& cursor, const IndexRange& range, size_t position);

// A value that was found has its own checksum, unless it is a branch.
inline bool NeedsCheck(ByteView key, bool is_found) {
  return !is_found || IsBranchKey(key);
}
// Checks what a lookup of `key`, which `range` covers, has found. May move the cursor.
Status CheckLookup(LmdbCursor& cursor, const IndexRange& range, ByteView key,
                   std::optional<ByteView> found);
Result<std::optional<ByteView>> CheckedGet(const LmdbTxn& txn, bool is_indexed, ByteView key);

// One caller. An LmdbCursor that fails instead of skipping an entry. Seek only to indexed keys.
class CheckedCursor {
 public:
  static Result<CheckedCursor> Open(const LmdbTxn& txn, bool is_indexed);

  Result<bool> SeekAtLeast(ByteView key);
  Result<bool> Next();
  ByteView key() const { return entries_.key(); }
  ByteView value() const { return entries_.value(); }

 private:
  explicit CheckedCursor(LmdbCursor entries) : entries_(std::move(entries)) {}
  Result<bool> CheckEntry();

  LmdbCursor entries_;
  std::optional<LmdbCursor> index_;  // nothing: the file has no index
  IndexRange range_;
  size_t position_ = 0;  // of entries_ in range_
};

}  // namespace metaring::store

#endif  // METARING_KVNODE_STORE_KEY_INDEX_H_
