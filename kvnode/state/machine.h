// SPDX-License-Identifier: Apache-2.0
//
// The key-value state machine: what a logged command does to a Txn. Total (every command that
// passed validation has an outcome, an error among them) and deterministic (the same commands in
// the same order on the same state give the same bytes), so that all replicas agree.
//
// A value over kStagedValueBytesMin does not fit into one logged command. Its writer stages chunks
// under a fresh upload id, each its own command, then publishes the head, which makes it appear at
// once. What was staged and never published is dropped 15 minutes of log time later.
#ifndef METARING_KVNODE_STATE_MACHINE_H_
#define METARING_KVNODE_STATE_MACHINE_H_

#include <optional>
#include <variant>
#include <vector>

#include "kvnode/state/change_recorder.h"
#include "kvnode/state/checkpoint.h"
#include "kvnode/state/history_rows.h"
#include "kvnode/state/layout.h"
#include "kvnode/state/lease_session.h"
#include "kvnode/state/staging.h"
#include "kvnode/state/txn.h"
#include "kvnode/store/store.h"

namespace metaring::state {

inline constexpr size_t kStagedValueBytesMin = 512 << 10;  // larger values are staged
inline constexpr size_t kChunkBytes = 512 << 10;
inline constexpr int64_t kUploadAgeMaxNanos = int64_t{15} * 60 * 1'000'000'000;

struct StageChunk {
  uint64_t upload = 0;  // random, chosen by the writer
  uint32_t index = 0;
  Bytes data;  // at most kChunkBytes
};

// Compares nothing: it is the second half of a put.
struct Publish {
  Bytes key;
  Codec codec = Codec::kNone;
  ChunkedHead head;
  std::optional<RequestId> request_id;
  int64_t ttl_ms = 0;
  WriteTerms terms = {};
};

// The next three need cluster version 2.

// Deletes those of the keys whose deadline is not after terms.now_ms. It skips keys that a prepared
// transaction has locked, and names it in Applied::held_by.
struct Expire {
  WriteTerms terms = {};
  std::vector<Bytes> keys = {};
};

// Adopts the policy, and drops a bounded number of the versions that it does not retain.
struct Trim {
  WriteTerms terms = {};
};

// Stores versions of a backup under their own numbers. Order and repetition do not matter.
struct Restore {
  WriteTerms terms = {};
  std::vector<KeyVersion> versions = {};
  std::optional<ChunkedHead> staged = std::nullopt;  // the value, if there is one large version
};

// A scope that has timers, or history to trim, from this wall-clock time on.
struct DueScope {
  Scope scope = {};
  int64_t due_ms = 0;
};

struct Command {
  Scope scope;
  int64_t log_time_nanos = 0;  // in the log: the step of log_time.h; when it is applied: the sum
  std::variant<Transaction, StageChunk, Publish, Prepare, Decide, Settle, Resolve, Forget,
               BeginCheckpoint, EndCheckpoint, LeaseSession, Expire, Trim, Restore, EditChangeList,
               StageValues, EditSnapshots>
      body;
};

// A command as bytes in the log; the grammar is in command_codec.cc.
Bytes EncodeCommand(Scope scope, int64_t log_time_nanos, const Transaction& transaction);
Bytes EncodeCommand(Scope scope, int64_t log_time_nanos, const StageChunk& chunk);
Bytes EncodeCommand(Scope scope, int64_t log_time_nanos, const Publish& publish);
Bytes EncodeCommand(Scope scope, int64_t log_time_nanos, const Prepare& prepare);
Bytes EncodeCommand(Scope scope, int64_t log_time_nanos, const Decide& decide);
Bytes EncodeCommand(Scope scope, int64_t log_time_nanos, const Settle& settle);
Bytes EncodeCommand(Scope scope, int64_t log_time_nanos, const Resolve& resolve);
Bytes EncodeCommand(Scope scope, int64_t log_time_nanos, const Forget& forget);
Bytes EncodeCommand(Scope scope, int64_t log_time_nanos, const BeginCheckpoint& begin);
Bytes EncodeCommand(Scope scope, int64_t log_time_nanos, const EndCheckpoint& end);
Bytes EncodeCommand(Scope scope, int64_t log_time_nanos, const LeaseSession& session);
Bytes EncodeCommand(Scope scope, int64_t log_time_nanos, const Expire& expire);
Bytes EncodeCommand(Scope scope, int64_t log_time_nanos, const Trim& trim);
Bytes EncodeCommand(Scope scope, int64_t log_time_nanos, const Restore& restore);
Bytes EncodeCommand(Scope scope, int64_t log_time_nanos, const EditChangeList& edit);
Bytes EncodeCommand(Scope scope, int64_t log_time_nanos, const StageValues& stage);
Bytes EncodeCommand(Scope scope, int64_t log_time_nanos, const EditSnapshots& edit);
Result<Command> DecodeCommand(ByteView raw);  // kCorrupt

// One caller. Holds nothing but what it may forget at any time.
class Machine {
 public:
  // `index` is above that of every earlier command of the slot. Nothing is written on error, nor
  // when locks are in the way (Applied::held_by).
  // Errors: kUnknownOutcome for a request id that was pruned; kCorrupt when a record that the
  // command must read is damaged; kInvalidArgument for an add or max on what is not 8 bytes, or a
  // publish of chunks that are not all there; IsPastDeadline (read.h) for a compare, add or max of
  // a key that must expire first; kConflict for a staged value that is gone.
  Result<Applied> Apply(store::Txn& txn, Scope scope, int64_t log_time_nanos, uint64_t index,
                        const Transaction& transaction);
  Result<Applied> Apply(store::Txn& txn, Scope scope, int64_t log_time_nanos, uint64_t version,
                        const StageChunk& chunk);
  Result<Applied> Apply(store::Txn& txn, Scope scope, int64_t log_time_nanos, uint64_t index,
                        const Publish& publish);
  // Steps of transactions over several slots (txn.h).
  Result<Applied> Apply(store::Txn& txn, Scope scope, int64_t log_time_nanos, uint64_t version,
                        const Prepare& prepare);
  Result<Applied> Apply(store::Txn& txn, Scope scope, int64_t log_time_nanos, uint64_t index,
                        const Decide& decide);
  Result<Applied> Apply(store::Txn& txn, Scope scope, int64_t log_time_nanos, uint64_t index,
                        const Settle& settle);
  Result<Applied> Apply(store::Txn& txn, Scope scope, int64_t log_time_nanos, uint64_t version,
                        const Resolve& resolve);
  Result<Applied> Apply(store::Txn& txn, Scope scope, int64_t log_time_nanos, uint64_t version,
                        const Forget& forget);
  // What a scope was like, for who reads it slowly (checkpoint.h).
  Result<Applied> Apply(store::Txn& txn, Scope scope, int64_t log_time_nanos, uint64_t index,
                        const BeginCheckpoint& begin);
  Result<Applied> Apply(store::Txn& txn, Scope scope, int64_t log_time_nanos, uint64_t version,
                        const EndCheckpoint& end);
  Result<Applied> Apply(store::Txn& txn, Scope scope, int64_t log_time_nanos, uint64_t version,
                        const EditSnapshots& edit);
  static Result<Applied> Apply(store::Txn& txn, Scope scope, int64_t log_time_nanos,
                               uint64_t version, const LeaseSession& session);
  Result<Applied> Apply(store::Txn& txn, Scope scope, int64_t log_time_nanos, uint64_t index,
                        const Expire& expire);
  Result<Applied> Apply(store::Txn& txn, Scope scope, int64_t log_time_nanos, uint64_t index,
                        const Trim& trim);
  Result<Applied> Apply(store::Txn& txn, Scope scope, int64_t log_time_nanos, uint64_t index,
                        const Restore& restore);
  Result<Applied> Apply(store::Txn& txn, Scope scope, int64_t log_time_nanos, uint64_t index,
                        const StageValues& stage);
  // Only this form writes change lists.
  Result<Applied> Apply(store::Txn& txn, uint64_t version, const Command& command);
  ChangeRecorder& changes() { return changes_; }
  // Damage that a command has passed over without failing. This replica may now differ from others.
  std::optional<Error> TakeDamage();

  // The earliest timer that commands have set in each scope since the last call.
  std::vector<DueScope> TakeDue();

 private:
  // What is known of a scope, so that most writes need not look for what is not there.
  struct Known {
    Scope scope;
    std::optional<bool> chunks;  // some value may be chunked
    std::optional<bool> locks;   // some may be there
    // The newest checkpoint as it is stored; its mark is 0 if there is none. None is still.
    std::optional<Checkpoint> newest;
    std::optional<Retention> retention = std::nullopt;
  };
  Known& KnownOf(Scope scope);
  Result<bool> MayHaveChunks(const store::View& view, Scope scope);
  // As HoldersInTheWay.
  Result<std::vector<LockHolder>> InTheWay(const store::View& view, Scope scope,
                                           const Transaction& transaction,
                                           std::optional<TxnId> own = std::nullopt);
  // The else_reads of what has failed. False: `reply` says who is in the way.
  Result<bool> ReadElse(const store::View& view, Scope scope, const Transaction& transaction,
                        Applied& reply);
  // With `now_ms`, a number that is past its deadline is an error too.
  static Status CheckNumbers(const store::View& view, Scope scope, const std::vector<Op>& ops,
                             int64_t now_ms);
  // That ApplyOps will not fail half way.
  Status CheckOps(const store::View& view, Scope scope, const std::vector<Op>& ops, int64_t now_ms);
  Status ApplyOps(store::Txn& txn, Scope scope, uint64_t index, const Transaction& transaction,
                  int64_t now_ms);
  void DropChunksOf(store::Txn& txn, Scope scope, ByteView data_key, ByteView raw);

  // In checkpoint_write.cc.
  // Before a write: no checkpoint is still any more. Known::newest, until another scope is used.
  Result<Checkpoint*> NewestForWrites(store::Txn& txn, Scope scope);
  // Before the record of a key is replaced or deleted. It is kept for a checkpoint that sees it.
  // Otherwise its chunks are deleted, unless it stays in the history.
  Status LetGoOf(store::Txn& txn, Scope scope, ByteView data_key, bool stays_in_history);
  // `source` is the store key that has `raw` now.
  Status Keep(store::Txn& txn, Scope scope, Checkpoint& under, ByteView data_key, ByteView raw,
              ByteView source);
  // Updates the kept index. False: it said so already.
  Result<bool> ListKept(store::Txn& txn, Scope scope, ByteView key, uint64_t mark, bool is_kept);
  // True: nothing of it is left.
  Result<bool> EndSome(store::Txn& txn, Scope scope, Checkpoint ended);

  // In write.cc. A pointer is valid until another scope is used.
  Result<Retention*> RetentionOf(const store::View& view, Scope scope);
  Result<uint64_t> VersionOf(const store::View& view, Scope scope, uint64_t index);
  Status Adopt(store::Txn& txn, Scope scope, const HistoryPolicy& policy);
  // The one way in which a key changes: its record, history, timer and change list.
  Status Write(store::Txn& txn, Scope scope, const Change& change, int64_t time_ms);
  Status MoveDeadline(store::Txn& txn, Scope scope, const Change& change);
  void SetTimer(store::Txn& txn, Scope scope, const Timer& timer);
  void NoteDue(Scope scope, int64_t due_ms);

  // In history_write.cc.
  // Of the 'h' row, or else of the data record.
  Result<VersionList> VersionsOf(const store::View& view, Scope scope, ByteView key);
  // Before the data record changes. Returns whether it has moved to the history.
  Result<bool> AddVersion(store::Txn& txn, Scope scope, const Change& change, int64_t time_ms);
  // Drops what the policy does not retain, sets the trim timer and writes the list.
  Status StoreVersions(store::Txn& txn, Scope scope, ByteView key, VersionList list,
                       int64_t now_ms);
  Status DropOldVersion(store::Txn& txn, Scope scope, ByteView key, uint64_t version);
  Status Sweep(store::Txn& txn, Scope scope, int64_t now_ms);
  // False: the key has this version already, or no use for it.
  Result<bool> RestoreVersion(store::Txn& txn, Scope scope, const Change& change, int64_t time_ms);

  // In change_recorder.cc.
  Result<Applied> Apply(store::Txn& txn, Scope scope, int64_t log_time_nanos, uint64_t index,
                        const EditChangeList& edit);

  ChangeRecorder changes_;
  std::optional<Error> damage_;
  std::vector<Known> known_;
  std::vector<DueScope> due_;
};

}  // namespace metaring::state

#endif  // METARING_KVNODE_STATE_MACHINE_H_
