// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/embedded/embedded_kv.h"

#include <fmt/format.h>

#include <algorithm>
#include <random>

#include "kvnode/base/logging.h"
#include "kvnode/state/logged_values.h"
#include "kvnode/state/read.h"

namespace metaring::client {

uint64_t EmbeddedCore::FirstUploadId() {
  std::random_device device;
  return uint64_t{device()} << 32 | device();
}

void EmbeddedCore::TruncateLog() {
  const uint64_t flushed = store.flushed();
  if (flushed < log.begin().value() + truncate_every_bytes) return;
  if (truncating.exchange(true)) return;
  if (const Status status = log.TruncateBefore(log::Lsn(flushed)); !status) {
    LogWarn("embedded", "cannot truncate the commit log: {}", status.error().message);
  }
  truncating = false;
}

// --- reads
// ---------------------------------------------------------------------------------------

Result<std::optional<Record>> EmbeddedKv::Get(ByteView key) {
  RETURN_IF_ERROR(state::ValidateKey(key));
  RETURN_IF_ERROR(CatchUp());
  ASSIGN_OR_RETURN(const auto view, core_.store.NewView());
  auto record = state::Read(*view, scope_, key);
  if (record && *record) SetTtl(**record);
  return record;
}

Result<std::vector<std::optional<Record>>> EmbeddedKv::MultiGet(std::span<const Bytes> keys) {
  if (keys.size() > state::kMultiGetKeysMax) {
    return Fail(ErrorCode::kInvalidArgument, fmt::format("keys has {} elements; the limit is {}",
                                                         keys.size(), state::kMultiGetKeysMax));
  }
  for (const Bytes& key : keys) RETURN_IF_ERROR(state::ValidateKey(key));
  RETURN_IF_ERROR(CatchUp());
  ASSIGN_OR_RETURN(const auto view, core_.store.NewView());
  ASSIGN_OR_RETURN(auto records, state::ReadAll(*view, scope_, keys));
  for (std::optional<Record>& record : records) {
    if (record) SetTtl(*record);
  }
  return records;
}

Result<ScanPage> EmbeddedKv::Scan(const ScanRequest& request) {
  RETURN_IF_ERROR(state::Validate(request));
  RETURN_IF_ERROR(CatchUp());
  ASSIGN_OR_RETURN(const auto view, core_.store.NewView());
  ASSIGN_OR_RETURN(ScanPage page,
                   state::ScanKeys(*view, scope_.keyspace, std::span(&scope_.slot, 1), request));
  for (ScanItem& item : page.items) SetTtl(item.record);
  return page;
}

// --- writes
// --------------------------------------------------------------------------------------

Result<uint64_t> EmbeddedKv::Put(ByteView key, state::Encoded value,
                                 const std::optional<RequestId>& request_id) {
  return Store(key, std::move(value), request_id, 0);
}

Result<uint64_t> EmbeddedKv::Store(ByteView key, state::Encoded value,
                                   const std::optional<RequestId>& request_id, int64_t ttl_ms) {
  RETURN_IF_ERROR(state::ValidateKey(key));
  RETURN_IF_ERROR(state::ValidateEncoded(value.codec, value.value));
  RETURN_IF_ERROR(state::ValidateRequestId(request_id));
  RETURN_IF_ERROR(CatchUp());
  if (value.value.size() > state::kStagedValueBytesMin) {
    ASSIGN_OR_RETURN(const state::ChunkedHead head, Upload(value.value));
    const state::Publish publish{Bytes(key), value.codec, head, request_id, ttl_ms, Terms()};
    ASSIGN_OR_RETURN(const TransactReply published, Commit(publish, log::SpaceUse::kReserve));
    return published.version;
  }
  Transaction transaction;
  transaction.terms = Terms();
  transaction.request_id = request_id;
  Op& op = transaction.then_ops.emplace_back();
  op.key = Bytes(key);
  op.value = std::move(value.value);
  op.codec = value.codec;
  op.ttl_ms = ttl_ms;
  ASSIGN_OR_RETURN(const TransactReply reply, Commit(transaction, log::SpaceUse::kNormal));
  return reply.version;
}

Result<state::ChunkedHead> EmbeddedKv::Upload(ByteView value) {
  state::ChunkedHead head;
  head.upload = core_.next_upload++;
  head.bytes = static_cast<uint32_t>(value.size());
  while (!value.empty()) {
    state::StageChunk chunk;
    chunk.upload = head.upload;
    chunk.index = head.chunks++;
    chunk.data = Bytes(value.substr(0, state::kChunkBytes));
    value.remove_prefix(chunk.data.size());
    RETURN_IF_ERROR(Commit(chunk, log::SpaceUse::kNormal));
  }
  return head;
}

Result<bool> EmbeddedKv::Delete(ByteView key, const std::optional<RequestId>& request_id) {
  RETURN_IF_ERROR(state::ValidateKey(key));
  RETURN_IF_ERROR(state::ValidateRequestId(request_id));
  Transaction transaction;
  transaction.request_id = request_id;
  transaction.compares.emplace_back().key = Bytes(key);
  Op& op = transaction.then_ops.emplace_back();
  op.kind = Op::Kind::kDelete;
  op.key = Bytes(key);
  transaction.terms = Terms();
  // Not bound as a transaction of users is: it has the key twice, and any key can be deleted.
  ASSIGN_OR_RETURN(const TransactReply reply, CommitValid(transaction));
  return reply.succeeded;
}

Result<TransactReply> EmbeddedKv::Transact(const Transaction& transaction) {
  RETURN_IF_ERROR(state::Validate(transaction));
  if (std::ranges::any_of(transaction.then_ops, [](const Op& op) { return op.ttl_ms != 0; })) {
    RETURN_IF_ERROR(core_.Extend());
  }
  if (!core_.is_extended) return CommitValid(transaction);
  Transaction with_terms = transaction;
  with_terms.terms = Terms();
  return CommitValid(with_terms);
}

Result<TransactReply> EmbeddedKv::CommitValid(const Transaction& transaction) {
  RETURN_IF_ERROR(CatchUp());
  ASSIGN_OR_RETURN(std::optional<TransactReply> reply, AnswerIfFailed(transaction));
  if (!reply) {
    const bool reserve = state::MayUseReserve(transaction);
    ASSIGN_OR_RETURN(
        reply, Commit(transaction, reserve ? log::SpaceUse::kReserve : log::SpaceUse::kNormal));
  }
  for (std::optional<Record>& record : reply->reads) {
    if (record) SetTtl(*record);
  }
  return *std::move(reply);
}

Result<std::optional<TransactReply>> EmbeddedKv::AnswerIfFailed(const Transaction& transaction) {
  // A retry must find out what the first attempt came to, which may still be on its way.
  if (transaction.request_id || transaction.compares.empty()) return std::nullopt;
  ASSIGN_OR_RETURN(const auto view, core_.store.NewView());
  ASSIGN_OR_RETURN(const auto failed, state::FirstFailed(*view, scope_, transaction.compares));
  if (!failed) return std::nullopt;
  TransactReply reply;
  reply.failed_compare = *failed;
  ASSIGN_OR_RETURN(reply.reads, state::ReadAll(*view, scope_, transaction.else_reads));
  return reply;
}

template <typename Body>
Result<TransactReply> EmbeddedKv::Commit(const Body& body, log::SpaceUse use) {
  core_.TruncateLog();
  if (use == log::SpaceUse::kNormal && core_.store.usage().Full()) {
    return Fail(ErrorCode::kNoSpace, "the store is full: only reads and deletes are accepted");
  }
  Bytes payload = state::EncodeCommand(scope_, 0, body);
  int64_t step = 0;
  {
    const MutexLock lock(core_.pace_mutex);
    step = core_.pace.Stamp(payload, 0, core_.clock.MonotonicNanos());
  }
  std::vector<state::DueScope> due;
  const CommitQueue::ApplyFunction apply = [&](store::Txn& txn,
                                               uint64_t version) -> Result<TransactReply> {
    ASSIGN_OR_RETURN(const int64_t log_time, core_.log_times.Advance(txn, scope_, step));
    if (payload.size() >= store::kLargeValueBytes) {
      // The version is the end of the record, padding included.
      const auto end = core_.log.Share(log::Lsn(version - store::kLargeValueBytes));
      if (end) state::NoteLoggedValues(txn, payload, *end, state::ValuesOf(body));
    }
    const store::ReadScope reading(txn);
    Result<TransactReply> applied = core_.machine.Apply(txn, scope_, log_time, version, body);
    due = core_.machine.TakeDue();
    return applied;
  };
  Result<TransactReply> reply = core_.queue.Commit(payload, use, apply);
  for (const state::DueScope& each : due) {
    const MutexLock lock(core_.timers_mutex);
    EmbeddedCore::NextTimer& next = core_.next_timers[each.scope.keyspace];
    next = {std::min(next.due_ms, each.due_ms), next.changes + 1};
  }
  return reply;
}

// For embedded_history.cc.
template Result<TransactReply> EmbeddedKv::Commit(const state::Expire&, log::SpaceUse);
template Result<TransactReply> EmbeddedKv::Commit(const state::Trim&, log::SpaceUse);
template Result<TransactReply> EmbeddedKv::Commit(const state::Restore&, log::SpaceUse);

}  // namespace metaring::client
