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

Bytes MarkRowKey(NodeId node) {
  Bytes key = "w";
  AppendBigU64(key, node.value());
  return key;
}

Bytes EncodeMark(const StoreMark& mark) {
  Bytes row;
  for (const uint64_t field : {mark.era, mark.process, mark.opened, mark.durable}) {
    AppendVarint(row, field);
  }
  AppendLittleU64(row, Xxh3(row));
  return row;
}

// A damaged mark must not accuse its node.
std::optional<StoreMark> DecodeMark(ByteView row) {
  Reader reader(row);
  const StoreMark mark{reader.Varint(), reader.Varint(), reader.Varint(), reader.Varint()};
  if (EncodeMark(mark) != row) return std::nullopt;
  return mark;
}

}  // namespace

void RollbackWatch::Start() {
  opened_ = context_.journal.durable();
  if (!OwnMark()) return;
  for (const auto& [node, is_out] : context_.layout->members()) {
    if (node != context_.self && !is_out) awaited_.insert(node);
  }
  is_waiting_ = !awaited_.empty();
  wait_ends_ms_ = context_.NowMillis() + context_.options.request_timeout_ms / 2;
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

void RollbackWatch::Tick() {
  const int64_t now = context_.NowMillis();
  if (is_waiting_ && now >= next_call_ms_) {
    next_call_ms_ = now + kCallAgainMillis;
    for (const NodeId node : awaited_) {
      context_.exchange.Call<CensusReply>(node, CensusRequest(), 0, wait_ends_ms_ - now,
                                          [this, node](const CensusReply* reply) {
                                            if (reply != nullptr) awaited_.erase(node);
                                          });
    }
  }
  Announce();
  if (unsaved_.empty() || now < next_save_ms_ || context_.journal.IsStalled()) return;
  next_save_ms_ = now + kSaveMarksMillis;
  for (const NodeId node : std::exchange(unsaved_, {})) {
    context_.journal.Put(MarkRowKey(node), EncodeMark(HeardFrom(node).value()));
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
  const uint64_t durable = std::min(context_.journal.durable(), context_.replicas.written());
  return StoreMark{context_.replicas.era(), process_, opened_, std::max(opened_, durable)};
}

std::optional<StoreMark>& RollbackWatch::HeardFrom(NodeId node) {
  const auto [entry, is_new] = heard_.try_emplace(node);
  if (is_new) entry->second = DecodeMark(context_.journal.Get(MarkRowKey(node)).value_or(""));
  return entry->second;
}

bool RollbackWatch::Judge(NodeId from, const StoreMark* mark) {
  std::optional<StoreMark>& heard = HeardFrom(from);
  // A copy from before the upgrade sends no mark until it has the present map.
  if (mark == nullptr) return !heard;
  if (heard && mark->era == heard->era && mark->process == heard->process) {
    if (mark->durable <= heard->durable) return true;
  } else if (heard && std::pair(mark->era, mark->opened) < std::pair(heard->era, heard->durable)) {
    // It may also be a late packet of an earlier process or era. The peer then ignores the notice.
    context_.exchange.Reply(
        {from}, RollbackNotice{*mark, heard->era, context_.layout->map().keyspace_id_next}, 0);
    return false;
  }
  heard = *mark;
  unsaved_.insert(from);
  return true;
}

void RollbackWatch::Receive(const RollbackNotice& notice) {
  if (notice.about.process != process_ || notice.about.era != context_.replicas.era()) return;
  ++context_.counters.rollbacks;
  // The old copy's own map may lack keyspaces that it has had data of since.
  context_.replicas.StartEra(
      notice.era_heard, std::max(notice.keyspace_id_next, context_.layout->map().keyspace_id_next));
  next_call_ms_ = 0;
}

}  // namespace metaring::eventual
