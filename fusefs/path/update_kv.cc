// SPDX-License-Identifier: Apache-2.0
#include "fusefs/path/update_kv.h"

#include <algorithm>
#include <utility>

#include "fusefs/meta/codec.h"
#include "fusefs/meta/keys.h"
#include "fusefs/ops/stored.h"

namespace metaring::fusefs {
namespace {

// Every attempt has this many compares, so that the remembered index of a failed compare is valid
// for any repeat. A rename has the most, fewer than 16, and quotas add up to 8.
constexpr size_t kAttemptCompares = 24;
constexpr uint64_t kAttemptsOfRequestMax = uint64_t{4} * kAttemptsMax;

Bytes RecordKeyOf(const Context& ctx, const Node& node) {
  if (node.inode.IsDirectory()) return keys::Header(node.inode.ino);
  return node.place.own() ? keys::OwnInode(node.inode.ino) : EntryKey(ctx, node.place);
}

// Its place differs between clients, which spreads the outcomes over all slots.
Bytes AnchorKey(const client::RequestId& id) {
  Bytes key = "/~/q";
  AppendBase32Fixed(key, id.client);
  key += '/';
  AppendBase32Fixed(key, id.sequence);
  return key;
}

// As an attempt, it fails at the last compare, which is padding in any other attempt of a SetAttr.
client::Transaction AnnouncementOfSteps(const client::RequestId& id) {
  client::Transaction transaction;
  transaction.frees_space = true;
  client::Compare holds;
  holds.kind = client::Compare::Kind::kAbsent;
  holds.key = AnchorKey(id);
  transaction.compares.resize(kAttemptCompares - 1, holds);
  transaction.compares.back().kind = client::Compare::Kind::kExists;
  transaction.compares.back().key += '+';
  return transaction;
}

// The size of the file whose record the transaction writes.
std::optional<int64_t> WrittenSize(const client::Transaction& transaction) {
  for (const client::Op& op : transaction.then_ops) {
    if (op.kind != client::Op::Kind::kPut || !keys::IsOfObject(op.key)) continue;
    if (keys::ParseEntryHash(op.key)) {
      const Result<EntryRecord> entry = DecodeEntry(op.value);
      if (entry && entry->inode) return entry->inode->size;
    } else if (const Result<Inode> inode = DecodeInode(op.value)) {
      return inode->size;
    }
  }
  return std::nullopt;
}

Error IncompleteTruncation() {
  return {ErrorCode::kUnknownOutcome, "the truncation was begun and may be incomplete"};
}

// Whether the transaction changes the record whose version it compares first.
bool IsSwap(const client::Transaction& transaction) {
  if (transaction.compares.empty()) return false;
  const client::Compare& first = transaction.compares.front();
  return first.kind == client::Compare::Kind::kVersion &&
         std::ranges::count(transaction.then_ops, first.key, &client::Op::key) > 0;
}

}  // namespace

Error UpdateKv::ConditionFailed() {
  condition_failed_ = true;
  return {ErrorCode::kStale, "the file does not have the expected version; read it again"};
}

Status UpdateKv::Require(const Context& ctx, const Node& node) {
  if (!options_.if_version) return {};
  if (FileVersion(node) != *options_.if_version) return Fail(ConditionFailed());
  expected_ = Expected{RecordKeyOf(ctx, node), node.version};
  return {};
}

bool UpdateKv::MeetsCondition(const client::Transaction& transaction) const {
  if (!expected_) return true;
  const auto& compares = transaction.compares;
  return std::any_of(compares.begin(), compares.end(), [this](const client::Compare& compare) {
    return compare.kind == client::Compare::Kind::kVersion && compare.key == expected_->key &&
           compare.version == expected_->version;
  });
}

Result<client::TransactReply> UpdateKv::Transact(const client::Transaction& transaction) {
  if (transaction.then_ops.empty()) return PassingKv::Transact(transaction);
  // Only a long truncation commits more than once. It continues only behind its own first step.
  if (committed_ && !is_own_commit_) {
    is_own_commit_ = !written_.empty() && VersionIfAsWritten(written_.back().key) != 0;
    if (!is_own_commit_) return Fail(IncompleteTruncation());
  }
  if (!committed_ && !MeetsCondition(transaction)) return Fail(ConditionFailed());
  const bool is_last_step = has_steps_ && WrittenSize(transaction) == options_.final_size;
  const bool needs_id = options_.request_id && (!committed_ || is_last_step);
  auto reply = needs_id ? TransactOnce(transaction) : PassingKv::Transact(transaction);
  if (reply && IsSwap(transaction)) {
    const Bytes& key = transaction.compares.front().key;
    if (reply->succeeded) {
      contended_.NoteWin(key);
    } else if (reply->failed_compare == 0) {
      contended_.NoteLoss(key);
    }
  }
  if (!reply || !reply->succeeded) return reply;
  if (committed_ && is_last_step) has_steps_ = false;
  committed_ = true;
  is_own_commit_ = !needs_id;
  written_.clear();
  for (const client::Op& op : transaction.then_ops) {
    if (op.kind == client::Op::Kind::kPut && keys::IsOfObject(op.key)) written_.push_back(op);
  }
  return reply;
}

// Attempts have their home at the anchor, so they bypass the queue in which the writers of one
// record take turns (kvnode/server/replicated/swap_queue.h). A probe waits there for them. A loop
// of updates that always wins notices a slower writer only by an occasional probe.
bool UpdateKv::AwaitsTurn(const client::Transaction& transaction) const {
  constexpr uint64_t kUpdatesPerProbe = 16;
  if (committed_ || !IsSwap(transaction)) return false;
  const client::RequestId& id = *options_.request_id;
  return contended_.Contains(transaction.compares.front().key) ||
         MixBits(id.client, id.sequence) % kUpdatesPerProbe == 0;
}

Result<client::TransactReply> UpdateKv::TransactOnce(const client::Transaction& transaction) {
  client::Transaction probe;
  probe.compares = transaction.compares;
  if (AwaitsTurn(transaction)) {
    // An attempt that cannot win would still take locks. After an error it is sent anyway.
    auto turn = PassingKv::Transact(probe);
    if (turn && !turn->succeeded) return turn;
  }
  const bool is_first_step = options_.final_size && WrittenSize(transaction) > options_.final_size;
  for (;;) {
    const bool announces = is_first_step && !has_steps_;
    ASSIGN_OR_RETURN(
        client::TransactReply reply,
        SendAttempt(announces ? AnnouncementOfSteps(*options_.request_id) : transaction,
                    /*closes=*/false));
    if (reply.succeeded) return reply;
    if (reply.failed_compare == 0) {
      // A concurrent repeat has answered kUnknownOutcome, so the truncation may still finish.
      if (committed_) return PassingKv::Transact(transaction);
      return Fail(ErrorCode::kConflict,
                  "an earlier request with this request id failed and changed nothing; use a new "
                  "request id");
    }
    if (announces) continue;
    // The failure may be that of an earlier execution, with other compares.
    ASSIGN_OR_RETURN(reply, PassingKv::Transact(probe));
    if (!reply.succeeded) return reply;
  }
}

Result<client::TransactReply> UpdateKv::SendAttempt(client::Transaction transaction, bool closes) {
  if (attempt_ >= kAttemptsOfRequestMax) {
    // Nothing but closing is left, so that every execution ends with a definite outcome.
    closes = true;
    transaction = {};
  }
  if (transaction.compares.size() >= kAttemptCompares) {
    return Fail(ErrorCode::kInternal, "the update has too many conditions for a request id");
  }
  client::RequestId id = *options_.request_id;
  client::Compare anchor;
  anchor.key = AnchorKey(id);
  anchor.kind = closes ? client::Compare::Kind::kExists : client::Compare::Kind::kAbsent;
  transaction.compares.insert(transaction.compares.begin(), anchor);
  transaction.compares.resize(kAttemptCompares, anchor);
  transaction.frees_space = transaction.frees_space || closes;
  id.client = MixBits(id.client, attempt_) >> 1 | 1;
  transaction.request_id = id;
  ASSIGN_OR_RETURN(client::TransactReply reply, PassingKv::Transact(transaction));
  const bool is_closed = !reply.succeeded && reply.failed_compare == 0;
  if (!is_closed) ++attempt_;
  if (!reply.succeeded && !committed_) {
    has_steps_ = options_.final_size && reply.failed_compare == kAttemptCompares - 1;
  }
  return reply;
}

Result<bool> UpdateKv::Close() {
  if (!options_.request_id) return false;
  for (;;) {
    ASSIGN_OR_RETURN(const client::TransactReply reply, SendAttempt({}, /*closes=*/true));
    if (reply.succeeded || reply.failed_compare == 0) return reply.succeeded;
  }
}

Status UpdateKv::CheckFinished() {
  if (!has_steps_) return {};
  const Result<bool> has_last_step = Close();
  if (has_last_step && *has_last_step) return {};
  return Fail(IncompleteTruncation());
}

uint64_t UpdateKv::VersionIfAsWritten(const Bytes& key) {
  const auto put = std::find_if(written_.begin(), written_.end(),
                                [&](const client::Op& op) { return op.key == key; });
  if (put == written_.end()) return 0;
  // The record has a change time in nanoseconds, so no other execution wrote the same bytes.
  const auto record = Get(key);
  return record && *record && (*record)->value == put->value ? (*record)->version : 0;
}

uint64_t UpdateKv::WrittenVersion(const Context& ctx, const Node& node) {
  return VersionIfAsWritten(RecordKeyOf(ctx, node));
}

}  // namespace metaring::fusefs
