// SPDX-License-Identifier: Apache-2.0
//
// QuietSlots: where a reader of one key need not look for locks, because somebody has looked and
// nothing was applied there since. A few thousand places, the last one in each is remembered.
//
// Ask before the View is taken: it is then not older than the one in which no lock was found. A
// lock that it has nevertheless is of a transaction that was not prepared when the reader came, so
// it was not answered then, and need not be seen.
#ifndef METARING_KVNODE_SERVER_REPLICATED_QUIET_SLOTS_H_
#define METARING_KVNODE_SERVER_REPLICATED_QUIET_SLOTS_H_

#include <array>
#include <atomic>
#include <cstdint>

#include "kvnode/base/ids.h"
#include "kvnode/base/random.h"
#include "kvnode/raft/ids.h"

namespace metaring::server {

// Thread-safe.
class QuietSlots {
 public:
  // `applied`: of the group, by which the read will be judged.
  bool Has(GroupId group, KeyspaceId keyspace, raft::LogIndex applied) const {
    const uint64_t place = PlaceOf(group, keyspace);
    return tags_[place % kPlaces].load(std::memory_order_acquire) == TagOf(place, applied);
  }
  // No lock was found in a View that was taken after `applied`.
  void Note(GroupId group, KeyspaceId keyspace, raft::LogIndex applied) {
    const uint64_t place = PlaceOf(group, keyspace);
    tags_[place % kPlaces].store(TagOf(place, applied), std::memory_order_release);
  }

 private:
  static constexpr size_t kPlaces = 4096;

  static uint64_t PlaceOf(GroupId group, KeyspaceId keyspace) {
    return Random(uint64_t{group.value()} << 32 | keyspace.value()).Next();
  }
  static uint64_t TagOf(uint64_t place, raft::LogIndex applied) {
    return Random(place ^ applied.value()).Next();
  }

  std::array<std::atomic<uint64_t>, kPlaces> tags_{};
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_REPLICATED_QUIET_SLOTS_H_
