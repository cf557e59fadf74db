// SPDX-License-Identifier: Apache-2.0
#include "kvnode/eventual/recent_puts.h"

#include <algorithm>

namespace metaring::eventual {

PutId PutIdOf(const WriteRequest& write) {
  Bytes numbers;
  AppendVarint(numbers, write.target.keyspace.value());
  AppendVarint(numbers, write.order.stamp_min);
  AppendU8(numbers, static_cast<uint8_t>(write.codec));
  return Xxh3(write.value.value(), Xxh3(write.order.context, Xxh3(write.key, Xxh3(numbers))));
}

RecentPuts::RecentPuts(Context& context) : context_(context), forgotten_(LatestStampMin()) {}

quorum::Stamp RecentPuts::LatestStampMin() const {
  return context_.Wall() + static_cast<uint64_t>(context_.options.skew_max_ms) * 1'000;
}

bool RecentPuts::IsRetryable(const state::WriteOrder& order) const {
  return context_.IsRecent(order.stamp_min);
}

bool RecentPuts::IsFenced(PutId id, const state::WriteOrder& order) const {
  // A fence from before the restart is lost. A client that sends stamp_max tries again.
  const bool predates_start =
      order.stamp_min < context_.started && context_.started <= context_.Wall();
  // A new replica never had the fence. A later stamp_max may be the one that a forwarding node
  // gives to the put of a client that expects no conflict.
  const bool predates_move =
      order.stamp_min < moved_at_ && moved_at_ <= context_.Wall() && order.stamp_max <= moved_;
  return FencesOf(id) > 0 || ((predates_start || predates_move) && order.stamp_max);
}

void RecentPuts::NoteApplied(PutId id, state::Dot dot) {
  EntryOf(id).dot = dot;
}

std::optional<state::Dot> RecentPuts::DotOf(PutId id) const {
  const auto entry = entries_.find(id);
  return entry == entries_.end() ? std::nullopt : entry->second.dot;
}

uint32_t RecentPuts::FencesOf(PutId id) const {
  const auto entry = entries_.find(id);
  return entry == entries_.end() ? 0 : entry->second.fences;
}

RecallReply RecentPuts::Recall(const RecallRequest& request) {
  if (DotOf(request.put)) return {.applied = true};
  ++EntryOf(request.put).fences;
  if (!context_.Accepts(request.head) || request.stamp_min <= moved_) return {};
  // If the map lists no former replicas, only the census tells when they had handed over.
  const bool may_be_handed_over =
      !context_.layout->map().eventual.strays &&
      request.stamp_min <= context_.no_strays_since.value_or(context_.Wall()) +
                               static_cast<uint64_t>(context_.options.skew_max_ms) * 1'000;
  const bool is_complete = request.stamp_min > forgotten_ && !may_be_handed_over &&
                           request.stamp_min <= LatestStampMin();
  return {.never_applied = is_complete || HasNoWriteSince(request)};
}

bool RecentPuts::HasNoWriteSince(const RecallRequest& request) {
  const Replica& replica = context_.replicas.Of(request.head.scope);
  const std::optional<StoredRecord> stored = context_.replicas.Load(replica, request.key);
  return replica.filled && stored &&
         std::max(stored->record.stamp(), replica.purged) < request.stamp_min;
}

void RecentPuts::OnMove() {
  moved_ = LatestStampMin();
  moved_at_ = context_.Wall();
}

void RecentPuts::OnHandover() {
  forgotten_ = std::max(forgotten_, LatestStampMin());
}

void RecentPuts::Tick() {
  while (!order_.empty() && !context_.IsRecent(order_.front().second)) EvictOldest();
}

RecentPuts::Entry& RecentPuts::EntryOf(PutId id) {
  if (!entries_.contains(id)) {
    if (order_.size() == kRecentPutsMax) EvictOldest();
    order_.emplace_back(id, LatestStampMin());
  }
  return entries_[id];
}

void RecentPuts::EvictOldest() {
  forgotten_ = std::max(forgotten_, order_.front().second);
  entries_.erase(order_.front().first);
  order_.pop_front();
}

}  // namespace metaring::eventual
