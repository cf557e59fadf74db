// SPDX-License-Identifier: Apache-2.0
#include "kvnode/state/machine.h"

#include <fmt/format.h>

#include <algorithm>
#include <limits>
#include <utility>

#include "kvnode/state/locks.h"
#include "kvnode/state/outcomes.h"
#include "kvnode/state/read.h"

namespace metaring::state {
namespace {

// Of the values that one command copies into the history. Every replica holds them in memory until
// the command is stored.
constexpr size_t kReplacedBytesMax = 128 << 20;

Status CheckReplacedBytes(const store::View& view, Scope scope, const std::vector<Op>& ops) {
  size_t bytes = 0;
  for (const Op& op : ops) {
    const store::ReadScope reading(view);
    ASSIGN_OR_RETURN(const auto raw, view.Get(StoreKey(scope, KeyKind::kData, op.key)));
    if (raw) bytes += raw->size();
  }
  if (bytes <= kReplacedBytesMax) return {};
  return Fail(ErrorCode::kTooBig,
              fmt::format("the transaction would move {} bytes of one slot into the history; the "
                          "limit is {}, so write or delete fewer keys at a time",
                          bytes, kReplacedBytesMax));
}

struct StoredNumber {
  int64_t value = 0;
  int64_t expires_at_ms = 0;
};

Result<StoredNumber> StoredI64(const store::View& view, ByteView store_key, int64_t missing,
                               int64_t now_ms) {
  ASSIGN_OR_RETURN(const auto raw, view.Get(store_key));
  if (!raw) return StoredNumber{missing, 0};
  RETURN_IF_ERROR(CheckDeadline(store_key, *raw, now_ms));
  ASSIGN_OR_RETURN(const StoredRecord stored, DecodeStored(store_key, *raw));
  const auto value = DecodeI64(stored.payload);
  if (!value || stored.chunked || stored.codec != Codec::kNone) {
    return Fail(ErrorCode::kInvalidArgument,
                "add and max need an existing value to be an 8-byte integer");
  }
  return StoredNumber{*value, stored.expires_at_ms};
}

// What kAdd and kMax make of a stored number.
int64_t Combine(const Op& op, int64_t stored) {
  if (op.kind == Op::Kind::kMax) return std::max(stored, op.delta);
  return static_cast<int64_t>(static_cast<uint64_t>(stored) + static_cast<uint64_t>(op.delta));
}

int64_t MissingValue(Op::Kind kind) {
  return kind == Op::Kind::kMax ? std::numeric_limits<int64_t>::min() : 0;
}

int64_t DeadlineAfter(const WriteTerms& terms, int64_t ttl_ms) {
  return ttl_ms == 0 ? 0 : terms.now_ms + ttl_ms;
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
  Known& known = known_.emplace_back();
  known.scope = scope;
  return known;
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
  // HasLocks steps over all recently dropped locks. For a small part of a cross-slot transaction,
  // looking up each key is cheaper.
  constexpr size_t kLookedUpOpsMax = 64;
  if (!known.locks && (!own || transaction.then_ops.size() > kLookedUpOpsMax)) {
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
Status Machine::CheckNumbers(const store::View& view, Scope scope, const std::vector<Op>& ops,
                             int64_t now_ms) {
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
    RETURN_IF_ERROR(StoredI64(view, StoreKey(scope, KeyKind::kData, op.key), 0, now_ms));
  }
  return {};
}

std::optional<Error> Machine::TakeDamage() {
  if (auto damage = changes_.TakeDamage()) damage_ = std::move(damage);
  return std::exchange(damage_, std::nullopt);
}

void Machine::DropChunksOf(store::Txn& txn, Scope scope, ByteView data_key, ByteView raw) {
  const auto stored = DecodeStored(data_key, raw);
  // The chunks of a damaged record are unknown. They stay here, while intact replicas drop them.
  if (!stored) damage_ = stored.error();
  if (!stored || !stored->chunked) return;
  const auto head = DecodeHead(data_key, *stored);
  if (!head) return;
  for (uint32_t i = 0; i < head->chunks; ++i) txn.Delete(ChunkKey(scope, head->upload, i));
}

Status Machine::CheckOps(const store::View& view, Scope scope, const std::vector<Op>& ops,
                         int64_t now_ms) {
  RETURN_IF_ERROR(CheckNumbers(view, scope, ops, now_ms));
  ASSIGN_OR_RETURN(const Retention* const retention, RetentionOf(view, scope));
  // Write looks these keys up, and must not meet a damaged page after the first change.
  ASSIGN_OR_RETURN(const bool has_chunks, MayHaveChunks(view, scope));
  const bool reads_all = has_chunks || retention->uses_ttl || retention->HasHistory();
  for (const Op& op : ops) {
    if (reads_all || op.kind == Op::Kind::kDelete || op.ttl_ms != 0)
      RETURN_IF_ERROR(view.Contains(StoreKey(scope, KeyKind::kData, op.key)));
  }
  if (!retention->policy.IsOn()) return {};
  for (const Op& op : ops) RETURN_IF_ERROR(ReadVersionList(view, scope, op.key));
  // A Settle has no time. Its transaction is decided, so it must not be refused.
  if (now_ms == 0 || retention->policy.keep_versions == 1) return {};
  return CheckReplacedBytes(view, scope, ops);
}

Status Machine::ApplyOps(store::Txn& txn, Scope scope, uint64_t index,
                         const Transaction& transaction, int64_t now_ms) {
  const std::vector<Op>& ops = transaction.then_ops;
  const WriteTerms& terms = transaction.terms;
  for (const Op& op : ops) {
    if (op.staged != 0) RETURN_IF_ERROR(ReadStaged(txn, scope, op.staged));
  }
  RETURN_IF_ERROR(Adopt(txn, scope, terms.history));
  // A single Write fails before it writes anything.
  RETURN_IF_ERROR(ops.size() == 1 ? CheckNumbers(txn, scope, ops, now_ms)
                                  : CheckOps(txn, scope, ops, now_ms));
  ASSIGN_OR_RETURN(const uint64_t version, VersionOf(txn, scope, index));
  for (const Op& op : ops) {
    const Bytes key = StoreKey(scope, KeyKind::kData, op.key);
    Bytes stored;
    if (op.staged != 0) {
      ASSIGN_OR_RETURN(const StagedValue value, ReadStaged(txn, scope, op.staged));
      stored = EncodeStoredHead(key, version, value.codec, value.head);
    } else if (op.kind == Op::Kind::kPut) {
      stored = EncodeStored(key, version, op.codec, op.value, DeadlineAfter(terms, op.ttl_ms));
    } else if (op.kind != Op::Kind::kDelete) {
      ASSIGN_OR_RETURN(const StoredNumber old, StoredI64(txn, key, MissingValue(op.kind), 0));
      stored = EncodeStored(key, version, Codec::kNone, EncodeI64(Combine(op, old.value)),
                            old.expires_at_ms);
    }
    const ChangeKind kind = op.kind == Op::Kind::kDelete ? ChangeKind::kDelete : ChangeKind::kPut;
    RETURN_IF_ERROR(Write(txn, scope, {kind, op.key, index, version, stored}, terms.now_ms));
    if (op.staged != 0) txn.Delete(StagedKey(scope, op.staged));
  }
  return {};
}

Result<Applied> Machine::Apply(store::Txn& txn, Scope scope, int64_t log_time_nanos, uint64_t index,
                               const Transaction& transaction) {
  ASSIGN_OR_RETURN(const uint64_t version, VersionOf(txn, scope, index));
  const int64_t now_ms = transaction.terms.now_ms;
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
    ASSIGN_OR_RETURN(const auto failed, FirstFailed(txn, scope, transaction.compares, now_ms));
    reply = TransactReply{!failed, version, failed.value_or(0), {}};
    if (!failed) RETURN_IF_ERROR(ApplyOps(txn, scope, index, transaction, now_ms));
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

Result<Applied> Machine::Apply(store::Txn& txn, Scope scope, int64_t log_time_nanos, uint64_t index,
                               const Publish& publish) {
  ASSIGN_OR_RETURN(const uint64_t version, VersionOf(txn, scope, index));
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
    ASSIGN_OR_RETURN(const bool chunk, txn.Contains(ChunkKey(scope, publish.head.upload, i)));
    if (!chunk) return Fail(ErrorCode::kInvalidArgument, "chunks of the large value are missing");
  }
  const Bytes key = StoreKey(scope, KeyKind::kData, publish.key);
  const Bytes stored = EncodeStoredHead(key, version, publish.codec, publish.head,
                                        DeadlineAfter(publish.terms, publish.ttl_ms));
  RETURN_IF_ERROR(Adopt(txn, scope, publish.terms.history));
  RETURN_IF_ERROR(Write(txn, scope, {ChangeKind::kPut, publish.key, index, version, stored},
                        publish.terms.now_ms));
  txn.Delete(upload_key);
  TransactReply reply{true, version, 0, {}};
  if (publish.request_id) {
    Remember(txn, scope, log_time_nanos, version, *publish.request_id, repetition, reply);
  }
  return reply;
}

Result<Applied> Machine::Apply(store::Txn& txn, uint64_t version, const Command& command) {
  RETURN_IF_ERROR(changes_.Begin(txn, command.scope, version));
  Result<Applied> applied = std::visit(
      [&](const auto& body) {
        return Apply(txn, command.scope, command.log_time_nanos, version, body);
      },
      command.body);
  RETURN_IF_ERROR(changes_.End(txn));
  return applied;
}

}  // namespace metaring::state
