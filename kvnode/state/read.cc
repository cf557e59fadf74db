// SPDX-License-Identifier: Apache-2.0
#include "kvnode/state/read.h"

#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <string_view>
#include <utility>

#include "kvnode/state/codec.h"
#include "kvnode/state/contradiction.h"
#include "kvnode/state/kept_index.h"
#include "kvnode/state/key_history.h"
#include "kvnode/state/staging.h"

namespace metaring::state {
namespace {

constexpr size_t kScanItemsReserved = 1024;
constexpr std::string_view kPastDeadline = "a key of the transaction is expiring; try again";

Result<Bytes> ReadChunks(const store::View& view, Scope scope, const ChunkedHead& head) {
  Bytes value;
  value.reserve(head.bytes);
  for (uint32_t i = 0; i < head.chunks; ++i) {
    const store::ReadScope reading(view);
    const Bytes key = ChunkKey(scope, head.upload, i);
    ASSIGN_OR_RETURN(const auto raw, view.Get(key));
    if (!raw) return Damaged(key, "is missing; it is a chunk of a large value");
    ASSIGN_OR_RETURN(const StoredRecord chunk, DecodeStored(key, *raw));
    value.append(chunk.payload);
  }
  if (value.size() != head.bytes) {
    return Fail(ErrorCode::kCorrupt, "the chunks of a large value do not match its size");
  }
  return value;
}

Result<Record> ToVersion(ByteView store_key, ByteView raw) {
  ASSIGN_OR_RETURN(const StoredRecord stored, DecodeStored(store_key, raw));
  Record record;
  record.version = stored.version;
  record.expires_at_ms = stored.expires_at_ms;
  return record;
}

// The end of the range of a scan or of a kRangeEmpty, as a store key (never empty: a scope's data
// always has something above it).
Bytes RangeEnd(Scope scope, ByteView begin, ByteView end) {
  if (!end.empty()) return StoreKey(scope, KeyKind::kData, end);
  return PrefixEnd(StoreKey(scope, KeyKind::kData, begin));
}

Result<bool> Holds(const store::View& view, Scope scope, const Compare& compare, int64_t now_ms) {
  if (compare.kind == Compare::Kind::kRangeEmpty) {
    auto cursor = view.NewCursor();
    cursor->Seek(StoreKey(scope, KeyKind::kData, compare.key),
                 RangeEnd(scope, compare.key, compare.end));
    RETURN_IF_ERROR(cursor->status());
    if (!cursor->Valid()) return true;
    RETURN_IF_ERROR(CheckDeadline(cursor->key(), cursor->value(), now_ms));
    return false;
  }
  const store::ReadScope reading(view);
  const Bytes key = StoreKey(scope, KeyKind::kData, compare.key);
  ASSIGN_OR_RETURN(const auto raw, view.Get(key));
  if (raw) RETURN_IF_ERROR(CheckDeadline(key, *raw, now_ms));
  switch (compare.kind) {
    case Compare::Kind::kExists:
      return raw.has_value();
    case Compare::Kind::kAbsent:
      return !raw.has_value();
    case Compare::Kind::kVersion: {
      if (!raw) return false;
      ASSIGN_OR_RETURN(const StoredRecord stored, DecodeStored(key, *raw));
      return stored.version == compare.version;
    }
    case Compare::Kind::kValue: {
      if (!raw) return false;
      ASSIGN_OR_RETURN(const Record record, ToRecord(view, scope, key, *raw));
      ASSIGN_OR_RETURN(const Bytes plain, Decode(record.codec, record.value));
      return plain == compare.value;
    }
    case Compare::Kind::kRangeEmpty:
      break;
  }
  return Fail(ErrorCode::kInvalidArgument, "compare.kind is unknown");
}

tl::unexpected<Error> KeptIsMissing(ByteView kept_key) {
  return Damaged(kept_key, "is missing; a snapshot or checkpoint needs it");
}

// The first record of the key that was replaced after the point.
Result<std::optional<ByteView>> FindKept(const store::View& view, Scope scope, ByteView key,
                                         const ReadPoint& point) {
  if (!point.indexed) {
    for (const uint64_t mark : point.marks) {
      ASSIGN_OR_RETURN(const auto raw, view.Get(KeptKey(scope, mark, key)));
      if (raw) return raw;
    }
    return std::nullopt;
  }
  const Bytes row = StoreKey(scope, KeyKind::kKeptIndex, key);
  ASSIGN_OR_RETURN(const auto marks, view.Get(row));
  if (!marks) return std::nullopt;
  ASSIGN_OR_RETURN(const auto mark, FirstKeptMark(row, *marks, point.marks.front()));
  if (!mark) return std::nullopt;
  const Bytes kept_key = KeptKey(scope, *mark, key);
  ASSIGN_OR_RETURN(const auto raw, view.Get(kept_key));
  if (!raw) return KeptIsMissing(kept_key);
  return raw;
}

// What a scan looks at in one slot: the data, and before it what was kept of it for a checkpoint.
class SlotScan {
 public:
  SlotScan(const store::View& view, Scope scope, const ScanRequest& request, const ReadPoint& point)
      : view_(&view),
        scope_(scope),
        mark_(point.IsNow() ? UINT64_MAX : point.marks.front()),
        indexed_(point.indexed) {
    if (indexed_) {
      AddLayer(StoreKey(scope, KeyKind::kKeptIndex, ""), request);
    } else {
      for (const uint64_t mark : point.marks) AddLayer(KeptKey(scope, mark, ""), request);
    }
    AddLayer(StoreKey(scope, KeyKind::kData, ""), request);
    FindFirst();
  }

  bool Valid() const { return layers_[first_].Valid(); }
  void Next() {
    if (layers_.size() == 1) return layers_.front().cursor->Next();
    const Bytes passed(key());
    for (Layer& layer : layers_) {
      if (layer.Valid() && layer.key() == passed) layer.cursor->Next();
    }
    FindFirst();
  }
  Status status() const {
    for (const Layer& layer : layers_) RETURN_IF_ERROR(layer.cursor->status());
    if (error_) return Fail(*error_);
    return {};
  }
  Scope scope() const { return scope_; }
  ByteView key() const { return layers_[first_].key(); }
  ByteView value() const {
    return IsAtIndex() ? ByteView(*kept_) : layers_[first_].cursor->value();
  }
  // By which the record is to be verified: that of the data, wherever it lies now.
  ByteView store_key() const {
    return first_ + 1 == layers_.size() ? layers_[first_].cursor->key() : ByteView(data_key_);
  }
  // False: the key had no record at the checkpoint.
  bool Sees() const {
    if (IsAtIndex() && !kept_) return false;
    return mark_ == UINT64_MAX || IsSeenAt(mark_, store_key(), value());
  }

 private:
  struct Layer {
    std::unique_ptr<store::Cursor> cursor;
    size_t prefix_bytes = 0;
    bool Valid() const { return cursor->Valid(); }
    ByteView key() const { return cursor->key().substr(prefix_bytes); }
  };

  void AddLayer(const Bytes& prefix, const ScanRequest& request) {
    const Bytes& from = request.cursor.empty() ? request.begin : request.cursor;
    layers_.push_back({view_->NewCursor(), prefix.size()});
    layers_.back().cursor->Seek(prefix + from, request.end.empty()
                                                   ? PrefixEnd(prefix + request.begin)
                                                   : prefix + request.end);
  }
  bool IsAtIndex() const { return indexed_ && first_ == 0; }
  // Loads the kept record. If the key has not changed since the checkpoint, it turns to the data.
  Status FollowIndex() {
    kept_.reset();
    const store::Cursor& row = *layers_.front().cursor;
    ASSIGN_OR_RETURN(const auto mark, FirstKeptMark(row.key(), row.value(), mark_));
    if (!mark) {
      if (layers_.back().Valid() && layers_.back().key() == key()) first_ = 1;
      return {};
    }
    const store::ReadScope reading(*view_);
    const Bytes kept_key = KeptKey(scope_, *mark, key());
    ASSIGN_OR_RETURN(const auto raw, view_->Get(kept_key));
    if (!raw) return KeptIsMissing(kept_key);
    kept_.emplace(*raw);
    return {};
  }
  // The lowest key; of a key that is in several, the first counts.
  void FindFirst() {
    first_ = layers_.size() - 1;
    for (size_t i = layers_.size() - 1; i-- > 0;) {
      if (!layers_[i].Valid()) continue;
      if (!layers_[first_].Valid() || layers_[i].key() <= layers_[first_].key()) first_ = i;
    }
    if (IsAtIndex()) {
      if (const Status followed = FollowIndex(); !followed) error_ = followed.error();
    }
    if (first_ + 1 < layers_.size()) data_key_ = StoreKey(scope_, KeyKind::kData, key());
  }

  const store::View* view_;
  Scope scope_;
  uint64_t mark_;               // of the checkpoint
  bool indexed_;                // the first layer is the kept index
  std::optional<Bytes> kept_;   // that its row leads to
  std::optional<Error> error_;  // of FollowIndex
  std::vector<Layer> layers_;   // in the order in which a read looks in them; the last is the data
  size_t first_ = 0;            // the one that it is at
  Bytes data_key_;              // when that is not the data
};

class PageBuilder {
 public:
  explicit PageBuilder(const ScanRequest& request) : request_(request) {
    page_.items.reserve(std::min(request.limit, kScanItemsReserved));
  }

  // Adds what the scan is at; false: the page is full, and the next one begins with that.
  Result<bool> Add(const SlotScan& scan, const store::View& view) {
    if (page_.items.size() >= request_.limit || bytes_ >= kScanBytesMax) return Ends(scan.key());
    ScanItem item;
    item.key = Bytes(scan.key());
    auto record = request_.keys_only ? ToVersion(scan.store_key(), scan.value())
                                     : ToRecord(view, scan.scope(), scan.store_key(), scan.value());
    if (record) {
      item.record = std::move(*record);
    } else if (request_.keep_damaged && record.error().code == ErrorCode::kCorrupt) {
      item.damaged = true;
    } else {
      return Fail(std::move(record).error());
    }
    bytes_ += item.key.size() + item.record.value.size();
    // So that a page of small records and a value of the largest size never are one answer.
    if (bytes_ > kScanBytesMax && !page_.items.empty()) return Ends(item.key);
    page_.items.push_back(std::move(item));
    return true;
  }
  ScanPage Take() { return std::move(page_); }
  // The next page begins with `next`.
  bool Ends(ByteView next) {
    page_.cursor = Bytes(next);
    return false;
  }

 private:
  const ScanRequest& request_;
  ScanPage page_;
  size_t bytes_ = 0;
};

}  // namespace

Result<std::optional<Record>> ReadFrom(const store::View& view, Scope scope, ByteView key,
                                       const ReadPoint& point) {
  const store::ReadScope reading(view);
  const Bytes data_key = StoreKey(scope, KeyKind::kData, key);
  ASSIGN_OR_RETURN(std::optional<ByteView> raw, FindKept(view, scope, key, point));
  if (!raw) {
    ASSIGN_OR_RETURN(raw, view.Get(data_key));
  }
  if (!raw || (!point.IsNow() && !IsSeenAt(point.marks.front(), data_key, *raw))) {
    return std::nullopt;
  }
  return ToRecord(view, scope, data_key, *raw);
}

Result<Record> ToRecord(const store::View& view, Scope scope, ByteView data_key, ByteView raw) {
  ASSIGN_OR_RETURN(const StoredRecord stored, DecodeStored(data_key, raw));
  Record record;
  record.version = stored.version;
  record.codec = stored.codec;
  record.expires_at_ms = stored.expires_at_ms;
  if (!stored.chunked) {
    record.value = Bytes(stored.payload);
    return record;
  }
  ASSIGN_OR_RETURN(const ChunkedHead head, DecodeHead(data_key, stored));
  ASSIGN_OR_RETURN(record.value, ReadChunks(view, scope, head));
  return record;
}

Status CheckDeadline(ByteView data_key, ByteView raw, int64_t now_ms) {
  if (now_ms == 0 || !MayExpire(raw)) return {};
  ASSIGN_OR_RETURN(const StoredRecord stored, DecodeStored(data_key, raw));
  if (stored.expires_at_ms > now_ms) return {};
  return Fail(ErrorCode::kConflict, std::string(kPastDeadline));
}

bool IsPastDeadline(const Error& error) {
  return error.code == ErrorCode::kConflict && error.message.ends_with(kPastDeadline);
}

Result<std::optional<Record>> Read(const store::View& view, Scope scope, ByteView key,
                                   std::optional<CheckpointId> at) {
  ASSIGN_OR_RETURN(const ReadPoint point, PointOf(view, scope, at));
  return ReadFrom(view, scope, key, point);
}

Result<std::vector<std::optional<Record>>> ReadAll(const store::View& view, Scope scope,
                                                   std::span<const Bytes> keys) {
  const std::vector<SlotId> slots(keys.size(), scope.slot);
  return ReadAll(view, scope.keyspace, slots, keys);
}

Result<std::vector<std::optional<Record>>> ReadAll(const store::View& view, KeyspaceId keyspace,
                                                   std::span<const SlotId> slots,
                                                   std::span<const Bytes> keys,
                                                   std::optional<CheckpointId> at) {
  std::vector<std::optional<Record>> records;
  records.reserve(keys.size());
  size_t bytes = 0;
  ReadPoint point;  // of the last slot
  for (size_t i = 0; i < keys.size(); ++i) {
    const Scope scope{slots[i], keyspace};
    if (at && (i == 0 || slots[i] != slots[i - 1])) {
      ASSIGN_OR_RETURN(point, PointOf(view, scope, at));
    }
    ASSIGN_OR_RETURN(auto record, ReadFrom(view, scope, keys[i], point));
    if (record) bytes += record->value.size();
    if (bytes > kReadBytesMax) {
      return Fail(
          ErrorCode::kTooBig,
          fmt::format("the requested values exceed {} bytes in total; request fewer keys at a time",
                      kReadBytesMax));
    }
    records.push_back(std::move(record));
  }
  return records;
}

Result<ScanPage> ScanKeys(const store::View& view, KeyspaceId keyspace,
                          std::span<const SlotId> slots, const ScanRequest& request,
                          std::optional<CheckpointId> at) {
  std::vector<SlotScan> scans;
  scans.reserve(slots.size());
  for (const SlotId slot : slots) {
    const Scope scope{slot, keyspace};
    ASSIGN_OR_RETURN(const ReadPoint point, PointOf(view, scope, at));
    SlotScan scan(view, scope, request, point);
    RETURN_IF_ERROR(scan.status());
    if (scan.Valid()) scans.push_back(std::move(scan));
  }
  // A heap with the scan whose key is the lowest in front.
  const auto later = [](const SlotScan& a, const SlotScan& b) { return a.key() > b.key(); };
  std::make_heap(scans.begin(), scans.end(), later);
  PageBuilder builder(request);
  size_t unseen = 0;
  while (!scans.empty()) {
    std::pop_heap(scans.begin(), scans.end(), later);
    SlotScan& first = scans.back();
    bool goes_on = true;
    if (first.Sees()) {
      ASSIGN_OR_RETURN(goes_on, builder.Add(first, view));
    } else if (++unseen > kUnseenMax) {
      goes_on = builder.Ends(first.key());
    }
    if (!goes_on) break;
    first.Next();
    RETURN_IF_ERROR(first.status());
    if (!first.Valid()) {
      scans.pop_back();
    } else {
      std::push_heap(scans.begin(), scans.end(), later);
    }
  }
  return builder.Take();
}

Result<std::optional<size_t>> FirstFailed(const store::View& view, Scope scope,
                                          const std::vector<Compare>& compares, int64_t now_ms) {
  for (size_t i = 0; i < compares.size(); ++i) {
    ASSIGN_OR_RETURN(const bool holds, Holds(view, scope, compares[i], now_ms));
    if (!holds) return std::optional<size_t>(i);
  }
  return std::nullopt;
}

bool MayUseReserve(const Transaction& transaction) {
  if (transaction.frees_space) return true;
  return std::all_of(transaction.then_ops.begin(), transaction.then_ops.end(),
                     [](const Op& op) { return op.kind == Op::Kind::kDelete; });
}

Status ValidateKey(ByteView key) {
  if (key.size() <= kKeyBytesMax) return {};
  return Fail(ErrorCode::kInvalidArgument,
              fmt::format("key has {} bytes; the limit is {}", key.size(), kKeyBytesMax));
}

Status Validate(const Transaction& transaction) {
  const size_t items =
      transaction.compares.size() + transaction.then_ops.size() + transaction.else_reads.size();
  if (items > kTransactionItemsMax) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("transaction has {} compares, ops and reads; the limit is {}", items,
                            kTransactionItemsMax));
  }
  size_t bytes = 0;
  for (const Compare& compare : transaction.compares) {
    RETURN_IF_ERROR(ValidateKey(compare.key));
    RETURN_IF_ERROR(ValidateKey(compare.end));
    bytes += compare.key.size() + compare.value.size() + compare.end.size() + 16;
  }
  for (const Op& op : transaction.then_ops) {
    RETURN_IF_ERROR(ValidateKey(op.key));
    if (op.codec != Codec::kNone) RETURN_IF_ERROR(ValidateEncoded(op.codec, op.value));
    if (op.ttl_ms != 0 && op.kind != Op::Kind::kPut) {
      return Fail(ErrorCode::kInvalidArgument, "only a put can have a TTL");
    }
    if (op.ttl_ms != 0) RETURN_IF_ERROR(ValidateTtl(op.ttl_ms));
    bytes += op.key.size() + op.value.size() + 16;
  }
  for (const Bytes& key : transaction.else_reads) {
    RETURN_IF_ERROR(ValidateKey(key));
    bytes += key.size() + 16;
  }
  if (bytes > kTransactionBytesMax) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("transaction has {} bytes of keys and values; the limit is {}", bytes,
                            kTransactionBytesMax));
  }
  if (const auto both = FindContradiction(transaction.compares)) {
    return Fail(
        ErrorCode::kInvalidArgument,
        fmt::format("compares {} and {} (from 0), of key \"{}\", cannot both hold", both->first,
                    both->second, Escaped(transaction.compares[both->first].key)));
  }
  RETURN_IF_ERROR(ValidateStagedOps(transaction.then_ops));
  return ValidateRequestId(transaction.request_id);
}

Status ValidateRequestId(const std::optional<RequestId>& id) {
  if (!id) return {};
  if (id->client != 0 && id->sequence != 0 && id->lowest_outstanding <= id->sequence) return {};
  return Fail(
      ErrorCode::kInvalidArgument,
      "request_id: client and sequence must be positive, and sequence at least lowest_outstanding");
}

Status Validate(const ScanRequest& request) {
  RETURN_IF_ERROR(ValidateKey(request.begin));
  RETURN_IF_ERROR(ValidateKey(request.end));
  if (request.limit >= 1 && request.limit <= kScanLimitMax) return {};
  return Fail(ErrorCode::kInvalidArgument,
              fmt::format("limit is {}; it must be 1 to {}", request.limit, kScanLimitMax));
}

}  // namespace metaring::state
