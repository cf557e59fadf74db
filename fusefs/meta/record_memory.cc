// SPDX-License-Identifier: Apache-2.0
#include "fusefs/meta/record_memory.h"

#include <algorithm>
#include <utility>

#include "fusefs/meta/keys.h"

namespace metaring::fusefs {

RecordMemory::Found RecordMemory::Find(ByteView key, int64_t since_ns) {
  const uint64_t hash = Xxh3(key);
  Shard& shard = ShardOf(hash);
  const MutexLock lock(shard.mutex);
  Found found;
  found.changing = shard.groups[GroupOf(hash)].changes > 0;
  const Entry* const entry = shard.entries.Use(hash);
  if (entry == nullptr || entry->record_key() != key || entry->asked_ns < since_ns) return found;
  MaybeRecord& record = found.record.emplace();
  if (entry->version != 0) {
    record.emplace();
    record->value.assign(entry->data, entry->key_bytes, Bytes::npos);
    record->version = entry->version;
  }
  return found;
}

bool RecordMemory::IsChanging(ByteView key) {
  const uint64_t hash = Xxh3(key);
  Shard& shard = ShardOf(hash);
  const MutexLock lock(shard.mutex);
  return shard.groups[GroupOf(hash)].changes > 0;
}

void RecordMemory::Remember(ByteView key, const MaybeRecord& record, const Moment& asked) {
  const uint64_t hash = Xxh3(key);
  Shard& shard = ShardOf(hash);
  const MutexLock lock(shard.mutex);
  const Group& group = shard.groups[GroupOf(hash)];
  if (group.changes > 0 || group.ended > asked.number) return;
  const Entry* const entry = shard.entries.Peek(hash);
  if (entry != nullptr && entry->record_key() == key && entry->asked_ns > asked.nanos) return;
  Put(shard, hash, key, record ? Content{record->value, record->version} : Content(), asked.nanos);
}

void RecordMemory::Forget(ByteView key) {
  const uint64_t hash = Xxh3(key);
  Shard& shard = ShardOf(hash);
  const MutexLock lock(shard.mutex);
  Erase(shard, hash);
}

RecordMemory::Change RecordMemory::BeginChange(const std::vector<client::Op>& ops) {
  Change change;
  for (const client::Op& op : ops) {
    if (keys::IsOfObject(op.key)) change.groups.push_back(Xxh3(op.key) % kWatched);
  }
  std::sort(change.groups.begin(), change.groups.end());
  change.groups.erase(std::unique(change.groups.begin(), change.groups.end()), change.groups.end());
  for (const size_t group : change.groups) {
    Shard& shard = ShardOf(group);
    const MutexLock lock(shard.mutex);
    ++shard.groups[GroupOf(group)].changes;
  }
  change.begun = moments_.Now();
  return change;
}

bool RecordMemory::Learn(const client::Op& op, uint64_t version, const Change& change) {
  const uint64_t hash = Xxh3(op.key);
  Shard& shard = ShardOf(hash);
  const MutexLock lock(shard.mutex);
  const Group& group = shard.groups[GroupOf(hash)];
  const bool is_alone = group.changes == 1 && group.ended < change.begun.number;
  const bool is_put = op.kind == client::Op::Kind::kPut;
  if (is_alone && is_put && version != 0) {
    Put(shard, hash, op.key, {op.value, version}, change.begun.nanos);
  } else if (is_alone && op.kind == client::Op::Kind::kDelete) {
    Put(shard, hash, op.key, {}, change.begun.nanos);
  } else {
    Erase(shard, hash);
  }
  return is_alone;
}

void RecordMemory::EndChange(const Change& change) {
  for (const size_t number : change.groups) {
    Shard& shard = ShardOf(number);
    const MutexLock lock(shard.mutex);
    Group& group = shard.groups[GroupOf(number)];
    --group.changes;
    group.ended = moments_.Next();
  }
}

// Two keys of one hash take turns.
void RecordMemory::Put(Shard& shard, uint64_t hash, ByteView key, const Content& content,
                       int64_t asked_ns) {
  Bytes data;
  data.reserve(key.size() + content.value.size());
  data.append(key).append(content.value);
  Entry entry{std::move(data), key.size(), content.version, asked_ns};
  shard.bytes += entry.cost();
  if (Entry* const old = shard.entries.Use(hash)) {
    shard.bytes -= old->cost();
    *old = std::move(entry);
  } else {
    shard.entries.Insert(std::move(entry));
  }
  while (shard.bytes > kBytesMax / kShards) Erase(shard, shard.entries.oldest().key());
}

void RecordMemory::Erase(Shard& shard, uint64_t hash) {
  const Entry* const entry = shard.entries.Peek(hash);
  if (entry == nullptr) return;
  shard.bytes -= entry->cost();
  shard.entries.Erase(hash);
}

}  // namespace metaring::fusefs
