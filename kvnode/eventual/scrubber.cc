// SPDX-License-Identifier: Apache-2.0
#include "kvnode/eventual/scrubber.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "kvnode/eventual/inspection.h"
#include "kvnode/eventual/lww_history.h"

namespace metaring::eventual {
namespace {

constexpr size_t kTurnBytes = 256 << 10;  // a turn delays the clients' requests
constexpr size_t kRowCostBytes = 128;     // in addition to its size
constexpr size_t kSlotCostBytes = 256;
constexpr int64_t kScrubBurstMillis = 100;
constexpr size_t kInspectionsMax = 64;
// The pause before a repeated pass is at least this many times its duration.
constexpr int64_t kPauseFactor = 10;
constexpr int64_t kNever = INT64_MAX;

// What one step of a check has read.
struct Batch {
  uint64_t records = 0;
  size_t bytes = kSlotCostBytes;
  bool has_new_damage = false;
  bool is_last = false;
  std::vector<Bytes> damaged{};  // keys that were marked before
  std::vector<Bytes> to_trim{};
};

Batch ReadBatch(Context& context, Replica& replica, size_t bytes_max) {
  const KeyspaceLayout& keyspace = *context.layout->Find(replica.scope.keyspace);
  Audit& audit = replica.audit.value();
  Batch batch;
  const auto cursor = context.journal.view().NewCursor();
  cursor->Seek(RowKey(replica.scope, RowKind::kRecord, audit.next),
               PrefixEnd(RowKey(replica.scope, RowKind::kRecord)));
  for (; cursor->Valid() && (batch.records == 0 || batch.bytes < bytes_max); cursor->Next()) {
    const ByteView key = cursor->key().substr(kRowPrefixBytes);
    ++batch.records;
    batch.bytes += kRowCostBytes + key.size();
    audit.next.assign(key).push_back('\0');
    if (cursor->value() == kDamagedRow) {
      batch.damaged.emplace_back(key);
      continue;
    }
    const auto stored = context.replicas.Decode(replica, key, cursor->value());
    batch.has_new_damage = !stored;
    if (!stored) return batch;
    batch.bytes += stored->record.ValueBytes();
    audit.digests[LeafOf(key)] ^= stored->digest;
    replica.newest = std::max(replica.newest, stored->record.stamp());
    if (!keyspace.accepts_imports &&
        HasExcessHistory(stored->record, keyspace.info.options.history, context.Wall())) {
      batch.to_trim.emplace_back(key);
    }
  }
  context.journal.Check(cursor->status());
  batch.is_last = !cursor->Valid();
  return batch;
}

void Trim(Context& context, Replica& replica, const Bytes& key) {
  const HistoryPolicy& policy = context.layout->Find(replica.scope.keyspace)->info.options.history;
  const std::optional<StoredRecord> old = context.replicas.Load(replica, key);
  if (!old) return;
  quorum::Record record = old->record;
  quorum::Merge(record, UpdateOf(record, record.versions.front(), policy, context.Wall()));
  context.replicas.Replace(replica, key, *old, record);
}

bool MatchesTree(const Replica& replica, const Audit& audit) {
  for (size_t leaf = 0; leaf < kLeaves; ++leaf) {
    if (audit.digests[leaf] != replica.LeafDigest(leaf)) return false;
  }
  return true;
}

// Whether an intact replica lacks the key, and no other has any version of it.
bool IsAbsentElsewhere(const Context& context, const std::vector<ReplicaVersion>& versions) {
  bool has_witness = false;
  for (const ReplicaVersion& each : versions) {
    if (each.node == context.self || !context.layout->IsIn(each.node)) continue;
    if (!each.answered || each.damaged || each.stamp != 0) return false;
    has_witness = has_witness || (!each.filling && !each.incoming);
  }
  return has_witness;
}

}  // namespace

Scrubber::Pass Scrubber::PassOver(KeyspaceId keyspace) const {
  return {keyspace, 0, context_.layout->map().ring_size};
}

void Scrubber::OnLayout() {
  const Layout& layout = *context_.layout;
  const auto is_dropped = [&](const Pass& pass) { return layout.Find(pass.keyspace) == nullptr; };
  std::erase_if(urgent_, is_dropped);
  std::erase_if(background_, is_dropped);
  std::erase_if(keyspaces_, [&](const auto& each) { return layout.Find(each.first) == nullptr; });
  for (const auto& [id, keyspace] : layout.keyspaces()) {
    const uint32_t epoch = keyspace.info.options.history.epoch;
    const auto [entry, is_new] = keyspaces_.try_emplace(id, Keyspace{.history_epoch = epoch});
    // The policy may have changed while this node was down, so such a keyspace gets a first pass.
    if (is_new && epoch == 0 && context_.options.scrub_interval_ms == 0) {
      entry->second.next_pass_ms = kNever;
    }
    if (std::exchange(entry->second.history_epoch, epoch) != epoch) urgent_.push_back(PassOver(id));
    for (size_t index = 0; layout.map().eventual.next && index < keyspace.slots->size(); ++index) {
      const SlotReplicas& sets = (*keyspace.slots)[index];
      if (sets.next.empty() || !sets.Contains(context_.self)) continue;
      context_.RequireCheck(context_.replicas.Of({id, SlotId(static_cast<uint16_t>(index))}));
    }
  }
  next_plan_ms_ = 0;
}

void Scrubber::StartRepair(KeyspaceId keyspace) {
  std::erase_if(urgent_, [&](const Pass& each) { return each.keyspace == keyspace; });
  urgent_.push_back(PassOver(keyspace));
  urgent_.back().is_repair = true;
  keyspaces_.at(keyspace).repair = {.running = true};
}

void Scrubber::Tick() {
  const int64_t now = context_.NowMillis();
  const int64_t elapsed = std::min(now - std::exchange(last_tick_ms_, now), kScrubBurstMillis);
  const int64_t bytes_per_milli = context_.options.scrub_bytes_per_second / 1'000;
  background_budget_ =
      std::min(background_budget_ + elapsed * bytes_per_milli, kScrubBurstMillis * bytes_per_milli);
  if (now < next_plan_ms_) return;
  next_plan_ms_ = now + kRetryMillis;
  for (auto& [id, keyspace] : keyspaces_) {
    if (keyspace.next_pass_ms > now) continue;
    keyspace.next_pass_ms = kNever;
    background_.push_back(PassOver(id));
    background_.back().is_periodic = true;
  }
  std::erase_if(recheck_at_ms_, [&](const auto& each) {
    const auto& [scope, at_ms] = each;
    if (at_ms > now) return false;
    if (context_.layout->IsReplica(scope, context_.self) &&
        context_.replicas.Of(scope).damaged > 0) {
      background_.push_front({scope.keyspace, scope.slot.value(), scope.slot.value() + 1U});
    }
    return true;
  });
}

bool Scrubber::HasBudget() const {
  return turn_bytes_ < kTurnBytes;
}

bool Scrubber::Work() {
  if (context_.journal.IsStalled()) return false;
  turn_bytes_ = 0;
  std::set<Scope>& required = context_.checks_required;
  while (!required.empty() && HasBudget()) {
    const Scope scope = *required.begin();
    CheckProgress ignored;
    if (!context_.layout->IsReplica(scope, context_.self) ||
        Step(context_.replicas.Of(scope), ignored)) {
      required.erase(scope);
    }
  }
  while (!urgent_.empty() && HasBudget()) Advance(urgent_);
  while (!background_.empty() && HasBudget() && background_budget_ > 0) {
    const size_t before = turn_bytes_;
    Advance(background_);
    background_budget_ -= static_cast<int64_t>(turn_bytes_ - before);
  }
  return !required.empty() || !urgent_.empty() || (!background_.empty() && background_budget_ > 0);
}

void Scrubber::Advance(std::deque<Pass>& passes) {
  Pass& pass = passes.front();
  if (pass.busy_since_ms == 0) pass.busy_since_ms = context_.NowMillis();
  const Scope scope{pass.keyspace, SlotId(static_cast<uint16_t>(pass.next))};
  if (context_.layout->IsReplica(scope, context_.self)) {
    Replica& replica = context_.replicas.Of(scope);
    // A check that is already under way has read some records before this pass was asked for.
    if (!std::exchange(pass.is_in_slot, true) && &passes == &urgent_) replica.audit.reset();
    CheckProgress ignored;
    if (!Step(replica, pass.is_repair ? keyspaces_.at(pass.keyspace).repair : ignored)) return;
  }
  pass.is_in_slot = false;
  if (++pass.next < pass.end) return;
  Conclude(pass);
  passes.pop_front();
}

void Scrubber::Conclude(const Pass& pass) {
  Keyspace& keyspace = keyspaces_.at(pass.keyspace);
  if (pass.is_repair) keyspace.repair.running = false;
  const int64_t now = context_.NowMillis();
  if (pass.is_periodic && context_.options.scrub_interval_ms > 0) {
    keyspace.next_pass_ms =
        std::min(keyspace.next_pass_ms, now + context_.options.scrub_interval_ms);
  }
  // Versions go on ageing after the pass.
  const int64_t keep_for_ms =
      context_.layout->Find(pass.keyspace)->info.options.history.keep_for_ms;
  const auto is_queued = [&](const Pass& each) {
    return each.keyspace == pass.keyspace && each.is_periodic && &each != &pass;
  };
  if (keep_for_ms == 0 || std::ranges::any_of(background_, is_queued)) return;
  const int64_t pause = std::max({keep_for_ms / 2, context_.options.anti_entropy_interval_ms,
                                  kPauseFactor * (now - pass.busy_since_ms)});
  keyspace.next_pass_ms = std::min(keyspace.next_pass_ms, now + pause);
}

bool Scrubber::Step(Replica& replica, CheckProgress& progress) {
  if (!replica.audit) {
    replica.audit = Audit{context_.layout->Find(replica.scope)->fingerprint, context_.NowMillis()};
  }
  const Batch batch = ReadBatch(context_, replica, kTurnBytes - turn_bytes_);
  turn_bytes_ += batch.bytes;
  context_.counters.scrubbed_bytes += batch.bytes - kSlotCostBytes;
  progress.records += batch.records;
  // After a restart, the damaged records that were marked before have yet to be counted.
  if (batch.has_new_damage || (!batch.damaged.empty() && replica.damaged == 0)) {
    progress.damage_found += context_.replicas.Recount(replica);
    context_.FillIfComplete(replica);
    return false;
  }
  for (const Bytes& key : batch.to_trim) Trim(context_, replica, key);
  for (const Bytes& key : batch.damaged) DropIfNeverWritten(replica.scope, key);
  if (!batch.damaged.empty()) {
    replica.damaged_key = batch.damaged.front().substr(0, kDamagedKeyBytesMax);
  }
  if (!batch.is_last) return false;

  const Audit audit = std::exchange(replica.audit, std::nullopt).value();
  if (!MatchesTree(replica, audit)) progress.damage_found += context_.replicas.Recount(replica);
  replica.checked_for = audit.fingerprint;
  if (replica.damaged > 0) {
    const int64_t now = context_.NowMillis();
    recheck_at_ms_[replica.scope] =
        now + std::max(kRetryMillis, kPauseFactor * (now - audit.started_ms));
  }
  return true;
}

// No peer will send a key that it does not have: one whose name was damaged, or a write at level
// one that never left this node. If several copies are damaged, reads of the key go on failing.
void Scrubber::DropIfNeverWritten(Scope scope, const Bytes& key) {
  if (inspections_ == kInspectionsMax) return;
  ++inspections_;
  InspectKey(context_, scope.keyspace, key,
             [this, scope, key](const Result<std::vector<ReplicaVersion>>& versions) {
               --inspections_;
               if (!versions || !context_.layout->IsReplica(scope, context_.self)) return;
               const bool is_misplaced =
                   context_.layout->ScopeOf(*context_.layout->Find(scope.keyspace), key) != scope;
               if (!is_misplaced && !IsAbsentElsewhere(context_, *versions)) return;
               Replica& replica = context_.replicas.Of(scope);
               const StoredRecord old = context_.replicas.LoadOrDiscard(replica, key);
               if (!old.was_damaged) return;
               context_.replicas.Replace(replica, key, old, {});
               // Without another replica, nothing shows which key this was.
               if (versions->size() == 1)
                 context_.replicas.MarkUnfilled(replica, Loss::kUnknownKeys);
             });
}

}  // namespace metaring::eventual
