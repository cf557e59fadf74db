// SPDX-License-Identifier: Apache-2.0
#include "fusefs/writeback/buffered_kv.h"

#include <algorithm>

#include "fusefs/meta/batch.h"

namespace metaring::fusefs::writeback {
namespace {

bool DeletesSharedKey(const client::Op& op) {
  return op.kind == client::Op::Kind::kDelete && Classify(op.key).kind == KeyKind::kShared;
}

}  // namespace

Result<uint64_t> BufferedKv::Put(ByteView key, ByteView value) {
  Batch batch;
  batch.Put(Bytes(key), Bytes(value));
  ASSIGN_OR_RETURN(const auto reply, Transact(batch.transaction()));
  return reply.version;
}

Result<bool> BufferedKv::Delete(ByteView key) {
  Batch batch;
  batch.FreesSpace();
  batch.RequireExists(Bytes(key));
  batch.Delete(Bytes(key));
  ASSIGN_OR_RETURN(const auto reply, buffer_.Transact(batch.transaction(), role_));
  return reply.succeeded;
}

Result<client::TransactReply> BufferedKv::Transact(const client::Transaction& transaction) {
  if (role_ == Role::kBackground && std::ranges::any_of(transaction.then_ops, DeletesSharedKey)) {
    const uint64_t failures = buffer_.stats().failures;
    if (failures_seen_.exchange(failures) != failures) {
      return Fail(ErrorCode::kConflict,
                  "buffered changes were lost, so the sweep must be repeated");
    }
  }
  return buffer_.Transact(transaction, role_);
}

}  // namespace metaring::fusefs::writeback
