// SPDX-License-Identifier: Apache-2.0
#include "kvnode/state/machine.h"

#include <algorithm>
#include <limits>

#include "kvnode/state/locks.h"
#include "kvnode/state/outcomes.h"
#include "kvnode/state/read.h"

namespace metaring::state {
namespace {

Result<int64_t> StoredI64(const store::View& view, ByteView store_key, int64_t missing) {
  ASSIGN_OR_RETURN(const auto raw, view.Get(store_key));
  if (!raw) return missing;
  ASSIGN_OR_RETURN(const StoredRecord stored, DecodeStored(store_key, *raw));
  const auto value = DecodeI64(stored.payload);
  if (!value || stored.chunked || stored.codec != Codec::kNone) {
    return Fail(ErrorCode::kInvalidArgument,
                "add and max need an existing value to be an 8-byte integer");
  }
  return *value;
}

// What kAdd and kMax make of a stored number.
int64_t Combine(const Op& op, int64_t stored) {
  if (op.kind == Op::Kind::kMax) return std::max(stored, op.delta);
  return static_cast<int64_t>(static_cast<uint64_t>(stored) + static_cast<uint64_t>(op.delta));
}

int64_t MissingValue(Op::Kind kind) {
  return kind == Op::Kind::kMax ? std::numeric_limits<int64_t>::min() : 0;
}

void DropUpload(store::Txn& txn, Scope scope, uint64_t upload) {
  for (uint32_t i = 0; i <= kValueBytesMax / kChunkBytes; ++i) {
    txn.Delete(ChunkKey(scope, upload, i));
  }
  txn.Delete(UploadKey(scope, upload));
}

// Drops the oldest staged upload that was never published in time; one a call bounds the work.
Status DropOneOldUpload(store::Txn& txn, Scope scope, int64_t log_time_nanos) {
  const Bytes range = StoreKey(scope, KeyKind::kUpload, "");
  Bytes upload_key;
  {
    auto cursor = txn.NewCursor();
    for (cursor->SeekPrefix(range); cursor->Valid(); cursor->Next()) {
      const auto begun = DecodeI64(cursor->value());
      if (begun && log_time_nanos - *begun <= kUploadAgeMaxNanos) continue;
      upload_key = Bytes(cursor->key());
      break;
    }
    RETURN_IF_ERROR(cursor->status());
  }
  if (upload_key.empty()) return {};
  DropUpload(txn, scope, LoadBigU64(upload_key.data() + kScopePrefixBytes));
  return {};
}

}  // namespace

Machine::Known& Machine::KnownOf(Scope scope) {
  for (Known& known : known_) {
    if (known.scope.slot == scope.slot && known.scope.keyspace == scope.keyspace) return known;
  }
  return known_.emplace_back(Known{scope, std::nullopt, std::nullopt, std::nullopt});
}

Result<bool> Machine::MayHaveChunks(const store::View& view, Scope scope) {
  Known& known = KnownOf(scope);
  if (known.chunks) return *known.chunks;
  const Bytes range = StoreKey(scope, KeyKind::kChunk, "");
  auto cursor = view.NewCursor();
  cursor->SeekPrefix(range);
  RETURN_IF_ERROR(cursor->status());
  known.chunks = cursor->Valid();
  return *known.chunks;
}

Result<std::vector<LockHolder>> Machine::InTheWay(const store::View& view, Scope scope,
                                                  const Transaction& transaction,
                                                  std::optional<TxnId> own) {
  Known& known = KnownOf(scope);
  // HasLocks steps over all that were dropped lately: not for each transaction of several slots.
  if (!known.locks && !own) {
    ASSIGN_OR_RETURN(known.locks, HasLocks(view, scope));
  }
  if (known.locks == false) return std::vector<LockHolder>();
  return HoldersInTheWay(view, scope, transaction, own);
}

Result<bool> Machine::ReadElse(const store::View& view, Scope scope, const Transaction& transaction,
                               Applied& reply) {
  if (transaction.else_reads.empty()) return true;
  if (KnownOf(scope).locks != false) {
    for (const Bytes& key : transaction.else_reads) {
      ASSIGN_OR_RETURN(std::vector<LockHolder> held, WritersOf(view, scope, key));
      if (held.empty()) continue;
      reply = Applied();
      reply.held_by = std::move(held);
      return false;
    }
  }
  ASSIGN_OR_RETURN(reply.reads, ReadAll(view, scope, transaction.else_reads));
  return true;
}

// An add or max that cannot be applied must be found before anything is written; what it will meet
// is the last earlier op of the transaction on its key, else what is stored.
Status Machine::CheckNumbers(const store::View& view, Scope scope, const std::vector<Op>& ops) {
  for (size_t i = 0; i < ops.size(); ++i) {
    const Op& op = ops[i];
    if (op.kind != Op::Kind::kAdd && op.kind != Op::Kind::kMax) continue;
    const auto rest = std::make_reverse_iterator(ops.begin() + static_cast<ptrdiff_t>(i));
    const auto last = std::find_if(rest, ops.rend(), [&](const Op& o) { return o.key == op.key; });
    if (last != ops.rend()) {
      if (last->kind == Op::Kind::kPut &&
          (last->value.size() != 8 || last->codec != Codec::kNone)) {
        return Fail(ErrorCode::kInvalidArgument,
                    "add and max need an existing value to be an 8-byte integer");
      }
      continue;
    }
    RETURN_IF_ERROR(StoredI64(view, StoreKey(scope, KeyKind::kData, op.key), 0));
  }
  return {};
}

void Machine::DropChunksOf(store::Txn& txn, Scope scope, ByteView data_key, ByteView raw) {
  // Of a damaged record the chunks cannot be known: it goes without a look at them.
  const auto stored = DecodeStored(data_key, raw);
  if (!stored || !stored->chunked) return;
  const auto head = DecodeHead(data_key, *stored);
  if (!head) return;
  for (uint32_t i = 0; i < head->chunks; ++i) txn.Delete(ChunkKey(scope, head->upload, i));
}

Status Machine::ApplyOps(store::Txn& txn, Scope scope, uint64_t version,
                         const std::vector<Op>& ops) {
  RETURN_IF_ERROR(CheckNumbers(txn, scope, ops));
  for (const Op& op : ops) {
    const Bytes key = StoreKey(scope, KeyKind::kData, op.key);
    RETURN_IF_ERROR(LetGoOf(txn, scope, op.key, key));
    if (op.kind == Op::Kind::kAdd || op.kind == Op::Kind::kMax) {
      ASSIGN_OR_RETURN(const int64_t stored, StoredI64(txn, key, MissingValue(op.kind)));
      const Bytes number = EncodeI64(Combine(op, stored));
      txn.Put(key, EncodeStored(key, version, Codec::kNone, number));
      continue;
    }
    if (op.kind == Op::Kind::kDelete) {
      txn.Delete(key);
    } else {
      txn.Put(key, EncodeStored(key, version, op.codec, op.value));
    }
  }
  return {};
}

Result<Applied> Machine::Apply(store::Txn& txn, Scope scope, int64_t log_time_nanos,
                               uint64_t version, const Transaction& transaction) {
  Repetition repetition;
  if (transaction.request_id) {
    ASSIGN_OR_RETURN(repetition, LoadRepetition(txn, scope, *transaction.request_id));
  }
  Applied reply;
  if (repetition.first) {
    reply = *std::move(repetition.first);
  } else {
    ASSIGN_OR_RETURN(reply.held_by, InTheWay(txn, scope, transaction));
    if (!reply.held_by.empty()) return reply;
    ASSIGN_OR_RETURN(const auto failed, FirstFailed(txn, scope, transaction.compares));
    reply = TransactReply{!failed, version, failed.value_or(0), {}};
    if (!failed) RETURN_IF_ERROR(ApplyOps(txn, scope, version, transaction.then_ops));
  }
  if (!reply.succeeded) {
    ASSIGN_OR_RETURN(const bool read, ReadElse(txn, scope, transaction, reply));
    if (!read) return reply;
  }
  if (transaction.request_id && !repetition.first) {
    Remember(txn, scope, log_time_nanos, version, *transaction.request_id, repetition, reply);
  }
  return reply;
}

Result<Applied> Machine::Apply(store::Txn& txn, Scope scope, int64_t log_time_nanos,
                               uint64_t version, const StageChunk& chunk) {
  KnownOf(scope).chunks = true;
  const Bytes upload_key = UploadKey(scope, chunk.upload);
  ASSIGN_OR_RETURN(const auto begun, txn.Get(upload_key));
  if (!begun) {
    RETURN_IF_ERROR(DropOneOldUpload(txn, scope, log_time_nanos));
    txn.Put(upload_key, EncodeI64(log_time_nanos));
  }
  const Bytes key = ChunkKey(scope, chunk.upload, chunk.index);
  txn.Put(key, EncodeStored(key, version, Codec::kNone, chunk.data));
  return TransactReply{true, version, 0, {}};
}

Result<Applied> Machine::Apply(store::Txn& txn, Scope scope, int64_t log_time_nanos,
                               uint64_t version, const Publish& publish) {
  Repetition repetition;
  if (publish.request_id) {
    ASSIGN_OR_RETURN(repetition, LoadRepetition(txn, scope, *publish.request_id));
    if (repetition.first) {
      DropUpload(txn, scope, publish.head.upload);
      return *std::move(repetition.first);
    }
  }
  Transaction as_put;
  as_put.then_ops.emplace_back().key = publish.key;
  Applied blocked;
  ASSIGN_OR_RETURN(blocked.held_by, InTheWay(txn, scope, as_put));
  if (!blocked.held_by.empty()) return blocked;
  const Bytes upload_key = UploadKey(scope, publish.head.upload);
  ASSIGN_OR_RETURN(const auto begun, txn.Get(upload_key));
  if (!begun)
    return Fail(ErrorCode::kUnknownOutcome,
                "the upload of the large value was already completed or has expired");
  for (uint32_t i = 0; i < publish.head.chunks; ++i) {
    ASSIGN_OR_RETURN(const auto chunk, txn.Get(ChunkKey(scope, publish.head.upload, i)));
    if (!chunk) return Fail(ErrorCode::kInvalidArgument, "chunks of the large value are missing");
  }
  const Bytes key = StoreKey(scope, KeyKind::kData, publish.key);
  RETURN_IF_ERROR(LetGoOf(txn, scope, publish.key, key));
  txn.Put(key, EncodeStoredHead(key, version, publish.codec, publish.head));
  txn.Delete(upload_key);
  TransactReply reply{true, version, 0, {}};
  if (publish.request_id) {
    Remember(txn, scope, log_time_nanos, version, *publish.request_id, repetition, reply);
  }
  return reply;
}

Result<Applied> Machine::Apply(store::Txn& txn, uint64_t version, const Command& command) {
  return std::visit(
      [&](const auto& body) {
        return Apply(txn, command.scope, command.log_time_nanos, version, body);
      },
      command.body);
}

}  // namespace metaring::state
