// SPDX-License-Identifier: Apache-2.0
#include "kvnode/eventual/transfer.h"

#include <algorithm>
#include <utility>

namespace metaring::eventual {
namespace {

constexpr size_t kRowsPerStep = 4096;
constexpr size_t kKeysPerBatch = 1024;
constexpr size_t kKeysPerRange = 32;
constexpr size_t kMessageOverheadBytes = 56;  // about: a request's head and its reply
constexpr size_t kItemOverheadBytes = 14;

}  // namespace

void Transfer::Step() {
  if (!to_send_.empty()) return SendRecords();
  if (batch_.empty() && leaves_ != 0) CollectBatch();
  if (!batch_.empty()) return OfferRanges();
  if (leaves_ != 0) return;
  if (was_refused_) {
    state_ = State::kFailed;
    return;
  }
  Compare();
}

SlotHead Transfer::Head() {
  SlotHead head = context_.HeadOf(scope_);
  head.generation = context_.replicas.Of(scope_).generation;
  head.purged = context_.replicas.Of(scope_).purged;
  return head;
}

void Transfer::Sent(size_t bytes) {
  state_ = State::kWaiting;
  last_bytes_ = bytes + kMessageOverheadBytes;
  bytes_sent_ += last_bytes_;
  context_.counters.sync_bytes_sent += last_bytes_;
}

bool Transfer::Accept(const SlotReply* reply) {
  state_ = State::kFailed;
  if (reply == nullptr || reply->verdict == Verdict::kOtherMap) return false;
  context_.Adopt(context_.replicas.Of(scope_), reply->generation, reply->purged);
  state_ = State::kReady;
  return true;
}

void Transfer::Compare() {
  const Replica& replica = context_.replicas.Of(scope_);
  if (peer_actor_ == 0) {
    started_ = context_.Wall();
    leaves_at_start_ = replica.leaves;
  }
  if (replica.damaged > 0) started_ = std::min(started_, kSourceHasDamage);
  if (!replica.IsIntact()) started_ = 0;
  Sent(0);
  call_ = context_.exchange.Call<CompareReply>(
      peer_, CompareRequest{Head(), replica.root, started_, peer_actor_}, replica.written,
      context_.RequestTimeoutMillis(), [this](const CompareReply* reply) {
        if (Accept(reply == nullptr ? nullptr : &reply->reply)) OnCompared(*reply);
      });
}

void Transfer::OnCompared(const CompareReply& reply) {
  bytes_sent_ += reply.leaves.size();
  context_.counters.sync_bytes_sent += reply.leaves.size();
  if (reply.complete || peer_actor_ != 0 || reply.actor == 0) {
    // A closing comparison is refused if the peer lost records in between.
    state_ = reply.complete ? State::kDone : State::kFailed;
    return;
  }
  peer_actor_ = reply.actor;
  const Replica& replica = context_.replicas.Of(scope_);
  Reader theirs(reply.leaves);
  for (size_t leaf = 0; leaf < leaves_at_start_.size(); ++leaf) {
    // Comparing with two moments keeps most writes in flight from looking like a difference.
    const uint64_t digest = theirs.LittleU64();
    const Leaf& at_start = leaves_at_start_[leaf];
    if (at_start.records > 0 && digest != at_start.digest && digest != replica.LeafDigest(leaf)) {
      leaves_ |= uint64_t{1} << leaf;
    }
  }
}

void Transfer::CollectBatch() {
  const auto cursor = context_.journal.view().NewCursor();
  size_t bytes = 0;
  cursor->Seek(RowKey(scope_, RowKind::kRecord, cursor_),
               PrefixEnd(RowKey(scope_, RowKind::kRecord)));
  for (size_t rows = 0; cursor->Valid() && rows < kRowsPerStep && batch_.size() < kKeysPerBatch &&
                        bytes < kBatchBytes;
       ++rows, cursor->Next()) {
    const ByteView key = cursor->key().substr(kRowPrefixBytes);
    bytes += key.size();
    if ((leaves_ >> LeafOf(key) & 1) != 0)
      batch_.push_back({Bytes(key), DigestIn(cursor->value())});
  }
  context_.journal.Check(cursor->status());
  range_keys_ = batch_.size() > 2 ? kKeysPerRange : 1;
  batch_leaves_ = leaves_;
  if (cursor->Valid()) {
    cursor_ = cursor->key().substr(kRowPrefixBytes);
  } else {
    leaves_ = 0;
  }
}

void Transfer::OfferRanges() {
  RangesRequest request{.head = Head(), .leaves = batch_leaves_};
  size_t bytes = 0;
  for (size_t first = 0; first < batch_.size(); first += range_keys_) {
    const size_t end = std::min(first + range_keys_, batch_.size());
    KeyRange& range = request.ranges.emplace_back();
    range.first = batch_[first].key;
    if (end > first + 1) range.last = batch_[end - 1].key;
    for (size_t i = first; i < end; ++i) range.digest ^= batch_[i].digest;
    bytes += range.first.size() + range.last.size() + kItemOverheadBytes;
  }
  Sent(bytes);
  call_ = context_.exchange.Call<RangesReply>(
      peer_, std::move(request), 0, Context::Allowing(context_.RequestTimeoutMillis(), bytes),
      [this](const RangesReply* reply) {
        if (Accept(reply == nullptr ? nullptr : &reply->reply)) OnRangesCompared(*reply);
      });
}

void Transfer::OnRangesCompared(const RangesReply& reply) {
  if (reply.outcomes.size() != (batch_.size() + range_keys_ - 1) / range_keys_) {
    state_ = State::kFailed;
    return;
  }
  std::vector<KeyedDigest> undecided;
  for (size_t i = 0; i < batch_.size(); ++i) {
    const char outcome = reply.outcomes[i / range_keys_];
    if (outcome == kRangeEqual) continue;
    if (outcome == kRangeEmpty || range_keys_ == 1) {
      to_send_.push_back(std::move(batch_[i].key));
    } else {
      undecided.push_back(std::move(batch_[i]));
    }
  }
  batch_ = std::move(undecided);
  range_keys_ = 1;
}

void Transfer::SendRecords() {
  Replica& replica = context_.replicas.Of(scope_);
  std::vector<KeyedRecord> records;
  size_t bytes = 0;
  for (size_t i = 0; i < to_send_.size() && bytes < kBatchBytes; ++i) {
    StoredRecord stored = context_.replicas.LoadOrDiscard(replica, to_send_[i]);
    bytes += to_send_[i].size() + stored.record.ValueBytes() + kItemOverheadBytes;
    records.push_back({to_send_[i], std::move(stored.record)});
  }
  const size_t count = records.size();
  Sent(bytes);
  call_ = context_.Push(peer_, scope_, std::move(records), [this, count](const SlotReply* reply) {
    if (!Accept(reply) || reply->verdict == Verdict::kOldGeneration) return;
    if (reply->verdict == Verdict::kNoSpace) state_ = State::kFailed;
    was_refused_ = was_refused_ || reply->verdict != Verdict::kOk;
    to_send_.erase(to_send_.begin(), to_send_.begin() + static_cast<std::ptrdiff_t>(count));
    records_sent_ += count;
    context_.counters.sync_records_sent += count;
  });
}

}  // namespace metaring::eventual
