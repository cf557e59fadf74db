// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/copy/record_sink.h"

#include <algorithm>
#include <utility>

#include "fusefs/meta/keys.h"
#include "kvnode/placement/slot.h"

namespace metaring::ctl {
namespace {

// Of one transaction; a larger record goes by itself.
constexpr size_t kSinkBytesMax = 512 << 10;
constexpr size_t kSinkItemsMax = 1000;

}  // namespace

bool IsClientKey(ByteView key) {
  return key == fusefs::keys::Writers() || fusefs::keys::IsQuotaHold(key) ||
         fusefs::keys::ParseSession(key) || fusefs::keys::ParseExpiredSession(key);
}

Status RecordSink::SkipExisting(std::vector<client::Op>& puts) const {
  std::vector<client::Op> missing;
  for (std::span<client::Op> rest(puts); !rest.empty();) {
    std::vector<Bytes> keys;
    for (const client::Op& put : rest) keys.push_back(put.key);
    auto stored = target_.kv->MultiGet(keys);
    // Increments and clients may have made the values larger.
    while (!stored && stored.error().code == ErrorCode::kTooBig && keys.size() > 1) {
      keys.resize(keys.size() / 2);
      stored = target_.kv->MultiGet(keys);
    }
    RETURN_IF_ERROR(stored);
    for (size_t i = 0; i < keys.size(); ++i) {
      if (!(*stored)[i]) missing.push_back(std::move(rest[i]));
    }
    rest = rest.subspan(keys.size());
  }
  puts = std::move(missing);
  return {};
}

Status RecordSink::Write(client::Transaction& transaction, Existing existing) const {
  std::vector<client::Op>& ops = transaction.then_ops;
  const bool keeps = existing == Existing::kKept;
  if (keeps && sink_ == Sink::kResumed) RETURN_IF_ERROR(SkipExisting(ops));
  while (!ops.empty()) {
    transaction.compares.resize(keeps ? ops.size() : 0);
    for (size_t i = 0; i < transaction.compares.size(); ++i) {
      transaction.compares[i].kind = client::Compare::Kind::kAbsent;
      transaction.compares[i].key = ops[i].key;
    }
    ASSIGN_OR_RETURN(const client::TransactReply reply, target_.kv->Transact(transaction));
    if (reply.succeeded) break;
    // The loop ends even if a stale read does not show that key.
    ops.erase(ops.begin() + static_cast<std::ptrdiff_t>(reply.failed_compare));
    RETURN_IF_ERROR(SkipExisting(ops));
  }
  transaction = {};
  return {};
}

// It may not fit into a transaction, so the check and the put are two requests.
Status RecordSink::WriteLarge(client::ScanItem item, Existing existing) const {
  if (existing == Existing::kKept) {
    ASSIGN_OR_RETURN(const auto stored, target_.kv->Get(item.key));
    if (stored) return {};
  }
  state::Encoded value{std::move(item.record.value), item.record.codec};
  const int64_t ttl_ms = item.record.ttl_ms;
  RETURN_IF_ERROR(ttl_ms == 0 ? target_.kv->Put(item.key, std::move(value), std::nullopt)
                              : target_.kv->PutExpiring(item.key, std::move(value), ttl_ms));
  return {};
}

// In the order in which they are written.
std::vector<RecordSink::PlacedItem> RecordSink::Place(std::vector<client::ScanItem> items) {
  std::vector<PlacedItem> placed;
  placed.reserve(items.size());
  for (client::ScanItem& item : items) {
    ++records_;
    bytes_ += item.key.size() + item.record.value.size();
    if (item.key == fusefs::keys::Volume()) {
      const MutexLock lock(mutex_);
      volume_ = std::move(item);
      continue;
    }
    const SlotId slot = placement::SlotOf(target_.info, item.key, ring_size_);
    if (IsClientKey(item.key)) {
      const MutexLock lock(mutex_);
      clients_.push_back({slot, std::move(item)});
      continue;
    }
    placed.push_back({slot, std::move(item)});
  }
  std::stable_sort(placed.begin(), placed.end(),
                   [](const PlacedItem& a, const PlacedItem& b) { return a.slot < b.slot; });
  return placed;
}

Status RecordSink::Add(std::vector<client::ScanItem> items) {
  std::vector<PlacedItem> placed = Place(std::move(items));
  return WriteAll(placed, Existing::kKept);
}

Status RecordSink::Change(std::vector<client::KeyVersion> changes) {
  std::vector<client::ScanItem> puts;
  std::vector<PlacedItem> deletes;
  for (client::KeyVersion& change : changes) {
    if (change.key == fusefs::keys::Volume() || IsClientKey(change.key)) {
      const MutexLock lock(mutex_);
      if (change.key == fusefs::keys::Volume()) volume_.reset();
      std::erase_if(clients_, [&](const PlacedItem& each) { return each.item.key == change.key; });
    }
    client::ScanItem item{std::move(change.key), {std::move(change.value), change.codec}};
    const bool expires = change.expires_at_ms != 0;
    const int64_t now_ms = SystemClock().WallNanos() / 1'000'000;
    if (change.kind == client::ChangeKind::kPut && (!expires || change.expires_at_ms > now_ms)) {
      if (expires) item.record.ttl_ms = change.expires_at_ms - now_ms;
      puts.push_back(std::move(item));
      continue;
    }
    const SlotId slot = placement::SlotOf(target_.info, item.key, ring_size_);
    deletes.push_back({slot, {std::move(item.key), {}}, /*deletes=*/true});
  }
  std::ranges::sort(deletes, {}, &PlacedItem::slot);
  RETURN_IF_ERROR(WriteAll(deletes, Existing::kReplaced));
  std::vector<PlacedItem> placed = Place(std::move(puts));
  return WriteAll(placed, Existing::kReplaced);
}

Status RecordSink::WriteAll(std::span<PlacedItem> placed, Existing existing) const {
  client::Transaction batch;
  size_t batch_bytes = 0;
  SlotId slot;
  for (auto& [its_slot, item, deletes] : placed) {
    const size_t bytes = item.key.size() + item.record.value.size();
    if (bytes > kSinkBytesMax && !deletes) {
      RETURN_IF_ERROR(Write(batch, existing));
      batch_bytes = 0;
      RETURN_IF_ERROR(WriteLarge(std::move(item), existing));
      continue;
    }
    const bool is_full =
        batch_bytes + bytes > kSinkBytesMax || batch.then_ops.size() >= kSinkItemsMax;
    if (is_full || its_slot != slot) {
      RETURN_IF_ERROR(Write(batch, existing));
      batch_bytes = 0;
      slot = its_slot;
    }
    batch_bytes += bytes;
    client::Op& op = batch.then_ops.emplace_back();
    if (deletes) op.kind = client::Op::Kind::kDelete;
    op.key = std::move(item.key);
    op.value = std::move(item.record.value);
    op.codec = item.record.codec;
    op.ttl_ms = item.record.ttl_ms;
  }
  return Write(batch, existing);
}

Result<bool> RecordSink::End() {
  std::optional<client::ScanItem> volume;
  std::vector<PlacedItem> clients;
  {
    const MutexLock lock(mutex_);
    volume.swap(volume_);
    clients.swap(clients_);
  }
  if (!volume) {
    RETURN_IF_ERROR(WriteAll(clients, Existing::kReplaced));
    return false;
  }
  state::Encoded value{std::move(volume->record.value), volume->record.codec};
  RETURN_IF_ERROR(target_.kv->Put(volume->key, std::move(value), std::nullopt));
  return true;
}

}  // namespace metaring::ctl
