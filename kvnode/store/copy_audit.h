// SPDX-License-Identifier: Apache-2.0
//
// CopyAudit: compares the entries that a copy of data.mdb reads with the key index, and tells where
// some are missing. The copy gets a new index, so this is the last chance to notice.
//
// Where rows of the index are damaged themselves, the sum of all fingerprints in the meta row
// decides. Damage to the index alone therefore loses nothing.
#ifndef METARING_KVNODE_STORE_COPY_AUDIT_H_
#define METARING_KVNODE_STORE_COPY_AUDIT_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "kvnode/base/result.h"
#include "kvnode/store/file_copy.h"
#include "kvnode/store/key_index.h"

namespace metaring::store {

// One caller. Keys are LMDB keys.
class CopyAudit {
 public:
  // Nobody writes to `env` meanwhile.
  static Result<CopyAudit> Open(LmdbEnv& env);

  bool is_indexed() const { return is_indexed_; }
  // Whether the index has this entry: anywhere, or as the one that Admit should get next.
  Result<bool> Lists(ByteView key, ByteView value) const;
  Result<bool> Expects(ByteView key, ByteView value) const;

  // Takes the entries in ascending order. False if the entry must not be copied.
  Result<bool> Admit(ByteView key, ByteView value);
  // Something before the next entry was unreadable or out of order.
  void NoteSkipped();
  // kCorrupt if it cannot be told which keys are lost.
  Result<std::vector<LostRange>> Finish();

 private:
  // The keys between two admitted entries.
  struct Gap {
    Bytes after;
    Bytes before;
  };

  explicit CopyAudit(LmdbEnv& env) : env_(env) {}
  // Nothing if its row is damaged.
  Result<std::optional<IndexRange>> RangeOf(ByteView key) const;
  Status EnterRangeOf(ByteView key);
  void CloseGap(ByteView key);
  Status CheckCount() const;
  Result<std::vector<LostRange>> LostKeys() const;

  LmdbEnv& env_;
  bool is_indexed_ = false;
  std::optional<uint64_t> expected_sum_;  // nothing: the meta row is damaged
  uint64_t sum_ = 0;      // of the ranges entered, and of the entries that have none
  uint64_t entries_ = 0;  // of any kind, given to Admit
  // Spans all long keys, because the entries of a branch do not say which key they belong to.
  std::optional<LostRange> long_keys_;
  bool has_skipped_ = false;
  bool is_past_entries_ = false;  // Admit has reached the rows of the index

  IndexRange range_{{}, Bytes(kIndexedBegin)};  // the last one entered
  size_t position_ = 0;                         // in range_, of the next entry
  Bytes last_;                                  // the last key admitted
  // What has happened since last_.
  bool is_skipped_ = false;
  bool is_lost_ = false;
  bool is_unproven_ = false;

  std::vector<Gap> lost_;
  std::vector<Gap> unproven_;  // lost unless the sums are equal
};

}  // namespace metaring::store

#endif  // METARING_KVNODE_STORE_COPY_AUDIT_H_
