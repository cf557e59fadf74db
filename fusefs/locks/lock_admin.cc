// SPDX-License-Identifier: Apache-2.0
#include "fusefs/locks/lock_admin.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "fusefs/locks/lock_store.h"
#include "fusefs/meta/batch.h"
#include "fusefs/meta/codec.h"
#include "fusefs/meta/keys.h"
#include "fusefs/ops/retry.h"
#include "fusefs/ops/sessions.h"
#include "fusefs/ops/stored.h"

namespace metaring::fusefs {
namespace {

using VisitLocks = std::function<Status(Ino file, const client::Record& raw)>;

Status ForEachLockRecord(client::Kv& kv, const VisitLocks& visit) {
  client::ScanRequest scan;
  scan.begin = keys::LocksPrefix();
  do {
    ASSIGN_OR_RETURN(client::ScanPage page, kv.Scan(scan));
    for (const client::ScanItem& item : page.items) {
      if (const auto file = keys::ParseLocks(item.key)) RETURN_IF_ERROR(visit(*file, item.record));
    }
    scan.cursor = std::move(page.cursor);
  } while (!scan.cursor.empty());
  return {};
}

// Reads each session at most once. Only a read that follows the read of a lock can show that the
// lock's session has ended, so a list of sessions taken beforehand would not do.
class SessionLookup {
 public:
  explicit SessionLookup(client::Kv& kv) : kv_(kv) {}

  // Null: it has ended.
  Result<const SessionRecord*> Find(SessionId session) {
    auto known = known_.find(session);
    if (known == known_.end()) {
      ASSIGN_OR_RETURN(const auto raw, kv_.Get(keys::Session(session)));
      std::optional<SessionRecord> record;
      if (raw) record = DecodeSession(raw->value).value_or(SessionRecord{});
      known = known_.emplace(session, std::move(record)).first;
    }
    return known->second ? &*known->second : nullptr;
  }

 private:
  client::Kv& kv_;
  std::map<SessionId, std::optional<SessionRecord>> known_;
};

Result<std::vector<FileLock>> OfLiveSessions(const std::vector<FileLock>& locks,
                                             SessionLookup& sessions) {
  std::vector<FileLock> live;
  for (const FileLock& lock : locks) {
    ASSIGN_OR_RETURN(const SessionRecord* const session, sessions.Find(lock.owner.session));
    if (session != nullptr) live.push_back(lock);
  }
  return live;
}

// The held locks that were deleted.
Result<std::optional<std::vector<FileLock>>> TrySweepFile(client::Kv& kv, Ino file,
                                                          StoredLocks& stored,
                                                          SessionLookup& sessions) {
  LocksRecord next = stored.record;
  ASSIGN_OR_RETURN(next.held, OfLiveSessions(stored.record.held, sessions));
  ASSIGN_OR_RETURN(next.waiting, OfLiveSessions(stored.record.waiting, sessions));
  if (stored.version == 0 || (!next.empty() && next == stored.record)) {
    return std::vector<FileLock>();
  }
  ASSIGN_OR_RETURN(LocksSwap swap, StoreLocks(kv, file, stored, std::move(next)));
  std::vector<FileLock> deleted = std::exchange(stored, std::move(swap.now)).record.held;
  if (!swap.succeeded) return kLost;
  std::erase_if(deleted,
                [&](const FileLock& lock) { return stored.fences.contains(lock.owner.session); });
  return deleted;
}

Status DeleteUndecodable(client::Kv& kv, Ino file, uint64_t version) {
  Batch batch;
  batch.RequireVersion(keys::Locks(file), version);
  batch.Delete(keys::Locks(file));
  RETURN_IF_ERROR(batch.Commit(kv));
  return {};
}

}  // namespace

Result<std::vector<ListedLock>> ListLocks(client::Kv& kv) {
  std::vector<ListedLock> listed;
  SessionLookup sessions(kv);
  const VisitLocks list = [&](Ino file, const client::Record& raw) -> Status {
    ASSIGN_OR_RETURN(StoredLocks stored, ToStoredLocks(kv, raw));
    ASSIGN_OR_RETURN(const std::string path, PathOfPlace(kv, stored.record.place));
    std::vector<FileLock>& locks = stored.record.held;
    locks.insert(locks.end(), stored.record.waiting.begin(), stored.record.waiting.end());
    for (const FileLock& lock : locks) {
      ASSIGN_OR_RETURN(const SessionRecord* const session, sessions.Find(lock.owner.session));
      if (session != nullptr) listed.push_back({file, path, lock, *session});
    }
    return {};
  };
  RETURN_IF_ERROR(ForEachLockRecord(kv, list));
  return listed;
}

Result<std::map<SessionId, uint64_t>> SweepLocks(client::Kv& kv) {
  std::map<SessionId, uint64_t> counts;
  SessionLookup sessions(kv);
  const VisitLocks sweep = [&](Ino file, const client::Record& raw) -> Status {
    if (!DecodeLocks(raw.value)) return DeleteUndecodable(kv, file, raw.version);
    ASSIGN_OR_RETURN(StoredLocks stored, ToStoredLocks(kv, raw));
    const auto attempt = [&] { return TrySweepFile(kv, file, stored, sessions); };
    ASSIGN_OR_RETURN(const auto deleted, Retry<std::vector<FileLock>>("release locks", attempt));
    for (const FileLock& lock : deleted) ++counts[lock.owner.session];
    return {};
  };
  RETURN_IF_ERROR(ForEachLockRecord(kv, sweep));
  return counts;
}

Result<uint64_t> EvictSession(client::Kv& kv, SessionId session) {
  // Counted beforehand, because a waiter may delete a lock as soon as its session is gone.
  uint64_t held = 0;
  const VisitLocks count = [&](Ino, const client::Record& raw) -> Status {
    for (const FileLock& lock : DecodeLocks(raw.value).value_or(LocksRecord{}).held) {
      if (lock.owner.session == session) ++held;
    }
    return {};
  };
  // A slot that cannot be read must not prevent the eviction. The sweep reports it.
  static_cast<void>(ForEachLockRecord(kv, count));
  // The session goes first: a mount that misses a fence key looks for the reason there.
  RETURN_IF_ERROR(DeleteSession(kv, session));
  ASSIGN_OR_RETURN(auto counts, SweepLocks(kv));
  return std::max(held, counts[session]);
}

}  // namespace metaring::fusefs
