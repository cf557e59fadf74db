// SPDX-License-Identifier: Apache-2.0
//
// RecordMemory: the records of names, inodes and directories as they were last read or written
// through one Kv.
//
// What is remembered lacks no change that was made through that Kv. An answer to a read is not
// remembered when a change of its key has ended since it was asked, or has not ended yet: nothing
// tells which was first. For the same reason two changes of one key at a time leave nothing. Keys
// are watched in kWatched groups, so now and then one is taken for another; that costs a read.
//
// What others change is not seen here: see coverage.h.
#ifndef METARING_FUSEFS_META_RECORD_MEMORY_H_
#define METARING_FUSEFS_META_RECORD_MEMORY_H_

#include <array>
#include <cstdint>
#include <optional>
#include <vector>

#include "fusefs/meta/moment.h"
#include "kvnode/base/bytes.h"
#include "kvnode/base/lru_map.h"
#include "kvnode/base/mutex.h"
#include "kvnode/client/kv.h"

namespace metaring::fusefs {

// Thread-safe. `moments` outlives it.
class RecordMemory {
 public:
  using MaybeRecord = std::optional<client::Record>;  // nothing: there is none
  // Of all records, with what keeping them costs; the least recently used go.
  static constexpr size_t kBytesMax = 16 << 20;

  explicit RecordMemory(Moments& moments) : moments_(moments) {}

  struct Found {
    std::optional<MaybeRecord> record;  // nothing: it is not known
    bool changing = false;              // and may be another one by now
  };
  // What was asked, or changed here, not before `since_ns`.
  Found Find(ByteView key, int64_t since_ns);
  bool IsChanging(ByteView key);

  // What a read has answered.
  void Remember(ByteView key, const MaybeRecord& record, const Moment& asked);
  void Forget(ByteView key);

  // A transaction that is under way.
  struct Change {
    Moment begun;
    std::vector<size_t> groups;  // of the keys that it changes
  };
  // Those of `ops` that are remembered.
  Change BeginChange(const std::vector<client::Op>& ops);
  // It was made, with this put or deletion. `version` is what it has written; 0: not known. Before
  // it ends. Whether it is sure that no other change of the key was under way.
  bool Learn(const client::Op& op, uint64_t version, const Change& change);
  // Whatever came of it. What is not known any more is forgotten before.
  void EndChange(const Change& change);

 private:
  static constexpr size_t kShards = 16;
  static constexpr size_t kWatched = 4096;

  struct Entry {
    Bytes data;  // the key and the value
    size_t key_bytes = 0;
    uint64_t version = 0;  // 0: there is no record
    int64_t asked_ns = 0;

    ByteView record_key() const { return ByteView(data).substr(0, key_bytes); }
    uint64_t key() const { return Xxh3(record_key()); }
    size_t cost() const { return kEntryCost + data.size(); }
  };
  // What an entry takes besides: its nodes in list and map, a bucket, what malloc adds.
  static constexpr size_t kEntryCost = 144;

  struct Group {
    uint32_t changes = 0;   // under way
    EventNumber ended = 0;  // the last one
  };
  struct Shard {
    Mutex mutex;
    LruMap<uint64_t, Entry> entries GUARDED_BY(mutex);  // by the hash of the key
    size_t bytes GUARDED_BY(mutex) = 0;
    std::array<Group, kWatched / kShards> groups GUARDED_BY(mutex);
  };

  Shard& ShardOf(uint64_t hash) { return shards_[hash % kShards]; }
  static size_t GroupOf(uint64_t hash) { return hash % kWatched / kShards; }
  // Without a version there is no record.
  struct Content {
    ByteView value;
    uint64_t version = 0;
  };
  static void Put(Shard& shard, uint64_t hash, ByteView key, const Content& content,
                  int64_t asked_ns) REQUIRES(shard.mutex);
  static void Erase(Shard& shard, uint64_t hash) REQUIRES(shard.mutex);

  Moments& moments_;
  std::array<Shard, kShards> shards_;
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_META_RECORD_MEMORY_H_
