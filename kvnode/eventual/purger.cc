// SPDX-License-Identifier: Apache-2.0
#include "kvnode/eventual/purger.h"

#include <algorithm>
#include <utility>

#include "kvnode/base/plant.h"
#include "kvnode/placement/cluster_version.h"

namespace metaring::eventual {
namespace {

constexpr size_t kTombstonesPerBatch = 2048;

}  // namespace

void Purger::OnLayout(bool epoch_changed) {
  Abandon();
  round_.clear();
  if (!epoch_changed) return;
  context_.exchange.Cancel(std::exchange(census_calls_, {}));
  confirmed_.clear();
  context_.no_strays_since.reset();
  next_census_ms_ = 0;
}

void Purger::Abandon() {
  if (batch_) context_.exchange.Cancel(batch_->calls);
  batch_.reset();
}

void Purger::Tick() {
  if (context_.layout->keyspaces().empty()) return;
  const placement::EventualPlacement& placed = context_.layout->map().eventual;
  const int64_t now = context_.NowMillis();
  if (!context_.no_strays_since) {
    if (!placed.next && now >= next_census_ms_) TakeCensus();
    if (!placed.strays) return;
  }
  if (round_.empty() && !batch_ && now >= next_round_ms_) {
    next_round_ms_ = now + context_.options.anti_entropy_interval_ms;
    PlanRound();
  }
  if (!batch_) StartNextBatch();
}

void Purger::TakeCensus() {
  // It would take a connection between every two nodes. The leader of the map hears from all.
  const placement::ClusterMap& map = context_.layout->map();
  if (context_.HasManyPeers() && map.version >= placement::kClusterVersion3) {
    const auto& strays = map.eventual.strays;
    if (strays && strays->empty()) context_.no_strays_since = context_.Wall();
    return;
  }
  next_census_ms_ = context_.NowMillis() + kRetryMillis;
  context_.exchange.Cancel(std::exchange(census_calls_, {}));
  bool is_complete = true;
  for (const auto& member : context_.layout->members()) {
    const NodeId node = member.first;
    if (confirmed_.contains(node) || IsPlanted(Plant::kStraysIgnored)) continue;
    is_complete = false;
    if (!context_.IsReachable(node)) continue;
    census_calls_.push_back(context_.exchange.Call<CensusReply>(
        node, CensusRequest(), 0, kRetryMillis, [this, node](const CensusReply* reply) {
          if (reply != nullptr && reply->epoch == context_.layout->epoch() &&
              !reply->holds_stray_data) {
            confirmed_.insert(node);
          }
        }));
  }
  if (is_complete) context_.no_strays_since = context_.Wall();
}

bool Purger::MayPurge(Scope scope) const {
  return context_.layout->Find(scope)->next.empty() && !context_.MayHaveStrays(scope);
}

void Purger::PlanRound() {
  for (const auto& [id, keyspace] : context_.layout->keyspaces()) {
    // A tombstone is part of its key's history, which only an age limit ends.
    const HistoryPolicy& history = keyspace.info.options.history;
    if ((history.IsOn() && history.keep_for_ms == 0) || keyspace.accepts_imports) continue;
    for (size_t index = 0; index < keyspace.slots->size(); ++index) {
      const std::vector<NodeId>& replicas = (*keyspace.slots)[index].current;
      const Scope scope{id, SlotId(static_cast<uint16_t>(index))};
      if (!replicas.empty() && replicas.front() == context_.self &&
          context_.replicas.Of(scope).tombstones > 0 && MayPurge(scope)) {
        round_.push_back(scope);
      }
    }
  }
}

std::vector<KeyedRecord> Purger::Collect(Batch& batch) {
  const int64_t age_ms = std::max<int64_t>(
      context_.options.tombstone_age_min_ms,
      context_.layout->Find(batch.scope.keyspace)->info.options.history.keep_for_ms);
  const quorum::Stamp wall = context_.Wall();
  const quorum::Stamp old_enough = wall - std::min(wall, static_cast<uint64_t>(age_ms) * 1'000);
  std::vector<Bytes> rows;
  size_t bytes = 0;
  const auto cursor = context_.journal.view().NewCursor();
  for (cursor->Seek(RowKey(batch.scope, RowKind::kTombstone),
                    TombstoneKey(batch.scope, "", old_enough));
       cursor->Valid() && rows.size() < kTombstonesPerBatch && bytes < kBatchBytes;
       cursor->Next()) {
    bytes += rows.emplace_back(cursor->key()).size();
  }
  context_.journal.Check(cursor->status());
  batch.has_more = cursor->Valid();

  std::vector<KeyedRecord> records;
  for (const Bytes& row : rows) {
    Reader reader(ByteView(row).substr(kRowPrefixBytes));
    const quorum::Stamp stamp = reader.BigU64();
    const Bytes key(reader.rest());
    StoredRecord stored = context_.replicas.LoadOrDiscard(context_.replicas.Of(batch.scope), key);
    if (!stored.record.IsTombstone() || stored.record.stamp() != stamp) {
      context_.journal.Delete(row);  // left behind by a damaged record
      continue;
    }
    batch.highest = stamp;
    batch.tombstones.push_back({key, stored.digest});
    records.push_back({key, std::move(stored.record)});
  }
  return records;
}

void Purger::StartNextBatch() {
  while (!round_.empty() && !context_.journal.IsStalled()) {
    Batch batch{.scope = round_.front()};
    round_.pop_front();
    std::vector<NodeId> replicas = context_.layout->Find(batch.scope)->all;
    const size_t down =
        std::erase_if(replicas, [this](NodeId node) { return !context_.IsReachable(node); });
    if (down > 0 && !IsPlanted(Plant::kPurgeUnconfirmed)) continue;
    const std::vector<KeyedRecord> records = Collect(batch);
    if (records.empty()) continue;
    batch.replicas = std::move(replicas);
    batch_ = std::move(batch);
    return AskToConfirm(records);
  }
}

void Purger::AskToConfirm(const std::vector<KeyedRecord>& records) {
  batch_->generation = context_.replicas.Of(batch_->scope).generation;
  batch_->awaited = batch_->replicas.size();
  StoreRequest request{context_.HeadOf(batch_->scope), records};
  // Without a fingerprint, a replica that knows of a later move refuses even if the slot has the
  // same replicas again. That move may have left a stray of which this node's map knows nothing.
  request.head.fingerprint = 0;
  size_t bytes = 0;
  for (const KeyedRecord& each : records) bytes += each.key.size() + each.record.ValueBytes();
  for (const NodeId node : batch_->replicas) {
    batch_->calls.push_back(context_.exchange.Call<SlotReply>(
        node, request, context_.replicas.Of(batch_->scope).written,
        Context::Allowing(context_.RequestTimeoutMillis(), bytes),
        [this](const SlotReply* reply) { OnConfirmed(reply); }));
  }
}

void Purger::OnConfirmed(const SlotReply* reply) {
  if (reply != nullptr) context_.Adopt(batch_->scope, *reply);
  if (reply == nullptr || reply->verdict != Verdict::kOk) return Abandon();
  if (--batch_->awaited > 0) return;

  const Scope scope = batch_->scope;
  Replica& replica = context_.replicas.Of(scope);
  if (batch_->generation % 2 == 0) {
    context_.replicas.Adopt(replica, batch_->generation + 1, 0);
    return AskToConfirm({});
  }
  context_.replicas.Adopt(replica, batch_->generation + 1, batch_->highest);
  const PurgeRequest request{context_.HeadOf(scope), std::move(batch_->tombstones)};
  batch_->calls.clear();
  for (const NodeId node : context_.layout->Find(scope)->all) {
    const auto on_purged = [this, node](const SlotReply*) {
      if (node != context_.self) return;
      if (batch_->has_more) round_.push_back(batch_->scope);
      batch_.reset();
      StartNextBatch();
    };
    const CallId call = context_.exchange.Call<SlotReply>(
        node, request, replica.written, context_.RequestTimeoutMillis(), on_purged);
    if (node == context_.self) batch_->calls.push_back(call);
  }
}

}  // namespace metaring::eventual
