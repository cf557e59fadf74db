// SPDX-License-Identifier: Apache-2.0
#include "kvnode/eventual/rollback.h"

#include <algorithm>
#include <utility>

#include "kvnode/placement/cluster_version.h"

namespace metaring::eventual {
namespace {

// A peer drops its first replies, while it still takes this node for unreachable.
constexpr int64_t kCallAgainMillis = 40;
constexpr int64_t kSaveMarksMillis = 1'000;
constexpr size_t kWitnesses = 2;

constexpr ByteView kStartsRow = "w";

Bytes MarkRowKey(NodeId node) {
  Bytes key(kStartsRow);
  AppendBigU64(key, node.value());
  return key;
}

void PutWithChecksum(Journal& journal, ByteView key, Bytes value) {
  AppendLittleU64(value, Xxh3(value));
  journal.Put(key, value);
}

// Empty if the row is absent or damaged: damage must not make a node look like an old copy.
Bytes GetIfIntact(Journal& journal, ByteView key) {
  const ByteView row = journal.Get(key).value_or("");
  if (row.size() < sizeof(uint64_t)) return {};
  const ByteView value = row.substr(0, row.size() - sizeof(uint64_t));
  return Xxh3(value) == LoadLittleU64(row.data() + value.size()) ? Bytes(value) : Bytes();
}

}  // namespace

void RollbackWatch::Start() {
  opened_ = context_.journal.durable();
  if (OwnMark()) RecordStart();
  for (const auto& [node, is_out] : context_.layout->members()) {
    if (node != context_.self && !is_out) awaited_.insert(node);
  }
  if (context_.HasManyPeers()) {
    KeepLikelyWitnesses();
    unanswered_ = awaited_;
  }
  is_waiting_ = !awaited_.empty();
  wait_ends_ms_ = context_.NowMillis() + context_.options.request_timeout_ms / 2;
}

// When many nodes start together, connections between all of them would take longer than the wait.
// Announce has told the next nodes by id of every change, and the partners have seen many.
void RollbackWatch::KeepLikelyWitnesses() {
  constexpr size_t kOfEachKind = 3 * kWitnesses;
  std::set<NodeId> kept;
  const auto keep_next = [&](const std::set<NodeId>& nodes) {
    auto next = nodes.upper_bound(context_.self);
    for (size_t left = std::min(kOfEachKind, nodes.size()); left > 0; --left, ++next) {
      if (next == nodes.end()) next = nodes.begin();
      if (awaited_.contains(*next)) kept.insert(*next);
    }
  };
  keep_next(awaited_);
  keep_next(context_.layout->PartnersOf(context_.self));
  awaited_ = std::move(kept);
}

void RollbackWatch::RecordStart() {
  Bytes starts = GetIfIntact(context_.journal, kStartsRow);
  log::AddStart(starts, process_, opened_);
  PutWithChecksum(context_.journal, kStartsRow, starts);
  start_written_ = context_.journal.written();
  context_.exchange.SetStarts(std::move(starts));
}

// A write to a sole replica sends no packet, so no peer would learn of it.
void RollbackWatch::Announce() {
  const std::optional<StoreMark> mark = OwnMark();
  if (!mark || mark->durable <= std::max(opened_, std::exchange(announced_, mark->durable))) return;
  const std::map<NodeId, bool>& members = context_.layout->members();
  size_t told = 0;
  auto next = members.upper_bound(context_.self);
  for (size_t left = members.size(); left > 0 && told < kWitnesses; --left, ++next) {
    if (next == members.end()) next = members.begin();
    if (next->first == context_.self || !context_.IsReachable(next->first)) continue;
    context_.exchange.Reply({next->first}, *mark, 0);
    ++told;
  }
}

void RollbackWatch::CallWitnesses(int64_t now_ms) {
  next_call_ms_ = now_ms + (context_.HasManyPeers() ? kRetryMillis : kCallAgainMillis);
  // Without an eventual keyspace, the peers may run no driver that could answer.
  if (!is_waiting_ && context_.layout->keyspaces().empty()) return;
  std::erase_if(unanswered_,
                [this](NodeId node) { return !context_.layout->members().contains(node); });
  const int64_t timeout_ms = is_waiting_ ? wait_ends_ms_ - now_ms : context_.RequestTimeoutMillis();
  for (const NodeId node : is_waiting_ ? awaited_ : unanswered_) {
    context_.exchange.Call<CensusReply>(node, CensusRequest(), 0, timeout_ms,
                                        [this, node](const CensusReply* reply) {
                                          if (reply == nullptr) return;
                                          awaited_.erase(node);
                                          unanswered_.erase(node);
                                        });
  }
}

void RollbackWatch::Tick() {
  const int64_t now = context_.NowMillis();
  if (start_written_ == 0 && OwnMark()) RecordStart();  // the cluster was upgraded
  if (now >= next_call_ms_) CallWitnesses(now);
  Announce();
  if (unsaved_.empty() || now < next_save_ms_ || context_.journal.IsStalled()) return;
  next_save_ms_ = now + kSaveMarksMillis;
  for (const NodeId node : std::exchange(unsaved_, {})) {
    Bytes row;
    HeardFrom(node).value().AppendTo(row);
    PutWithChecksum(context_.journal, MarkRowKey(node), std::move(row));
  }
}

void RollbackWatch::EndWait(const std::function<void()>& prepare) {
  if (!is_waiting_) return;
  std::erase_if(awaited_, [this](NodeId node) { return !context_.IsReachable(node); });
  if (!awaited_.empty() && context_.NowMillis() < wait_ends_ms_) return;
  is_waiting_ = false;
  prepare();
  for (const auto& work : std::exchange(deferred_, {})) work();
}

// Only changes of replicas count, or two nodes would go on storing each other's marks for ever.
std::optional<StoreMark> RollbackWatch::OwnMark() const {
  if (context_.layout->map().version < placement::kClusterVersion3) return std::nullopt;
  const uint64_t durable = context_.journal.durable();
  const bool has_start = start_written_ != 0 && durable >= start_written_;
  const uint64_t changed = has_start ? std::min(durable, context_.replicas.written()) : 0;
  return StoreMark{context_.replicas.era(), process_, opened_, std::max(opened_, changed)};
}

std::optional<log::HeardMark>& RollbackWatch::HeardFrom(NodeId node) {
  const auto [entry, is_new] = heard_.try_emplace(node);
  if (!is_new) return entry->second;
  const Bytes row = GetIfIntact(context_.journal, MarkRowKey(node));
  Reader reader(row);
  const log::HeardMark stored = log::HeardMark::Parse(reader);
  if (reader.Done()) entry->second = stored;
  return entry->second;
}

bool RollbackWatch::Judge(NodeId from, const StoreMark* mark) {
  std::optional<log::HeardMark>& heard = HeardFrom(from);
  // A copy from before the upgrade sends no mark until it has the present map.
  if (mark == nullptr) return !heard;
  if (!heard) heard.emplace();
  const log::MarkVerdict verdict = heard->Hear(*mark);
  if (verdict == log::MarkVerdict::kAdvanced) unsaved_.insert(from);
  const bool is_old_copy = verdict == log::MarkVerdict::kOldCopy;
  // Either may be only a late packet. The peer then ignores the notice.
  if (is_old_copy || verdict == log::MarkVerdict::kBehind) {
    context_.exchange.Reply(
        {from},
        RollbackNotice{*mark, heard->era(), context_.layout->map().keyspace_id_next,
                       is_old_copy ? 0 : heard->durable()},
        0);
  }
  return !is_old_copy;
}

void RollbackWatch::Receive(const RollbackNotice& notice) {
  if (notice.about.process != process_ || notice.about.era != context_.replicas.era()) return;
  if (notice.durable_heard != 0 && notice.durable_heard <= context_.journal.durable()) return;
  ++context_.counters.rollbacks;
  // The old copy's own map may lack keyspaces that it has had data of since.
  context_.replicas.StartEra(
      notice.era_heard, std::max(notice.keyspace_id_next, context_.layout->map().keyspace_id_next));
  next_call_ms_ = 0;
}

}  // namespace metaring::eventual
