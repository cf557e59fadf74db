// SPDX-License-Identifier: Apache-2.0
//
// ChangeRecorder: the part of the state machine that writes change lists (change_list.h). It
// gathers what one command does and appends that as one commit.
//
// Damage must not fail a write here, because overwriting a damaged record is how a lone replica is
// repaired. The recorder goes on without the record and reports it. A replica that has peers is
// then rebuilt from them, since its list may differ from theirs.
#ifndef METARING_KVNODE_STATE_CHANGE_RECORDER_H_
#define METARING_KVNODE_STATE_CHANGE_RECORDER_H_

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "kvnode/state/change_list.h"

namespace metaring::state {

// One caller. Between commands it holds only what it may forget. Errors are the store's.
class ChangeRecorder {
 public:
  // Called before each command. Without it nothing is recorded.
  Status Begin(store::Txn& txn, Scope scope, uint64_t index);
  // Called before the record at `data_key` changes.
  Status Note(const store::View& view, ByteView data_key, const Change& change);
  // The command commits a part of a cross-slot transaction.
  void NotePart(uint64_t version, TxnId id, SlotId home, const std::vector<SlotId>& others);
  // Called after each command, whatever its outcome.
  Status End(store::Txn& txn);

  // Applies the command between Begin and End. False: it must be repeated.
  Result<bool> Edit(store::Txn& txn, const EditChangeList& edit);

  // Calls `grown(Scope, uint64_t last)` for each list that got commits since the last call.
  void TakeGrown(const std::function<void(Scope, uint64_t)>& grown);
  std::optional<Error> TakeDamage() { return std::exchange(damage_, std::nullopt); }

 private:
  struct KnownList {
    Scope scope = {};
    ChangeList list = {};
    bool grown = false;
  };
  struct OwnedValue {
    Codec codec = Codec::kNone;
    Bytes bytes = {};
  };
  struct Pending {
    size_t order = 0;
    ChangeKind kind = ChangeKind::kPut;
    uint64_t version = 0;
    std::optional<OwnedValue> value = std::nullopt;
    uint64_t previous_version = 0;
    std::optional<OwnedValue> previous_value = std::nullopt;
  };

  Result<ChangeList> Load(store::Txn& txn, Scope scope, uint64_t index);
  Status NotePrevious(const store::View& view, ByteView data_key, Pending& pending);
  ListedCommit Gathered() const;
  // Drops the oldest commits while `wanted` holds, up to kCommitsDroppedMax. False: it still holds.
  Result<bool> DropWhile(store::Txn& txn, const std::function<bool(const ChangeList&)>& wanted);

  std::vector<KnownList> lists_;
  std::optional<Error> damage_;
  // Of the current command.
  size_t current_ = 0;  // in lists_
  bool recording_ = false;
  uint64_t version_ = 0;
  std::optional<TxnPart> part_;
  std::map<Bytes, Pending> pending_;
  size_t previous_bytes_ = 0;
  uint64_t unlisted_hash_ = 0;  // of the values that are too large to list; it enters the hash
};

}  // namespace metaring::state

#endif  // METARING_KVNODE_STATE_CHANGE_RECORDER_H_
