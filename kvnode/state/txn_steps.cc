// SPDX-License-Identifier: Apache-2.0
//
// The steps of transactions over several slots: what txn.h says of each.
#include <algorithm>
#include <utility>

#include "kvnode/base/plant.h"
#include "kvnode/state/locks.h"
#include "kvnode/state/machine.h"
#include "kvnode/state/outcomes.h"
#include "kvnode/state/read.h"

namespace metaring::state {
namespace {

constexpr int kMarksDroppedMax = 2;  // for each that is written, so that they do not add up

struct Mark {
  TxnState state = TxnState::kAborted;
  int64_t log_time_nanos = 0;
};

Bytes EncodeMark(const Mark& mark) {
  Bytes raw;
  AppendU8(raw, static_cast<uint8_t>(mark.state));
  AppendLittleU64(raw, static_cast<uint64_t>(mark.log_time_nanos));
  return raw;
}

Result<Mark> DecodeMark(ByteView raw) {
  Reader reader(raw);
  const uint8_t state = reader.U8();
  const auto log_time_nanos = static_cast<int64_t>(reader.LittleU64());
  if (reader.Done() && (state == 1 || state == 2)) {
    return Mark{static_cast<TxnState>(state), log_time_nanos};
  }
  return Fail(ErrorCode::kCorrupt, "a transaction's status record is corrupt");
}

struct PreparedPart {
  SlotId home;
  Transaction part;
};

Bytes EncodePrepared(const Prepare& prepare) {
  Bytes home;
  AppendBigU16(home, prepare.home.value());
  // In place, since the part may be large and its buffer has room for this and for the seal.
  Bytes raw = EncodeTransaction(prepare.part);
  raw.insert(0, home);
  return raw;
}

Result<PreparedPart> DecodePrepared(ByteView raw) {
  Reader reader(raw);
  PreparedPart prepared;
  prepared.home = SlotId(reader.BigU16());
  ASSIGN_OR_RETURN(prepared.part, DecodeTransaction(reader.rest()));
  if (reader.ok()) return prepared;
  return Fail(ErrorCode::kCorrupt, "a prepared transaction is corrupt");
}

Bytes EncodeOwed(const std::vector<SlotId>& others) {
  Bytes raw;
  for (const SlotId slot : others) AppendBigU16(raw, slot.value());
  return raw;
}

Result<std::vector<SlotId>> DecodeOwed(ByteView raw) {
  Reader reader(raw);
  std::vector<SlotId> others;
  while (reader.ok() && !reader.Done()) others.emplace_back(reader.BigU16());
  if (reader.ok()) return others;
  return Fail(ErrorCode::kCorrupt, "a transaction's list of unsettled participants is corrupt");
}

// Leaves what stands for the transaction from now on, and lets go of marks that are too old; the
// floor stands for those.
Status PutMark(store::Txn& txn, Scope scope, TxnId id, const Mark& mark) {
  ASSIGN_OR_RETURN(const TxnId floor, ReadFloor(txn, scope));
  const Bytes range = StoreKey(scope, KeyKind::kTxnMark, "");
  std::vector<Bytes> old;
  const auto cursor = txn.NewCursor();
  for (cursor->SeekPrefix(range); cursor->Valid(); cursor->Next()) {
    if (old.size() >= kMarksDroppedMax) break;
    const auto found = Unseal(cursor->key(), cursor->value(), DecodeMark);
    if (!found) continue;  // its age is not known
    if (mark.log_time_nanos - found->log_time_nanos <= kTxnMarkAgeMaxNanos) break;
    old.emplace_back(cursor->key());
  }
  RETURN_IF_ERROR(cursor->status());
  if (!old.empty()) {
    Reader last(ByteView(old.back()).substr(kScopePrefixBytes));
    Bytes raw;
    AppendTxnId(raw, std::max(floor, TakeTxnId(last)));
    PutSealed(txn, StoreKey(scope, KeyKind::kTxnFloor, ""), raw);
    for (const Bytes& key : old) txn.Delete(key);
  }
  PutSealed(txn, TxnKey(scope, KeyKind::kTxnMark, id), EncodeMark(mark));
  return {};
}

// What is over, or cannot be begun any more.
Result<Applied> Over(const store::View& view, Scope scope, TxnState state) {
  Applied reply;
  reply.state = state;
  ASSIGN_OR_RETURN(reply.floor, ReadFloor(view, scope));
  return reply;
}

}  // namespace

// --- looks ---------------------------------------------------------------------------------------

Result<TxnId> ReadFloor(const store::View& view, Scope scope) {
  const Bytes key = StoreKey(scope, KeyKind::kTxnFloor, "");
  ASSIGN_OR_RETURN(const auto raw, view.Get(key));
  if (!raw) return TxnId();
  ASSIGN_OR_RETURN(const ByteView value, Unseal(key, *raw));
  Reader reader(value);
  const TxnId floor = TakeTxnId(reader);
  if (reader.Done()) return floor;
  return Damaged(key, "is not a valid transaction low-water mark");
}

Result<TxnState> StateOf(const store::View& view, Scope scope, TxnId id) {
  ASSIGN_OR_RETURN(const auto owed, view.Get(TxnKey(scope, KeyKind::kOwed, id)));
  if (owed) return TxnState::kCommitted;
  const Bytes key = TxnKey(scope, KeyKind::kTxnMark, id);
  ASSIGN_OR_RETURN(const auto raw, view.Get(key));
  if (raw) {
    ASSIGN_OR_RETURN(const Mark mark, Unseal(key, *raw, DecodeMark));
    return mark.state;
  }
  ASSIGN_OR_RETURN(const TxnId floor, ReadFloor(view, scope));
  return id <= floor ? TxnState::kAborted : TxnState::kUndecided;
}

Result<std::vector<Leftover>> ReadLeftovers(const store::View& view, Scope scope, size_t limit) {
  std::vector<Leftover> all;
  const auto cursor = view.NewCursor();
  const auto look = [&](KeyKind kind, const auto& take) -> Status {
    const Bytes range = StoreKey(scope, kind, "");
    for (cursor->SeekPrefix(range); cursor->Valid(); cursor->Next()) {
      if (all.size() >= limit) break;
      Reader name(cursor->key().substr(kScopePrefixBytes));
      RETURN_IF_ERROR(take(TakeTxnId(name), cursor->value()));
    }
    return cursor->status();
  };
  RETURN_IF_ERROR(look(KeyKind::kPrepared, [&](TxnId id, ByteView raw) -> Status {
    ASSIGN_OR_RETURN(const PreparedPart prepared, Unseal(cursor->key(), raw, DecodePrepared));
    all.push_back({{id, prepared.home}, {}});
    return {};
  }));
  RETURN_IF_ERROR(look(KeyKind::kOwed, [&](TxnId id, ByteView raw) -> Status {
    ASSIGN_OR_RETURN(std::vector<SlotId> others, Unseal(cursor->key(), raw, DecodeOwed));
    all.push_back({{id, scope.slot}, std::move(others)});
    return {};
  }));
  return all;
}

// --- elsewhere -----------------------------------------------------------------------------------

Result<Applied> Machine::Apply(store::Txn& txn, Scope scope, int64_t /*log_time_nanos*/,
                               uint64_t /*version*/, const Prepare& prepare) {
  // The one place where a late one is found out.
  ASSIGN_OR_RETURN(const TxnState state, StateOf(txn, scope, prepare.id));
  const bool is_late = state != TxnState::kUndecided;
  if (is_late && !IsPlanted(Plant::kLatePrepareAccepted)) return Over(txn, scope, state);
  const Bytes key = TxnKey(scope, KeyKind::kPrepared, prepare.id);
  ASSIGN_OR_RETURN(const auto before, txn.Get(key));
  Applied reply;
  reply.succeeded = true;
  if (before) return reply;
  ASSIGN_OR_RETURN(reply.held_by, InTheWay(txn, scope, prepare.part, prepare.id));
  if (!reply.held_by.empty()) {
    reply.succeeded = false;
    return reply;
  }
  const int64_t now_ms = prepare.part.terms.now_ms;
  ASSIGN_OR_RETURN(const auto failed, FirstFailed(txn, scope, prepare.part.compares, now_ms));
  if (failed) return TransactReply{false, 0, *failed, {}};
  RETURN_IF_ERROR(CheckOps(txn, scope, prepare.part.then_ops, now_ms));
  RETURN_IF_ERROR(TakeLocks(txn, scope, {prepare.id, prepare.home}, prepare.part));
  PutSealed(txn, key, EncodePrepared(prepare));
  KnownOf(scope).locks = true;
  return reply;
}

Result<Applied> Machine::Apply(store::Txn& txn, Scope scope, int64_t log_time_nanos, uint64_t index,
                               const Settle& settle) {
  ASSIGN_OR_RETURN(const uint64_t version, VersionOf(txn, scope, index));
  ASSIGN_OR_RETURN(const TxnState state, StateOf(txn, scope, settle.id));
  const Bytes key = TxnKey(scope, KeyKind::kPrepared, settle.id);
  ASSIGN_OR_RETURN(const auto raw, txn.Get(key));
  Applied reply;
  reply.succeeded = true;
  reply.state = settle.commit ? TxnState::kCommitted : TxnState::kAborted;
  const Mark mark{reply.state, log_time_nanos};
  if (!raw) {
    // It was settled before; or its Prepare may yet come, and must not find the way open.
    if (state == TxnState::kUndecided) RETURN_IF_ERROR(PutMark(txn, scope, settle.id, mark));
    return reply;
  }
  ASSIGN_OR_RETURN(const PreparedPart prepared, Unseal(key, *raw, DecodePrepared));
  const Transaction& part = prepared.part;
  if (settle.commit) RETURN_IF_ERROR(CheckOps(txn, scope, part.then_ops, 0));
  RETURN_IF_ERROR(DropLocks(txn, scope, settle.id, part));
  // With this it is applied once, however often it is said.
  if (!IsPlanted(Plant::kSettledTwice)) txn.Delete(key);
  if (settle.commit) RETURN_IF_ERROR(ApplyOps(txn, scope, index, part, 0));
  if (settle.commit) changes_.NotePart(version, settle.id, prepared.home, {});
  RETURN_IF_ERROR(PutMark(txn, scope, settle.id, mark));
  KnownOf(scope).locks.reset();
  reply.version = version;
  return reply;
}

// --- home ----------------------------------------------------------------------------------------

Result<Applied> Machine::Apply(store::Txn& txn, Scope scope, int64_t log_time_nanos, uint64_t index,
                               const Decide& decide) {
  ASSIGN_OR_RETURN(const uint64_t version, VersionOf(txn, scope, index));
  const int64_t now_ms = decide.part.terms.now_ms;
  const auto& request_id = decide.part.request_id;
  Repetition repetition;
  if (request_id) {
    ASSIGN_OR_RETURN(repetition, LoadRepetition(txn, scope, *request_id));
  }
  ASSIGN_OR_RETURN(const TxnState state, StateOf(txn, scope, decide.id));
  const Mark aborted{TxnState::kAborted, log_time_nanos};
  if (repetition.first) {
    // An earlier attempt of the request has ended, and this one is for nothing.
    if (state == TxnState::kUndecided) RETURN_IF_ERROR(PutMark(txn, scope, decide.id, aborted));
    Applied reply = *std::move(repetition.first);
    reply.state = state == TxnState::kUndecided ? TxnState::kAborted : state;
    reply.ended = true;
    return reply;
  }
  if (state != TxnState::kUndecided) return Over(txn, scope, state);
  if (decide.verdict == Decide::Verdict::kGiveUp) {
    RETURN_IF_ERROR(PutMark(txn, scope, decide.id, aborted));
    return Over(txn, scope, TxnState::kAborted);
  }
  ASSIGN_OR_RETURN(std::vector<LockHolder> held, InTheWay(txn, scope, decide.part, decide.id));
  const bool failed_elsewhere = decide.verdict == Decide::Verdict::kFailed;
  std::optional<uint32_t> failed;
  if (failed_elsewhere) failed = decide.failed_compare;
  if (held.empty()) {
    ASSIGN_OR_RETURN(const auto here, FirstFailed(txn, scope, decide.part.compares, now_ms));
    if (here) failed = std::min(failed.value_or(UINT32_MAX), decide.places[*here]);
  } else if (!failed_elsewhere) {
    Applied reply;
    reply.held_by = std::move(held);
    return reply;
  }
  Applied reply(TransactReply{!failed, version, failed.value_or(0), {}});
  reply.ended = true;
  reply.state = failed ? TxnState::kAborted : TxnState::kCommitted;
  if (failed) {
    RETURN_IF_ERROR(PutMark(txn, scope, decide.id, aborted));
  } else {
    RETURN_IF_ERROR(ApplyOps(txn, scope, index, decide.part, now_ms));
    changes_.NotePart(version, decide.id, scope.slot, decide.others);
    PutSealed(txn, TxnKey(scope, KeyKind::kOwed, decide.id), EncodeOwed(decide.others));
  }
  if (request_id) Remember(txn, scope, log_time_nanos, version, *request_id, repetition, reply);
  return reply;
}

Result<Applied> Machine::Apply(store::Txn& txn, Scope scope, int64_t log_time_nanos,
                               uint64_t /*version*/, const Resolve& resolve) {
  ASSIGN_OR_RETURN(const TxnState state, StateOf(txn, scope, resolve.id));
  if (state != TxnState::kUndecided) return Over(txn, scope, state);
  RETURN_IF_ERROR(PutMark(txn, scope, resolve.id, {TxnState::kAborted, log_time_nanos}));
  return Over(txn, scope, TxnState::kAborted);
}

Result<Applied> Machine::Apply(store::Txn& txn, Scope scope, int64_t /*log_time_nanos*/,
                               uint64_t /*version*/, const Forget& forget) {
  for (const TxnId id : forget.ids) txn.Delete(TxnKey(scope, KeyKind::kOwed, id));
  Applied reply;
  reply.succeeded = true;
  return reply;
}

}  // namespace metaring::state
