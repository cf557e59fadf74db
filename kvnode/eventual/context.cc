// SPDX-License-Identifier: Apache-2.0
#include "kvnode/eventual/context.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "kvnode/base/plant.h"
#include "kvnode/eventual/refill.h"

namespace metaring::eventual {
namespace {

uint64_t Micros(int64_t millis) {
  return static_cast<uint64_t>(millis) * 1'000;
}

bool HasValueUpTo(Context& context, const Replica& replica, quorum::Stamp stamp) {
  const store::View& view = context.journal.view();
  const auto cursor = view.NewCursor();
  const auto is_old = [stamp](const quorum::Version& each) { return each.stamp <= stamp; };
  for (cursor->SeekPrefix(RowKey(replica.scope, RowKind::kRecord)); cursor->Valid();
       cursor->Next()) {
    const auto stored =
        DecodeRows(view, replica.scope, cursor->key().substr(kRowPrefixBytes), cursor->value());
    if (stored && stored->record.HasValue() &&
        std::ranges::any_of(stored->record.versions, is_old)) {
      return true;
    }
  }
  context.journal.Check(cursor->status());
  return false;
}

// A peer reaches an even generation only after every replica has the odd one before it on disk
// (purger.h). A new or wiped replica is in generation 0 without having missed anything.
bool HasMissedPurge(Context& context, const Replica& replica, uint64_t generation,
                    quorum::Stamp purged) {
  if (replica.generation + 1 >= generation - generation % 2) return false;
  if (IsPlanted(Plant::kPurgeUnconfirmed) || IsPlanted(Plant::kStraysIgnored)) return false;
  const SlotReplicas* sets = context.layout->Find(replica.scope);
  const bool is_established = replica.generation > 0 || replica.is_outdated ||
                              (replica.filled && sets != nullptr && sets->IsCurrent(context.self));
  return is_established && HasValueUpTo(context, replica, purged);
}

// Whether `record` is the one that was damaged, or was written after it. An older one would hide
// that the replica has lost a write.
bool RestoresDamaged(const Context& context, const Replica& replica, const Bytes& key,
                     const quorum::Record& record) {
  return record.stamp() > std::max(replica.newest_at_damage, context.started) ||
         replica.damaged_digests.contains(EncodeRows(key, record).digest);
}

Verdict StoreOne(Context& context, Replica& replica, const Bytes& key, quorum::Record record,
                 Sender sender) {
  if (context.journal.IsStalled()) return Verdict::kNoSpace;
  const StoredRecord old = context.replicas.LoadOrDiscard(replica, key);
  const quorum::Stamp stamp = record.stamp();
  const bool is_key_ahead = context.IsFuture(old.record.stamp());
  if (!context.stamps.Observe(stamp, context.Wall()) && !sender.clock_agrees && !is_key_ahead) {
    ++context.counters.stamps_refused;
    return Verdict::kTooFarAhead;
  }
  const bool has_value = record.HasValue();
  const quorum::Actor actor = record.versions.empty() ? 0 : record.versions.front().actor;
  quorum::Record merged = old.record;
  if (quorum::Merge(merged, std::move(record))) {
    // The record of a deleted sibling still has values, but needs no space.
    const bool grows = old.record.IsAbsent() || merged.ValueBytes() > old.record.ValueBytes();
    if (has_value && grows && !old.was_damaged && context.journal.IsFull())
      return Verdict::kNoSpace;
    if (old.was_damaged && replica.IsIntact() && !RestoresDamaged(context, replica, key, merged)) {
      context.replicas.MarkUnfilled(replica, Loss::kUnknownKeys);
    }
    context.replicas.Replace(replica, key, old, merged);
  }
  // A coordinator that has missed the future stamp must not acknowledge a write that loses to it.
  // If this node's clock is still wrong, it cannot tell which stamps are in the future.
  const bool may_be_later = sender.clock_differs || (is_key_ahead && context.IsRecent(stamp));
  const bool loses = may_be_later && merged.seen.entries().empty() &&
                     (merged.stamp() != stamp || merged.versions.front().actor != actor);
  return loses && sender.is_replica ? Verdict::kTooFarAhead : Verdict::kOk;
}

}  // namespace

Context::Context(const Parts& parts, const Options& settings)
    : self(parts.self),
      options(settings),
      host(parts.host),
      clock(parts.clock),
      started(Wall()),
      stamps(Micros(settings.skew_max_ms)),
      journal(parts.log, parts.store, parts.host),
      replicas(journal, counters, parts.seed),
      exchange(parts, counters) {}

Result<const KeyspaceLayout*> Context::FindKeyspace(KeyspaceId keyspace) const {
  if (const KeyspaceLayout* found = layout ? layout->Find(keyspace) : nullptr) return found;
  if (layout && layout->IsDropped(keyspace)) {
    return Fail(ErrorCode::kNotFound,
                fmt::format("there is no eventual keyspace with id {}", keyspace.value()));
  }
  return Fail(ErrorCode::kUnavailable,
              "this node has not received the current cluster map yet; try again");
}

SlotHead Context::HeadOf(Scope scope) {
  const SlotReplicas& sets = *layout->Find(scope);
  SlotHead head{.scope = scope, .epoch = layout->epoch(), .fingerprint = sets.fingerprint};
  if (sets.Contains(self)) {
    head.generation = replicas.Of(scope).generation;
    head.purged = replicas.Of(scope).purged;
  }
  return head;
}

bool Context::Accepts(const SlotHead& head) {
  epoch_seen = std::max(epoch_seen, head.epoch);
  if (head.fingerprint == 0 && head.epoch < epoch_seen) return false;
  const SlotReplicas* sets = layout->Find(head.scope);
  return sets != nullptr && sets->Contains(self) &&
         (head.epoch >= layout->epoch() || head.fingerprint == sets->fingerprint);
}

Verdict Context::Store(Replica& replica, uint64_t generation, std::vector<KeyedRecord>&& records,
                       Sender sender) {
  if (generation < replica.generation && !IsPlanted(Plant::kPurgeUnfenced)) {
    return Verdict::kOldGeneration;
  }
  const KeyspaceLayout& keyspace = *layout->Find(replica.scope.keyspace);
  Verdict verdict = Verdict::kOk;
  for (auto& [key, record] : records) {
    if (record.IsAbsent()) continue;
    if (record.seen.entries().empty() == keyspace.HasSiblings() ||
        layout->ScopeOf(keyspace, key) != replica.scope) {
      ++counters.packets_malformed;
      verdict = Verdict::kDamaged;
    } else if (const Verdict one = StoreOne(*this, replica, key, std::move(record), sender);
               one != Verdict::kOk) {
      verdict = one;
    }
  }
  return verdict;
}

CallId Context::Push(NodeId peer, Scope scope, std::vector<KeyedRecord> records,
                     std::function<void(const SlotReply*)> done, bool wait_for_disk) {
  size_t bytes = 0;
  for (const KeyedRecord& each : records) bytes += each.key.size() + each.record.ValueBytes();
  const Replica& replica = replicas.Of(scope);
  SlotHead head = HeadOf(scope);
  head.generation = replica.generation;  // also of a slot that this node is handing over
  head.purged = replica.purged;
  return exchange.Call<SlotReply>(peer, StoreRequest{head, std::move(records)},
                                  wait_for_disk ? replica.written : 0, TimeoutMillisFor(bytes),
                                  [this, scope, callback = std::move(done)](SlotReply* reply) {
                                    if (reply == nullptr) return callback(nullptr);
                                    Adopt(scope, *reply);
                                    reply->is_unordered = reply->verdict == Verdict::kUnordered;
                                    if (reply->is_unordered) reply->verdict = Verdict::kOk;
                                    callback(reply);
                                  });
}

void Context::Adopt(Scope scope, const SlotReply& reply) {
  if (layout->IsReplica(scope, self)) {
    Adopt(replicas.Of(scope), reply.generation, reply.purged);
  }
}

void Context::Adopt(Replica& replica, uint64_t generation, quorum::Stamp purged) {
  if (!HasMissedPurge(*this, replica, generation, purged)) {
    return replicas.Adopt(replica, generation, purged);
  }
  journal.Check(Fail(ErrorCode::kCorrupt,
                     fmt::format("the store of the eventual keyspaces is an older copy: slot {} of "
                                 "keyspace {} may hold keys that were deleted since",
                                 replica.scope.slot.value(), replica.scope.keyspace.value())));
}

bool Context::RequireCheck(const Replica& replica) {
  if (replica.checked_for == layout->Find(replica.scope)->fingerprint) return true;
  checks_required.insert(replica.scope);
  return false;
}

void Context::FillIfComplete(Replica& replica) {
  if (replica.filled) return;
  const Refill refill = JudgeRefill(replica, *layout->Find(replica.scope), self);
  if (refill == Refill::kComplete || !layout->IsUsed(replica.scope)) {
    replicas.MarkFilled(replica);
  } else if (refill == Refill::kLost && options.gives_up_lost_slots) {
    ++counters.slots_given_up;
    replicas.MarkFilled(replica);
  }
}

quorum::Stamp Context::AgreedAt(const Replica& replica) const {
  quorum::Stamp agreed = Wall();
  const std::vector<NodeId>& replicas_of_slot = layout->Find(replica.scope)->all;
  if (replica.received.size() + 1 < replicas_of_slot.size()) return 0;
  for (const NodeId peer : replicas_of_slot) {
    if (peer == self) continue;
    const auto received = replica.received.find(peer);
    agreed = std::min(agreed, received == replica.received.end() ? 0 : received->second);
  }
  return agreed;
}

// A write that a peer accepts after `agreed` has a stamp from no earlier than one retry period
// before that, by a clock that may differ from the client's and from this node's.
quorum::Stamp Context::SettledAt(const Replica& replica) const {
  const quorum::Stamp agreed = AgreedAt(replica);
  const uint64_t margin = Micros(options.replay_age_max_ms + 2 * options.skew_max_ms);
  if (!no_strays_since || agreed < *no_strays_since + Micros(options.skew_max_ms)) return 0;
  // An import can have any stamp, so only an agreement after the restore counts.
  const KeyspaceId keyspace = replica.scope.keyspace;
  const auto restored = restored_at.find(keyspace);
  if (layout->Find(keyspace)->info.options.filled_from != 0 ||
      (restored != restored_at.end() && agreed < restored->second + Micros(options.skew_max_ms))) {
    return 0;
  }
  return agreed > margin ? agreed - margin : 0;
}

}  // namespace metaring::eventual
