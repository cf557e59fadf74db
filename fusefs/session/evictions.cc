// SPDX-License-Identifier: Apache-2.0
#include "fusefs/session/evictions.h"

#include <algorithm>
#include <chrono>
#include <vector>

#include "fusefs/meta/batch.h"
#include "fusefs/meta/keys.h"

namespace metaring::fusefs {

Status MarkEvicted(client::Kv& kv, SessionId session, const Clock& clock) {
  constexpr std::chrono::nanoseconds kMarkKeptFor = std::chrono::days(30);
  const int64_t now_ns = clock.WallNanos();
  client::ScanRequest scan;
  scan.one_place = true;
  scan.begin = keys::EvictionPrefix();
  scan.limit = kBatchItemsMax;
  ASSIGN_OR_RETURN(const client::ScanPage marks, kv.Scan(scan));
  Batch batch;
  batch.FreesSpace();
  for (const client::ScanItem& mark : marks.items) {
    const int64_t made_ns = state::DecodeI64(mark.record.value).value_or(0);
    if (made_ns < now_ns - kMarkKeptFor.count()) batch.Delete(mark.key);
  }
  batch.Put(keys::Eviction(session), state::EncodeI64(now_ns));
  RETURN_IF_ERROR(batch.Commit(kv));
  return {};
}

void Evictions::NoteSession(SessionId session) {
  const MutexLock lock(mutex_);
  if (!sessions_.empty()) {
    if (sessions_.back().id == session) return;
    sessions_.back().replaced_ns = clock_.MonotonicNanos();
  }
  if (sessions_.size() == kSessionsMax) sessions_.pop_front();
  sessions_.push_back({session});
}

Result<bool> Evictions::HappenedSince(int64_t since_ns) {
  std::vector<Bytes> wanted;
  {
    const MutexLock lock(mutex_);
    for (const Session& session : sessions_) {
      if (session.replaced_ns >= since_ns) wanted.push_back(keys::Eviction(session.id));
    }
  }
  if (wanted.empty()) return false;
  ASSIGN_OR_RETURN(const auto marks, kv_.MultiGet(wanted));
  return std::ranges::any_of(marks, [](const auto& mark) { return mark.has_value(); });
}

}  // namespace metaring::fusefs
