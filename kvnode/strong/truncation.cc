// SPDX-License-Identifier: Apache-2.0
#include "kvnode/strong/truncation.h"

#include <algorithm>
#include <utility>

namespace metaring::strong {
namespace {

using raft::LogIndex;

// A pass costs a look at each group, so the log grows by a part of what it keeps between two.
constexpr uint64_t kStepDivisor = 8;

// The last entry that lies before the target; the base when none does. Places grow with indices.
LogIndex LastBefore(const Entries& entries, log::Lsn target) {
  LogIndex low = entries.base();
  LogIndex high = entries.last();
  while (low < high) {
    const LogIndex middle(high.value() - (high.value() - low.value()) / 2);
    const Entries::Slot* const slot = entries.Find(middle);
    if (slot->placed && slot->position < target) {
      low = middle;
    } else {
      high = raft::Previous(middle);
    }
  }
  return low;
}

// Copies that do not fit would block the log, and with it the pass that is to free its segments.
// The pass then waits until the entries are applied.
bool CanRewrite(const Shared& shared, const Entries& entries) {
  constexpr uint64_t kFactsBytes = 256 << 10;  // of all groups
  if (!shared.world.log.stats().cannot_grow) return true;
  uint64_t bytes = shared.stage.bytes() + kFactsBytes;
  for (LogIndex i = raft::Next(entries.base()); i <= entries.last(); i = raft::Next(i)) {
    bytes += entries.Find(i)->bytes;
  }
  return shared.world.log.CheckSpace(bytes, log::SpaceUse::kReserve).has_value();
}

}  // namespace

bool Truncator::Due() const {
  const uint64_t keep = shared_.options.log_keep_bytes;
  const uint64_t size = shared_.stage.end().value() - shared_.world.log.begin().value();
  return size > keep + keep / kStepDivisor;
}

// Asks for a flush of what was applied by now, once. Always false: not yet.
bool Truncator::AwaitFlush() {
  if (flush_asked_ != shared_.store_txns) shared_.world.store_flusher.Flush();
  flush_asked_ = shared_.store_txns;
  return false;
}

bool Truncator::ReleaseEntries(Group& group) {
  const LogIndex old = LastBefore(group.entries, target_);
  shared_.Compact(group, std::min(old, group.flushed.index));
  if (old <= group.entries.base()) return true;
  if (group.flushed.index < group.applied) return AwaitFlush();
  // What is left is not applied, and may wait long for its majority.
  const LogIndex first = raft::Next(group.entries.base());
  if (!CanRewrite(shared_, group.entries)) return false;
  shared_.counters.records_rewritten += group.entries.size();
  shared_.StageEntries(group, first);
  return true;
}

bool Truncator::Release(Group& group) {
  if (group.erasing) return false;
  if (!group.flushed.known) return AwaitFlush();
  if (!ReleaseEntries(group)) return false;
  if (group.hard_state_at < target_) {
    replication_.StageFacts(group);
    ++shared_.counters.records_rewritten;
  }
  const bool rests = group.entries.size() == 0 && !group.to_apply && !group.waiting;
  if (rests && group.cache && !group.cache->initial) group.cache.reset();
  return true;
}

void Truncator::Finish() {
  if (shared_.node_at < target_) {
    shared_.RestageNode();
    ++shared_.counters.records_rewritten;
  }
  stage_ = Stage::kWriting;
  shared_.stage.Mark([this] {
    shared_.world.log_writer.TruncateBefore(target_);
    stage_ = Stage::kIdle;
  });
}

log::Lsn Truncator::Trim() {
  // What a follower that is a moment behind may still need.
  constexpr uint64_t kKeptBytes = 1 << 20;
  const uint64_t end = shared_.stage.end().value();
  trim_to_ = log::Lsn(end - std::min(end, kKeptBytes));
  shared_.Schedule();
  return trim_to_;
}

bool Truncator::MakeRoom() {
  // The log's own thread renames the segments that a pass has released.
  constexpr int64_t kTrimEveryNanos = 100'000'000;
  const log::LogStats stats = shared_.world.log.stats();
  if (!stats.cannot_grow || stats.segments < 2) return false;
  if (stage_ != Stage::kIdle || shared_.Now() < make_room_at_ns_) return true;
  make_room_at_ns_ = shared_.Now() + kTrimEveryNanos;
  trim_to_ = shared_.stage.end();
  shared_.Schedule();
  return true;
}

void Truncator::SetReachable(NodeId peer, bool reachable) {
  if (!reachable) {
    unreachable_.insert(peer);
  } else if (unreachable_.erase(peer) != 0) {
    followed_end_ = {};
  }
}

bool Truncator::AllMembersFollow(log::Lsn up_to) const {
  for (const auto& [id, group] : shared_.groups) {
    for (const raft::Member& member : group.core.configuration().members()) {
      const bool hangs = shared_.DiskOf(member.node) == DiskState::kHangs;
      if (hangs || unreachable_.contains(member.node)) return false;
    }
    // A member that is receiving a snapshot will need the entries that follow it.
    const LogIndex last = LastBefore(group.entries, up_to);
    for (const raft::Progress& member : group.core.progress()) {
      if (member.match() < last) return false;
    }
  }
  return true;
}

// The space of a deleted value returns only after the log has released its segment. So shared
// segments are released early, once every member has had a period to fetch their entries.
void Truncator::TrimShared() {
  constexpr int64_t kPeriodNanos = 15'000'000'000;
  if (!shared_.uses_value_files || shared_.Now() < trim_shared_at_ns_) return;
  trim_shared_at_ns_ = shared_.Now() + kPeriodNanos;
  const log::Lsn shared_end = shared_.world.log.stats().shared_end;
  const log::Lsn followed = std::exchange(followed_end_, {});
  if (shared_end == log::Lsn() || !AllMembersFollow(followed)) return;
  followed_end_ = shared_.stage.end();
  trim_to_ = std::max(trim_to_, std::min(followed, shared_end));
}

void Truncator::Run(bool blocked) {
  constexpr uint64_t kLookEveryBytes = 1 << 20;
  TrimShared();
  if (shared_.stage.end().value() >= look_at_ || shared_.IsBlocked(shared_.host.self)) {
    look_at_ = shared_.stage.end().value() + kLookEveryBytes;
    MakeRoom();
  }
  if (blocked || stage_ == Stage::kWriting || shared_.stage.Full()) return;
  if (stage_ == Stage::kIdle) {
    if (!Due() && trim_to_ == log::Lsn()) return;
    stage_ = Stage::kScanning;
    target_ = std::exchange(trim_to_, {});
    if (Due()) {
      const log::Lsn due(shared_.stage.end().value() - shared_.options.log_keep_bytes);
      target_ = std::max(target_, due);
    }
    next_ = GroupId();
  }
  size_t left = shared_.options.truncation_groups_max;
  auto at = shared_.groups.lower_bound(next_);
  for (; at != shared_.groups.end() && left > 0; ++at, --left) {
    next_ = at->first;
    if (!Release(at->second)) return;
  }
  if (at == shared_.groups.end()) return Finish();
  next_ = at->first;
  shared_.Schedule();
}

}  // namespace metaring::strong
