// SPDX-License-Identifier: Apache-2.0
#include "kvnode/eventual/replica_service.h"

#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "kvnode/placement/cluster_version.h"
#include "kvnode/state/read.h"

namespace metaring::eventual {
namespace {

// The rows that one RangesRequest may visit. The remaining ranges are reported as different.
constexpr size_t kRangeRowsMax = 32'768;

// The local replica, if the sender agrees that this node is one.
Replica* Admit(Context& context, const SlotHead& head) {
  if (!context.Accepts(head)) return nullptr;
  Replica& replica = context.replicas.Of(head.scope);
  context.Adopt(replica, head.generation, head.purged);
  return &replica;
}

SlotReply ReplyOf(const Replica* replica, Verdict verdict = Verdict::kOk) {
  if (replica == nullptr) return {.verdict = Verdict::kOtherMap};
  return {verdict, replica->generation, replica->purged};
}

uint64_t WrittenOf(const Replica* replica) {
  return replica == nullptr ? 0 : replica->written;
}

// Reads of the key fail here until another replica or a client has replaced the record.
Verdict OnDamage(Context& context, Replica& replica, const Bytes& key) {
  context.replicas.LoadOrDiscard(replica, key);
  context.FillIfComplete(replica);
  return Verdict::kDamaged;
}

// `bytes` counts the values of the whole reply.
Verdict ReadKeys(Context& context, Replica& replica, const std::vector<Bytes>& keys,
                 bool with_history, SlotAnswer& answer, size_t& bytes) {
  for (const Bytes& key : keys) {
    if (bytes > 2 * state::kReadBytesMax) return Verdict::kTooBig;
    std::optional<StoredRecord> stored = context.replicas.Load(replica, key);
    if (!stored) return OnDamage(context, replica, key);
    if (!with_history) stored->record.history.older.clear();
    bytes += stored->record.ValueBytes();
    answer.records.push_back(std::move(stored->record));
    answer.digests.push_back(stored->digest);
  }
  return Verdict::kOk;
}

// An unfilled replica serves no record, but it knows which ones are damaged.
Verdict RefusalOf(Context& context, const Replica& replica, const std::vector<Bytes>& keys) {
  const auto is_damaged = [&](const Bytes& key) { return !context.replicas.Load(replica, key); };
  return replica.only_damaged && std::ranges::any_of(keys, is_damaged) ? Verdict::kDamaged
                                                                       : Verdict::kFilling;
}

struct SlotCursor {
  size_t index = 0;  // in the request
  std::unique_ptr<store::Cursor> cursor{};

  ByteView key() const { return cursor->key().substr(kRowPrefixBytes); }
};

std::vector<SlotCursor> OpenCursors(Context& context, const ReadRequest& request,
                                    const ReadReply& reply) {
  std::vector<SlotCursor> cursors;
  for (size_t i = 0; i < request.slots.size(); ++i) {
    const Scope scope = request.slots[i].head.scope;
    if (reply.slots[i].reply.verdict != Verdict::kOk) continue;
    auto cursor = context.journal.view().NewCursor();
    cursor->Seek(RowKey(scope, RowKind::kRecord, request.begin),
                 request.end.empty() ? PrefixEnd(RowKey(scope, RowKind::kRecord))
                                     : RowKey(scope, RowKind::kRecord, request.end));
    context.journal.Check(cursor->status());
    if (cursor->Valid()) cursors.push_back({i, std::move(cursor)});
  }
  return cursors;
}

void ScanSlots(Context& context, const ReadRequest& request, ReadReply& reply) {
  std::vector<SlotCursor> heap = OpenCursors(context, request, reply);
  const auto later = [](const SlotCursor& a, const SlotCursor& b) { return a.key() > b.key(); };
  std::ranges::make_heap(heap, later);
  const size_t limit = std::min<uint64_t>(request.limit, state::kScanLimitMax);
  size_t bytes = 0;
  size_t live = 0;
  while (!heap.empty()) {
    std::ranges::pop_heap(heap, later);
    const SlotCursor& first = heap.back();
    Bytes key(first.key());
    if (live == limit || reply.scanned.size() == 2 * state::kScanLimitMax ||
        bytes >= state::kScanBytesMax) {
      reply.next = std::move(key);
      return;
    }
    Replica& replica = context.replicas.Of(request.slots[first.index].head.scope);
    auto stored = context.replicas.Decode(replica, key, first.cursor->value());
    if (!stored) {
      reply.slots[first.index].reply.verdict = OnDamage(context, replica, key);
      heap.pop_back();
      continue;
    }
    if (!request.with_history) stored->record.history.older.clear();
    if (request.keys_only) {
      for (quorum::Version& version : stored->record.versions) version.value = Bytes();
    }
    bytes += key.size() + stored->record.ValueBytes();
    live += stored->record.HasValue() ? 1 : 0;
    reply.scanned.push_back({std::move(key), std::move(stored->record)});
    first.cursor->Next();
    context.journal.Check(first.cursor->status());
    if (first.cursor->Valid()) {
      std::ranges::push_heap(heap, later);
    } else {
      heap.pop_back();
    }
  }
}

// Notes that the replica has what `peer` had at `started`.
void Credit(Context& context, Replica& replica, NodeId peer, quorum::Stamp started) {
  const SlotReplicas& sets = *context.layout->Find(replica.scope);
  if (!sets.Contains(peer)) return;
  quorum::Stamp& received = replica.received[peer];
  received = context.IsFuture(received) ? started : std::max(received, started);
  context.FillIfComplete(replica);
}

bool IsHandover(const Context& context, Scope scope, NodeId sender) {
  const SlotReplicas& sets = *context.layout->Find(scope);
  return !sets.next.empty() || !sets.Contains(sender);
}

char CompareRange(store::Cursor& cursor, const RangesRequest& request, const KeyRange& range,
                  size_t& rows) {
  const Scope scope = request.head.scope;
  const Bytes& last = range.last.empty() ? range.first : range.last;
  uint64_t digest = 0;
  bool is_empty = true;
  for (cursor.Seek(RowKey(scope, RowKind::kRecord, range.first),
                   RowKey(scope, RowKind::kRecord, last) + '\0');
       cursor.Valid(); cursor.Next()) {
    if (++rows > kRangeRowsMax) return kRangeDiffers;
    if ((request.leaves >> LeafOf(cursor.key().substr(kRowPrefixBytes)) & 1) == 0) continue;
    digest ^= DigestIn(cursor.value());
    is_empty = false;
  }
  if (is_empty) return kRangeEmpty;
  return digest == range.digest ? kRangeEqual : kRangeDiffers;
}

}  // namespace

void Serve(Context& context, const PeerClocks& clocks, const ClockWitness& witness, Caller caller,
           StoreRequest& request) {
  Replica* replica = Admit(context, request.head);
  Verdict verdict = Verdict::kOtherMap;
  // A replica that is new here does not know the generation yet, so it cannot refuse by that.
  if (replica != nullptr && (replica->saved || request.head.epoch >= context.layout->epoch())) {
    const bool is_lww = !context.layout->Find(replica->scope.keyspace)->HasSiblings();
    const Sender sender{.clock_agrees = clocks.Agrees(caller.node),
                        .clock_differs = is_lww && clocks.Differs(caller.node),
                        .is_replica = context.layout->IsReplica(replica->scope, caller.node)};
    verdict = context.Store(*replica, request.head.generation, std::move(request.records), sender);
    if (verdict == Verdict::kOk && (sender.clock_differs || witness.Doubts(replica->scope)) &&
        (caller.node == context.self ||
         context.layout->map().version >= placement::kClusterVersion3)) {
      verdict = Verdict::kUnordered;
    }
  }
  context.exchange.Reply(caller, ReplyOf(replica, verdict), WrittenOf(replica));
}

void Serve(Context& context, Caller caller, const ReadRequest& request) {
  ReadReply reply;
  uint64_t written = 0;
  size_t bytes = 0;
  for (const SlotRead& read : request.slots) {
    Replica* replica = Admit(context, read.head);
    SlotAnswer& answer = reply.slots.emplace_back();
    answer.reply = ReplyOf(replica);
    if (replica == nullptr) continue;
    written = std::max(written, replica->written);
    answer.settled = context.SettledAt(*replica);
    answer.reply.verdict = replica->filled ? ReadKeys(context, *replica, read.keys,
                                                      request.with_history, answer, bytes)
                                           : RefusalOf(context, *replica, read.keys);
  }
  if (request.limit > 0) ScanSlots(context, request, reply);
  context.exchange.Reply(caller, std::move(reply), written);
}

void Serve(Context& context, Caller caller, const CompareRequest& request) {
  // Equal fingerprints are not enough here: the sender must have stopped accepting writes that
  // were counted with an older map.
  const bool is_current = request.head.epoch >= context.layout->epoch();
  Replica* replica = is_current ? Admit(context, request.head) : nullptr;
  // The sender will drop its copy, so equal digests do not suffice: the records must be intact.
  if (replica != nullptr && IsHandover(context, replica->scope, caller.node) &&
      !context.RequireCheck(*replica)) {
    replica = nullptr;
  }
  CompareReply reply{.reply = ReplyOf(replica)};
  if (replica != nullptr) {
    reply.complete = request.root == replica->root || request.actor == replica->actor;
    if (reply.complete) {
      Credit(context, *replica, caller.node, request.started);
    } else {
      reply.actor = replica->actor;
      for (const Leaf& leaf : replica->leaves) AppendLittleU64(reply.leaves, leaf.digest);
    }
  }
  context.exchange.Reply(caller, std::move(reply), WrittenOf(replica));
}

void Serve(Context& context, Caller caller, const RangesRequest& request) {
  const Replica* replica = Admit(context, request.head);
  RangesReply reply{.reply = ReplyOf(replica)};
  if (replica != nullptr) {
    const auto cursor = context.journal.view().NewCursor();
    size_t rows = 0;
    for (const KeyRange& range : request.ranges) {
      reply.outcomes.push_back(CompareRange(*cursor, request, range, rows));
      context.journal.Check(cursor->status());
    }
  }
  context.exchange.Reply(caller, std::move(reply), WrittenOf(replica));
}

void Serve(Context& context, Caller caller, const PurgeRequest& request) {
  Replica* replica = Admit(context, request.head);
  if (replica != nullptr && !context.journal.IsStalled()) {
    for (const auto& [key, digest] : request.tombstones) {
      const std::optional<StoredRecord> stored = context.replicas.Load(*replica, key);
      if (!stored || stored->digest != digest || !stored->record.IsTombstone()) continue;
      context.replicas.Replace(*replica, key, *stored, {});
      ++context.counters.tombstones_purged;
    }
  }
  context.exchange.Reply(caller, ReplyOf(replica), WrittenOf(replica));
}

}  // namespace metaring::eventual
