// SPDX-License-Identifier: Apache-2.0
#include "fusefs/locks/lock_store.h"

#include <utility>

#include "fusefs/meta/batch.h"
#include "fusefs/meta/codec.h"
#include "fusefs/meta/keys.h"

namespace metaring::fusefs {
namespace {

Result<KeyspaceId> KeyspaceOf(client::Kv& kv) {
  const client::KeySlots slots = kv.slots();
  if (slots.count == 0) return Fail(ErrorCode::kUnavailable, "the cluster map is not known yet");
  return slots.keyspace.id;
}

std::set<SessionId> HoldersOf(const LocksRecord& record) {
  std::set<SessionId> sessions;
  for (const FileLock& lock : record.held) sessions.insert(lock.owner.session);
  return sessions;
}

}  // namespace

Result<StoredLocks> ToStoredLocks(client::Kv& kv, const std::optional<client::Record>& raw) {
  StoredLocks stored;
  if (!raw) return stored;
  ASSIGN_OR_RETURN(LocksRecord record, DecodeLocks(raw->value));
  ASSIGN_OR_RETURN(const KeyspaceId keyspace, KeyspaceOf(kv));
  stored.version = raw->version;
  stored.fences = HoldersOf(record);
  if (record.keyspace == keyspace) stored.record = std::move(record);
  return stored;
}

Result<StoredLocks> LoadLocks(client::Kv& kv, Ino file) {
  ASSIGN_OR_RETURN(const auto raw, kv.Get(keys::Locks(file)));
  return ToStoredLocks(kv, raw);
}

Result<LocksSwap> StoreLocks(client::Kv& kv, Ino file, const StoredLocks& before,
                             LocksRecord next) {
  ASSIGN_OR_RETURN(next.keyspace, KeyspaceOf(kv));
  const Bytes key = keys::Locks(file);
  std::set<SessionId> fences = HoldersOf(next);
  Batch batch;
  // Programs need their locks to read a full volume and to delete from it.
  batch.FreesSpace();
  if (before.version == 0) {
    batch.RequireAbsent(key);
  } else {
    batch.RequireVersion(key, before.version);
  }
  if (next.empty()) {
    batch.Delete(key);
  } else {
    batch.Put(key, EncodeLocks(next));
  }
  for (const SessionId session : before.fences) {
    if (!fences.contains(session)) batch.Delete(keys::LockFence(file, session));
  }
  for (const SessionId session : fences) {
    if (!before.fences.contains(session)) batch.Put(keys::LockFence(file, session), {});
  }
  client::Transaction transaction = batch.transaction();
  transaction.else_reads = {key};
  ASSIGN_OR_RETURN(const client::TransactReply reply, kv.Transact(transaction));
  if (reply.succeeded && next.empty()) return LocksSwap{true, {}};
  if (reply.succeeded) return LocksSwap{true, {std::move(next), reply.version, std::move(fences)}};
  // The answer to a retried request may come without the reads.
  ASSIGN_OR_RETURN(StoredLocks now,
                   reply.reads.empty() ? LoadLocks(kv, file) : ToStoredLocks(kv, reply.reads[0]));
  return LocksSwap{false, std::move(now)};
}

}  // namespace metaring::fusefs
