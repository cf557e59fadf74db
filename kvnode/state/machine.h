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

#include "kvnode/state/checkpoint.h"
#include "kvnode/state/layout.h"
#include "kvnode/state/lease_session.h"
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
};

struct Command {
  Scope scope;
  int64_t log_time_nanos = 0;  // in the log: the step of log_time.h; when it is applied: the sum
  std::variant<Transaction, StageChunk, Publish, Prepare, Decide, Settle, Resolve, Forget,
               BeginCheckpoint, EndCheckpoint, LeaseSession>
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
Result<Command> DecodeCommand(ByteView raw);  // kCorrupt

// One caller. Holds nothing but what it may forget at any time.
class Machine {
 public:
  // `version` is above that of every earlier command of the slot. Nothing is written on error, nor
  // when locks are in the way (Applied::held_by).
  // Errors: kUnknownOutcome for a request id that was pruned; kCorrupt when a record that the
  // command must read is damaged; kInvalidArgument for an add or max on what is not 8 bytes, or a
  // publish of chunks that are not all there.
  Result<Applied> Apply(store::Txn& txn, Scope scope, int64_t log_time_nanos, uint64_t version,
                        const Transaction& transaction);
  Result<Applied> Apply(store::Txn& txn, Scope scope, int64_t log_time_nanos, uint64_t version,
                        const StageChunk& chunk);
  Result<Applied> Apply(store::Txn& txn, Scope scope, int64_t log_time_nanos, uint64_t version,
                        const Publish& publish);
  // Steps of transactions over several slots (txn.h).
  Result<Applied> Apply(store::Txn& txn, Scope scope, int64_t log_time_nanos, uint64_t version,
                        const Prepare& prepare);
  Result<Applied> Apply(store::Txn& txn, Scope scope, int64_t log_time_nanos, uint64_t version,
                        const Decide& decide);
  Result<Applied> Apply(store::Txn& txn, Scope scope, int64_t log_time_nanos, uint64_t version,
                        const Settle& settle);
  Result<Applied> Apply(store::Txn& txn, Scope scope, int64_t log_time_nanos, uint64_t version,
                        const Resolve& resolve);
  Result<Applied> Apply(store::Txn& txn, Scope scope, int64_t log_time_nanos, uint64_t version,
                        const Forget& forget);
  // What a scope was like, for who reads it slowly (checkpoint.h).
  Result<Applied> Apply(store::Txn& txn, Scope scope, int64_t log_time_nanos, uint64_t version,
                        const BeginCheckpoint& begin);
  Result<Applied> Apply(store::Txn& txn, Scope scope, int64_t log_time_nanos, uint64_t version,
                        const EndCheckpoint& end);
  static Result<Applied> Apply(store::Txn& txn, Scope scope, int64_t log_time_nanos,
                               uint64_t version, const LeaseSession& session);
  Result<Applied> Apply(store::Txn& txn, uint64_t version, const Command& command);

 private:
  // What is known of a scope, so that most writes need not look for what is not there.
  struct Known {
    Scope scope;
    std::optional<bool> chunks;  // some value may be chunked
    std::optional<bool> locks;   // some may be there
    // Of the newest checkpoint; 0: there is none. None of them is still.
    std::optional<uint64_t> newest_mark;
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
  static Status CheckNumbers(const store::View& view, Scope scope, const std::vector<Op>& ops);
  Status ApplyOps(store::Txn& txn, Scope scope, uint64_t version, const std::vector<Op>& ops);
  // Something is about to be written: no checkpoint is still any more. Known::newest_mark.
  Result<uint64_t> MarkForWrites(store::Txn& txn, Scope scope);
  // The record of a key is about to be replaced or deleted. It is kept for a checkpoint that sees
  // it, else its chunks go.
  Status LetGoOf(store::Txn& txn, Scope scope, ByteView user_key, ByteView data_key);
  static void DropChunksOf(store::Txn& txn, Scope scope, ByteView data_key, ByteView raw);

  std::vector<Known> known_;
};

}  // namespace metaring::state

#endif  // METARING_KVNODE_STATE_MACHINE_H_
