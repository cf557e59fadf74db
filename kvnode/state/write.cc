// SPDX-License-Identifier: Apache-2.0
//
// How one key changes, and how keys expire.
#include <algorithm>
#include <utility>

#include "kvnode/state/machine.h"

namespace metaring::state {

Result<Retention*> Machine::RetentionOf(const store::View& view, Scope scope) {
  Known& known = KnownOf(scope);
  if (!known.retention) {
    ASSIGN_OR_RETURN(known.retention, ReadRetention(view, scope));
  }
  return &*known.retention;
}

Result<uint64_t> Machine::VersionOf(const store::View& view, Scope scope, uint64_t index) {
  ASSIGN_OR_RETURN(const Retention* const retention, RetentionOf(view, scope));
  return index + retention->offset;
}

Status Machine::Adopt(store::Txn& txn, Scope scope, const HistoryPolicy& policy) {
  if (policy.epoch == 0) return {};
  ASSIGN_OR_RETURN(Retention* const retention, RetentionOf(txn, scope));
  if (policy.epoch <= retention->policy.epoch) return {};
  if (retention->HasHistory()) {
    retention->sweep = Bytes();
    NoteDue(scope, 1);
  }
  retention->policy = policy;
  PutRetention(txn, scope, *retention);
  return {};
}

Status Machine::Write(store::Txn& txn, Scope scope, const Change& change, int64_t time_ms) {
  const store::ReadScope reading(txn);
  const Bytes data_key = StoreKey(scope, KeyKind::kData, change.key);
  const bool is_put = change.kind == ChangeKind::kPut;
  if (!is_put) {
    ASSIGN_OR_RETURN(const bool exists, txn.Contains(data_key));
    if (!exists) return {};
  }
  ASSIGN_OR_RETURN(const Retention* const retention, RetentionOf(txn, scope));
  bool stays_in_history = false;
  if (retention->HasHistory()) {
    ASSIGN_OR_RETURN(stays_in_history, AddVersion(txn, scope, change, time_ms));
  }
  if (retention->uses_ttl || MayExpire(change.stored)) {
    RETURN_IF_ERROR(MoveDeadline(txn, scope, change));
  }
  RETURN_IF_ERROR(LetGoOf(txn, scope, data_key, stays_in_history));
  RETURN_IF_ERROR(changes_.Note(txn, data_key, change));
  if (is_put) {
    txn.Put(data_key, change.stored);
  } else {
    txn.Delete(data_key);
  }
  return {};
}

// --- deadlines -----------------------------------------------------------------------------------

Status Machine::MoveDeadline(store::Txn& txn, Scope scope, const Change& change) {
  ASSIGN_OR_RETURN(const auto old, txn.Get(StoreKey(scope, KeyKind::kData, change.key)));
  if (old) {
    ASSIGN_OR_RETURN(const int64_t before_ms, DeadlineOf(txn, scope, change.key, *old));
    if (before_ms != 0) txn.Delete(TimerKey(scope, before_ms, TimerPurpose::kExpire, change.key));
  }
  if (!MayExpire(change.stored)) return {};
  ASSIGN_OR_RETURN(const int64_t due_ms, DeadlineOf(txn, scope, change.key, change.stored));
  SetTimer(txn, scope, {due_ms, TimerPurpose::kExpire, Bytes(change.key)});
  ASSIGN_OR_RETURN(Retention* const retention, RetentionOf(txn, scope));
  if (!std::exchange(retention->uses_ttl, true)) PutRetention(txn, scope, *retention);
  return {};
}

void Machine::SetTimer(store::Txn& txn, Scope scope, const Timer& timer) {
  PutSealed(txn, TimerKey(scope, timer.due_ms, timer.purpose, timer.key), Bytes());
  NoteDue(scope, timer.due_ms);
}

void Machine::NoteDue(Scope scope, int64_t due_ms) {
  for (DueScope& each : due_) {
    if (each.scope.slot != scope.slot || each.scope.keyspace != scope.keyspace) continue;
    each.due_ms = std::min(each.due_ms, due_ms);
    return;
  }
  due_.push_back({scope, due_ms});
}

std::vector<DueScope> Machine::TakeDue() {
  return std::exchange(due_, {});
}

Result<Applied> Machine::Apply(store::Txn& txn, Scope scope, int64_t /*log_time_nanos*/,
                               uint64_t index, const Expire& expire) {
  RETURN_IF_ERROR(Adopt(txn, scope, expire.terms.history));
  ASSIGN_OR_RETURN(const uint64_t version, VersionOf(txn, scope, index));
  Applied reply;
  for (const Bytes& key : expire.keys) {
    const store::ReadScope reading(txn);
    ASSIGN_OR_RETURN(const auto raw, txn.Get(StoreKey(scope, KeyKind::kData, key)));
    if (!raw) continue;
    ASSIGN_OR_RETURN(const int64_t due_ms, DeadlineOf(txn, scope, key, *raw));
    if (due_ms == 0 || due_ms > expire.terms.now_ms) continue;
    Transaction as_write;
    as_write.then_ops.emplace_back().key = key;
    ASSIGN_OR_RETURN(std::vector<LockHolder> held, InTheWay(txn, scope, as_write));
    if (held.empty()) {
      RETURN_IF_ERROR(Write(txn, scope, {ChangeKind::kExpire, key, index, version, {}}, due_ms));
    } else if (reply.held_by.empty()) {
      reply.held_by = std::move(held);
    }
  }
  reply.succeeded = reply.held_by.empty();
  reply.version = version;
  return reply;
}

}  // namespace metaring::state
