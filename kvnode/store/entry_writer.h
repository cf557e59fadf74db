// SPDX-License-Identifier: Apache-2.0
//
// EntryWriter: changes entries of data.mdb and, in the same transaction, the key index.
//
// A listed range is never derived from its entries again. A write adds or removes only its own
// fingerprint, so the index keeps the evidence of any damage that the write does not meet.
#ifndef METARING_KVNODE_STORE_ENTRY_WRITER_H_
#define METARING_KVNODE_STORE_ENTRY_WRITER_H_

#include <cstdint>
#include <optional>

#include "kvnode/base/result.h"
#include "kvnode/store/format.h"
#include "kvnode/store/key_index.h"

namespace metaring::store {

// One caller. Keys are LMDB keys, and must not point into LMDB's pages. Every call may move the
// cursor. After an error the transaction must be abandoned.
class EntryWriter {
 public:
  EntryWriter(const WriteTxn& txn, LmdbCursor& cursor, Meta& meta)
      : txn_(txn), cursor_(cursor), meta_(meta) {}

  // The value is valid until the next call.
  Result<std::optional<ByteView>> Get(ByteView key);
  Result<bool> HasPrefix(ByteView prefix);
  Status Put(ByteView key, ByteView value);
  // The entry must exist.
  Status Erase(ByteView key);
  // Writes pending changes of the index. Call it before the meta row is written.
  Status SaveIndex();

  // Starts the index, or adds a bounded number of entries to it. True if it is complete. Not for a
  // writer that also changes entries.
  Result<bool> ExtendIndex();

 private:
  // Makes range_ cover the key. False if the index does not list such a key.
  Result<bool> LoadRange(ByteView key);
  Status PutRange(const IndexRange& range);
  Status SplitRange();
  Status MergeWithNextRange();
  Status SeekExisting(ByteView key);
  Status EraseCurrent();
  // Moves the cursor to another page, or to the end. `last`, if given, receives the last key that
  // is certainly on the first page.
  Status LeavePage(Result<bool> (LmdbCursor::*step)(), Bytes* last);

  const WriteTxn& txn_;
  LmdbCursor& cursor_;
  Meta& meta_;
  IndexRange range_;
  bool is_range_changed_ = false;
  Bytes branch_;  // the value that Get has returned, if it is a branch
  // The pages next to those of this range of LMDB keys, both ends included, are readable.
  Bytes checked_first_;
  Bytes checked_last_;
};

}  // namespace metaring::store

#endif  // METARING_KVNODE_STORE_ENTRY_WRITER_H_
