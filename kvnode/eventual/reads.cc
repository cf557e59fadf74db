// SPDX-License-Identifier: Apache-2.0
#include "kvnode/eventual/reads.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <string>
#include <utility>

#include "kvnode/state/read.h"

namespace metaring::eventual {
namespace {

using Outcome = quorum::Tally::Outcome;

// Each reply is complete only below its own `next`, so the merged page ends at the lowest.
void MergeScanned(ScanResult& scan, ReadReply& reply) {
  if (!reply.next.empty() && (scan.next.empty() || reply.next < scan.next)) {
    scan.next = std::move(reply.next);
    scan.records.erase(scan.records.lower_bound(scan.next), scan.records.end());
  }
  for (auto& [key, record] : reply.scanned) {
    if (!scan.next.empty() && key >= scan.next) break;
    quorum::Merge(scan.records[std::move(key)], std::move(record));
  }
}

size_t ValueBytesOf(const ReadReply& reply) {
  size_t bytes = 0;
  for (const KeyedRecord& each : reply.scanned) bytes += each.record.ValueBytes();
  for (const SlotAnswer& answer : reply.slots) {
    for (const quorum::Record& record : answer.records) bytes += record.ValueBytes();
  }
  return bytes;
}

// Whether a purge could explain that the record lacks a write. A session must tell that from a
// write that only a former replica has. An lww version is always newer than the purged ones.
bool MayFollowPurge(const quorum::Record& record) {
  return record.IsAbsent() || !record.seen.entries().empty();
}

// If so many replicas have lost the slot that the others cannot refill them, says so.
std::optional<std::string> DescribeLoss(const Context& context, Scope scope, const Votes& votes) {
  const std::vector<NodeId>& replicas = context.layout->Find(scope)->current;
  std::vector<uint64_t> refused;
  for (const NodeId node : replicas) {
    if (!context.IsReachable(node)) return std::nullopt;
    if (votes.HasVoted(node) && !votes.HasAccepted(node)) refused.push_back(node.value());
  }
  if (!votes.HasRefusal(Verdict::kFilling) || votes.HasRefusal(Verdict::kDamaged) ||
      replicas.size() - refused.size() >= placement::SourcesNeeded(replicas.size())) {
    return std::nullopt;
  }
  return fmt::format(
      "slot {} of keyspace \"{}\" lost its data on node{} {}, and too few intact replicas are left "
      "to refill it; run `kvctl doctor`",
      scope.slot.value(), context.layout->Find(scope.keyspace)->info.name,
      refused.size() == 1 ? "" : "s", fmt::join(refused, ", "));
}

}  // namespace

void Reads::Get(const KeyspaceLayout& keyspace, placement::Consistency level,
                std::vector<Bytes> keys, Done<std::vector<ReadResult>> done, bool with_history) {
  Request request{.level = level, .got = std::move(done)};
  request.range.with_history = with_history;
  std::map<Scope, size_t> part_of;
  for (size_t i = 0; i < keys.size(); ++i) {
    const Scope scope = context_.layout->ScopeOf(keyspace, keys[i]);
    const auto [entry, is_new] = part_of.try_emplace(scope, request.parts.size());
    if (is_new) request.parts.push_back({.scope = scope});
    request.parts[entry->second].keys.push_back(i);
  }
  request.keys = std::move(keys);
  Start(std::move(request));
}

void Reads::GetRemains(const KeyspaceLayout& keyspace, placement::Consistency level, Bytes key,
                       Done<std::vector<ReadResult>> done) {
  Request request{.level = level, .got = std::move(done), .accepts_damage = true};
  request.parts.push_back({.scope = context_.layout->ScopeOf(keyspace, key), .keys = {0}});
  request.keys.push_back(std::move(key));
  Start(std::move(request));
}

void Reads::Scan(KeyspaceId keyspace, placement::Consistency level,
                 const std::vector<SlotId>& slots, ReadRequest range, Done<ScanResult> done) {
  Request request{.level = level, .range = std::move(range), .scanned = std::move(done)};
  for (const SlotId slot : slots) request.parts.push_back({.scope = {keyspace, slot}});
  Start(std::move(request));
}

void Reads::Start(Request request) {
  const uint64_t id = ++next_id_;
  request.timer = Timer(context_, 0);
  Restart(id, requests_.emplace_hint(requests_.end(), id, std::move(request))->second);
  Decide(id);
}

void Reads::Restart(uint64_t id, Request& request) {
  context_.exchange.Cancel(std::exchange(request.calls, {}));
  request.results.assign(request.keys.size(), {});
  request.scan = {};
  for (Part& part : request.parts) {
    part.votes.Clear();
    part.digests.clear();
    part.settled = 0;
  }
  Ask(id, request);
}

void Reads::Ask(uint64_t id, Request& request) {
  std::map<NodeId, std::vector<size_t>> parts_by_node;
  for (size_t i = 0; i < request.parts.size(); ++i) {
    Part& part = request.parts[i];
    const SlotReplicas& sets = *context_.layout->Find(part.scope);
    if (part.votes.Count(context_, request.level, quorum::Access::kRead, sets).outcome !=
        Outcome::kWaiting) {
      continue;
    }
    const bool at_one = request.level == placement::Consistency::kOne;
    part.asks_all = !at_one || !sets.IsCurrent(context_.self) || part.votes.HasVoted(context_.self);
    for (const NodeId node : at_one ? sets.current : sets.all) {
      if (part.votes.Awaits(context_, node) && (part.asks_all || node == context_.self)) {
        parts_by_node[node].push_back(i);
      }
    }
  }
  // A large reply extends the read's timer, and the other calls must last as long.
  const int64_t timeout_ms = context_.TimeoutMillisFor(2 * state::kReadBytesMax);
  for (auto& [node, parts] : parts_by_node) {
    ReadRequest message = request.range;
    for (const size_t i : parts) {
      SlotRead& read = message.slots.emplace_back();
      read.head = context_.HeadOf(request.parts[i].scope);
      read.head.generation = std::max(read.head.generation, request.parts[i].generation);
      read.head.purged = std::max(read.head.purged, request.parts[i].purged);
      for (const size_t key : request.parts[i].keys) read.keys.push_back(request.keys[key]);
    }
    request.calls.push_back(context_.exchange.Call<ReadReply>(
        node, std::move(message), 0, timeout_ms,
        [this, id, asked = node, indexes = std::move(parts),
         sent_ms = context_.NowMillis()](ReadReply* reply) {
          if (reply == nullptr || reply->slots.size() != indexes.size()) return;
          if (Request& read = requests_.at(id); !read.answered)
            AllowForOthers(read, *reply,
                           asked == context_.self ? context_.NowMillis() - sent_ms : 0);
          OnReply(id, asked, indexes, *reply);
        }));
  }
}

// The other replies will be as large as this one, and as slow to read as the local one. Asking
// again too soon would multiply that work.
void Reads::AllowForOthers(Request& request, const ReadReply& reply, int64_t local_ms) const {
  constexpr size_t kLargeReplyBytes = 1 << 20;
  constexpr int64_t kSlowerPeerFactor = 8;
  if (const size_t bytes = ValueBytesOf(reply); bytes >= request.timed_bytes + kLargeReplyBytes) {
    request.timed_bytes = bytes;
    request.timer = Timer(context_, bytes);
  }
  // A lost request must still be resent before the deadline.
  request.timer.SlowDown(context_.NowMillis(), std::min(kSlowerPeerFactor * local_ms,
                                                        context_.RequestTimeoutMillis() / 2));
}

void Reads::OnReply(uint64_t id, NodeId node, const std::vector<size_t>& parts, ReadReply& reply) {
  Request& request = requests_.at(id);
  // An answer from before a purge may hold a value whose tombstone a later answer no longer has.
  bool crosses_purge = false;
  for (size_t i = 0; i < parts.size(); ++i) {
    Part& part = request.parts[parts[i]];
    const SlotReply& head = reply.slots[i].reply;
    if (head.verdict != Verdict::kOk) continue;
    crosses_purge = crosses_purge || head.generation < part.generation ||
                    (head.generation > part.generation && !part.digests.empty());
    part.generation = std::max(part.generation, head.generation);
    part.purged = std::max(part.purged, head.purged);
  }
  if (crosses_purge) return request.answered ? Finish(id) : Restart(id, request);

  bool asks_others = false;
  for (size_t i = 0; i < parts.size(); ++i) {
    Part& part = request.parts[parts[i]];
    const Verdict verdict = reply.slots[i].reply.verdict;
    if (verdict == Verdict::kOtherMap) request.timer.Hurry(context_.NowMillis());
    asks_others = asks_others || (verdict != Verdict::kOk && !part.asks_all);
    TakeAnswer(request, part, node, reply.slots[i]);
  }
  if (!request.answered) {
    MergeScanned(request.scan, reply);
    if (asks_others) Ask(id, request);
  }
  Decide(id);
}

void Reads::TakeAnswer(Request& request, Part& part, NodeId node, SlotAnswer& answer) {
  if (part.votes.HasVoted(node)) return;
  if (answer.reply.verdict != Verdict::kOk) return part.votes.Note(node, answer.reply.verdict);
  if (answer.records.size() != part.keys.size() || answer.digests.size() != part.keys.size()) {
    return;
  }
  part.votes.Note(node, Verdict::kOk);
  part.settled = std::max(part.settled, answer.settled);
  const auto own = part.digests.find(context_.self);
  std::vector<KeyedRecord> to_merge;
  for (size_t i = 0; i < part.keys.size(); ++i) {
    if (own != part.digests.end() && own->second[i] == answer.digests[i]) continue;
    if (node != context_.self && context_.options.read_repair) {
      to_merge.push_back({request.keys[part.keys[i]], answer.records[i]});
    }
    if (request.answered) continue;
    quorum::Merge(request.results[part.keys[i]].record, std::move(answer.records[i]));
  }
  part.digests[node] = std::move(answer.digests);
  if (to_merge.empty() || !context_.layout->IsReplica(part.scope, context_.self)) return;
  context_.Adopt(part.scope, answer.reply);
  Replica& replica = context_.replicas.Of(part.scope);
  const uint64_t root = replica.root;
  context_.Store(replica, answer.reply.generation, std::move(to_merge));
  if (replica.root != root) ++context_.counters.read_repairs;
}

void Reads::Decide(uint64_t id) {
  Request& request = requests_.at(id);
  const bool expired = request.timer.HasExpired(context_.NowMillis());
  bool is_met = true;
  bool awaits_replies = false;
  for (const Part& part : request.parts) {
    const SlotReplicas& sets = *context_.layout->Find(part.scope);
    awaits_replies = awaits_replies || std::ranges::any_of(sets.all, [&](NodeId node) {
                       return part.asks_all && part.votes.Awaits(context_, node);
                     });
    if (request.answered) continue;
    const quorum::Tally tally =
        part.votes.Count(context_, request.level, quorum::Access::kRead, sets);
    if (tally.outcome == Outcome::kMet) continue;
    const bool has_damage = part.votes.HasRefusal(Verdict::kDamaged);
    if (has_damage && request.accepts_damage && std::ranges::all_of(sets.current, [&](NodeId node) {
          return part.votes.HasAccepted(node) || part.votes.HasDamage(node);
        })) {
      request.results.front().is_damaged = true;
      continue;
    }
    is_met = false;
    // The remaining answers show whether an intact copy exists.
    const bool awaits_copy = has_damage && std::ranges::any_of(sets.current, [&](NodeId node) {
                               return part.votes.Awaits(context_, node);
                             });
    if ((tally.outcome == Outcome::kWaiting || awaits_copy) && !expired) continue;
    Answer(request, Explain(request, part, tally));
    return Finish(id);
  }
  if (!is_met) return;
  if (!request.answered) Answer(request, std::nullopt);
  if (expired || !awaits_replies || request.keys.empty() || !context_.options.read_repair) {
    Finish(id);
  }
}

Error Reads::Explain(const Request& request, const Part& part, const quorum::Tally& tally) const {
  if (part.votes.HasRefusal(Verdict::kTooBig)) {
    return {ErrorCode::kTooBig,
            fmt::format("the values exceed {} bytes together; read fewer keys at a time",
                        state::kReadBytesMax)};
  }
  const std::vector<NodeId>& replicas = context_.layout->Find(part.scope)->current;
  const auto has_damage = [&](NodeId node) { return part.votes.HasDamage(node); };
  const bool is_damaged = part.votes.HasRefusal(Verdict::kDamaged);
  // With several keys, each replica may have a different one damaged.
  if (is_damaged && (part.keys.size() == 1 || replicas.size() == 1) &&
      std::ranges::all_of(replicas, has_damage)) {
    return {ErrorCode::kCorrupt,
            "a record has a wrong checksum and no other replica has an intact copy; put its key "
            "again if it is lww, or delete it"};
  }
  Error error = part.votes.Explain(context_, request.level, tally, false);
  const auto has_voted = [&](NodeId node) { return part.votes.HasVoted(node); };
  if (auto loss = DescribeLoss(context_, part.scope, part.votes)) {
    error.message = *std::move(loss);
  } else if (is_damaged && std::ranges::all_of(replicas, has_voted)) {
    error.message =
        fmt::format("too few replicas are intact for this consistency level{}; run `kvctl doctor`",
                    part.votes.Reasons());
  }
  return error;
}

void Reads::Answer(Request& request, std::optional<Error> error) {
  request.answered = true;
  request.timer.ExpireAt(context_.NowMillis() + context_.options.resend_ms);
  if (request.scanned) {
    return error ? request.scanned(Fail(*std::move(error)))
                 : request.scanned(std::move(request.scan));
  }
  if (error) return request.got(Fail(*std::move(error)));
  for (const Part& part : request.parts) {
    for (const size_t key : part.keys) {
      ReadResult& result = request.results[key];
      result.settled = part.settled;
      if (request.level == placement::Consistency::kAll && MayFollowPurge(result.record))
        result.settled = std::max(result.settled, part.purged);
    }
  }
  request.got(std::move(request.results));
}

void Reads::Finish(uint64_t id) {
  const auto entry = requests_.extract(id);
  const Request& request = entry.mapped();
  context_.exchange.Cancel(request.calls);
  if (!context_.options.read_repair) return;
  for (const Part& part : request.parts) {
    if (context_.layout->IsReplica(part.scope, context_.self)) Repair(request, part);
  }
}

void Reads::Repair(const Request& request, const Part& part) {
  for (const auto& [node, digests] : part.digests) {
    std::vector<KeyedRecord> records;
    for (size_t i = 0; i < part.keys.size() && node != context_.self; ++i) {
      const uint64_t digest = digests[i];
      if (std::ranges::all_of(part.digests,
                              [&](const auto& each) { return each.second[i] == digest; })) {
        continue;
      }
      const Bytes& key = request.keys[part.keys[i]];
      auto stored = context_.replicas.Load(context_.replicas.Of(part.scope), key);
      if (!stored || stored->digest == digest || stored->record.IsAbsent()) continue;
      records.push_back({key, std::move(stored->record)});
    }
    if (records.empty()) continue;
    context_.counters.read_repairs += records.size();
    context_.Push(node, part.scope, std::move(records), [](const SlotReply*) {});
  }
}

void Reads::Tick() {
  const int64_t now = context_.NowMillis();
  for (auto entry = requests_.begin(); entry != requests_.end();) {
    const uint64_t id = entry->first;
    if (!entry->second.answered && entry->second.timer.TakeResend(now)) Ask(id, entry->second);
    Decide(id);
    entry = requests_.upper_bound(id);
  }
}

void Reads::OnLayout(bool epoch_changed) {
  for (auto entry = requests_.begin(); entry != requests_.end();) {
    const uint64_t id = entry->first;
    Request& request = entry->second;
    const auto keyspace = context_.FindKeyspace(request.parts.front().scope.keyspace);
    if (!keyspace && !request.answered) Answer(request, keyspace.error());
    if (request.answered) {
      Finish(id);
    } else if (epoch_changed) {
      Restart(id, request);
    }
    entry = requests_.upper_bound(id);
  }
}

}  // namespace metaring::eventual
