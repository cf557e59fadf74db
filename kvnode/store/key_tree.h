// SPDX-License-Identifier: Apache-2.0
//
// Keys of any length in LMDB, whose own keys end at 511 bytes: the paths that format.h describes. A
// scan gives keys in their byte order and holds one key, however many it passes.
#ifndef METARING_KVNODE_STORE_KEY_TREE_H_
#define METARING_KVNODE_STORE_KEY_TREE_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <utility>
#include <vector>

#include "kvnode/base/bytes.h"
#include "kvnode/base/result.h"
#include "kvnode/store/entry_writer.h"
#include "kvnode/store/format.h"
#include "kvnode/store/key_index.h"

namespace metaring::store {

// The value stays valid as long as the transaction.
Result<std::optional<ByteView>> KeyTreeGet(const LmdbTxn& txn, bool is_indexed, ByteView key);

// One caller.
class KeyTreeCursor {
 public:
  explicit KeyTreeCursor(CheckedCursor cursor) : cursor_(std::move(cursor)) {}

  void Seek(ByteView key);
  void Next();
  bool Valid() const { return valid_; }
  // Valid until the cursor moves; the value as long as the transaction.
  ByteView key() const { return key_; }
  ByteView value() const { return cursor_.value(); }
  // Nothing when all is well.
  const std::optional<Error>& error() const { return error_; }

 private:
  // One branch of the path, or the root: its id, and how many bytes of the key come before it.
  struct Level {
    uint64_t branch;
    size_t key_begin;
  };
  void Enter(ByteView chunk);
  void Leave();
  void Position(ByteView lmdb_key);
  void Settle();
  bool Take(const Result<bool>& moved);
  void Stop(Error error);

  CheckedCursor cursor_;
  std::vector<Level> levels_;  // from the root to where the cursor is
  Bytes prefix_;               // of all LMDB keys of the last level
  Bytes path_;                 // the bytes of the key before the last level
  Bytes long_key_;             // what key_ points to, below the root
  Bytes wanted_;               // scratch: an LMDB key to look for
  ByteView key_;
  bool at_entry_ = false;  // the LMDB cursor stands on an entry
  bool valid_ = false;
  std::optional<Error> error_;
};

// One caller. Writes through one cursor, so that writes in key order stay on the page where they
// are.
class KeyTreeWriter {
 public:
  using OnOldValue = std::function<void(ByteView)>;

  // `on_old_value`, if not null, sees each value before it is replaced or deleted.
  KeyTreeWriter(EntryWriter& entries, Meta& meta, OnOldValue on_old_value = nullptr)
      : entries_(entries), meta_(meta), on_old_value_(std::move(on_old_value)) {}
  Status Put(ByteView key, ByteView value);
  // Of a missing key: nothing.
  Status Delete(ByteView key);

 private:
  Status RemoveEmptyBranches(ByteView key);

  EntryWriter& entries_;
  Meta& meta_;
  const OnOldValue on_old_value_;
  std::vector<uint64_t> branches_;  // scratch: from the root's child down
};

}  // namespace metaring::store

#endif  // METARING_KVNODE_STORE_KEY_TREE_H_
