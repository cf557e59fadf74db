// SPDX-License-Identifier: Apache-2.0
#include <algorithm>

#include "fusefs/meta/batch.h"
#include "fusefs/meta/keys.h"
#include "fusefs/meta/volume.h"

namespace metaring::fusefs {
namespace {

constexpr int kLeaseAttempts = 64;
constexpr int64_t kInoMax = INT64_MAX / 2;

// The first of `size` numbers that nobody else gets.
Result<uint64_t> LeaseBlock(client::Kv& kv, uint64_t size) {
  for (int attempt = 0; attempt < kLeaseAttempts; ++attempt) {
    ASSIGN_OR_RETURN(const auto record, kv.Get(keys::NextIno()));
    const auto next = record ? state::DecodeI64(record->value) : std::nullopt;
    if (!next || *next <= static_cast<int64_t>(kRootIno.value()) || *next > kInoMax) {
      return Fail(ErrorCode::kCorrupt, "the volume's inode number counter is corrupt");
    }
    Batch batch;
    batch.FreesSpace();  // it takes no more than before, and sessions need numbers to erase things
    batch.RequireVersion(keys::NextIno(), record->version);
    batch.Put(keys::NextIno(), state::EncodeI64(*next + static_cast<int64_t>(size)));
    ASSIGN_OR_RETURN(const client::TransactReply reply, batch.Commit(kv));
    if (reply.succeeded) return static_cast<uint64_t>(*next);
  }
  return Fail(ErrorCode::kConflict,
              "cannot allocate inode numbers: too many conflicts with other clients");
}

}  // namespace

template <typename Find>
Result<Ino> InoAllocator::NextOf(Lease& lease, const Find& find) {
  for (;;) {
    uint64_t size = 0;
    {
      MutexLock lock(lease.mutex);
      lease.next = find(lease.next, lease.end);
      if (lease.next < lease.end) return Ino{lease.next++};
      if (fiber::Cancelled())
        return Fail(ErrorCode::kCancelled, "interrupted while waiting for an inode number");
      if (lease.leasing) {
        lease.leased.Wait(lease.mutex);
        continue;
      }
      lease.leasing = true;
      size = lease.size;
    }
    const Result<uint64_t> first = LeaseBlock(kv_, size);
    MutexLock lock(lease.mutex);
    lease.leasing = false;
    lease.leased.NotifyAll();
    if (!first) return Fail(first.error());
    lease.next = *first;
    lease.end = *first + size;
    lease.size = std::min(2 * size, lease.size_max);
  }
}

Result<Ino> InoAllocator::Next() {
  return NextOf(any_, [](uint64_t begin, uint64_t) { return begin; });
}

Result<Ino> InoAllocator::NextIn(const client::KeySlots& slots, SlotId slot) {
  return NextOf(chosen_, [&](uint64_t begin, uint64_t end) {
    Bytes place = keys::PlaceOf(Ino{begin});
    while (begin < end && slots.Of(place) != slot) keys::AdvancePlace(place, Ino{++begin});
    return begin;
  });
}

}  // namespace metaring::fusefs
