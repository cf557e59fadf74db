// SPDX-License-Identifier: Apache-2.0
//
// RecordSink writes all records of a keyspace into a new one, in any order and from many threads.
// Each transaction stays within one slot.
//
// A volume's own record is written last, so an incomplete volume can be neither formatted nor
// mounted.
#ifndef METARING_KVNODE_CTL_COPY_RECORD_SINK_H_
#define METARING_KVNODE_CTL_COPY_RECORD_SINK_H_

#include <atomic>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "kvnode/base/mutex.h"
#include "kvnode/client/embedded/embedded.h"
#include "kvnode/ctl/instant.h"

namespace metaring::ctl {

struct Copied {
  uint64_t records = 0;
  uint64_t bytes = 0;  // of keys and values as they are stored
};

// Whether a volume uses this key for one of its clients, which a copy of it does not have. Any
// other keyspace can have such keys too, so a sink holds them back until it knows which kind it
// writes.
bool IsClientKey(ByteView key);

enum class Sink : uint8_t {
  kEmpty,
  kResumed,  // another sink has begun with the same items
};

// Thread-safe.
class RecordSink {
 public:
  // `target` outlives it. `ring_size`: Store::RingSize of its store.
  RecordSink(const client::OpenedKeyspace& target, uint32_t ring_size, Sink sink)
      : target_(target), ring_size_(ring_size), sink_(sink) {}

  // They are stored when it returns, except for a volume's own record and client keys. A key that
  // exists already is left alone, because a client may have written it.
  Status Add(std::vector<client::ScanItem> items);
  // The puts and deletes of an increment, after all that was before it.
  Status Change(std::vector<client::KeyVersion> changes);
  // After all others. Whether it is a volume now.
  Result<bool> End();
  Copied copied() const { return {records_, bytes_}; }

 private:
  struct PlacedItem {
    SlotId slot;
    client::ScanItem item;
    bool deletes = false;
  };
  enum class Existing : bool { kKept, kReplaced };

  std::vector<PlacedItem> Place(std::vector<client::ScanItem> items);
  // Moves the items out.
  Status WriteAll(std::span<PlacedItem> placed, Existing existing) const;
  Status SkipExisting(std::vector<client::Op>& puts) const;
  Status Write(client::Transaction& transaction, Existing existing) const;
  Status WriteLarge(client::ScanItem item, Existing existing) const;

  const client::OpenedKeyspace& target_;
  const uint32_t ring_size_;
  const Sink sink_;
  std::atomic<uint64_t> records_{0};
  std::atomic<uint64_t> bytes_{0};
  Mutex mutex_;
  std::optional<client::ScanItem> volume_ GUARDED_BY(mutex_);
  std::vector<PlacedItem> clients_ GUARDED_BY(mutex_);
};

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_COPY_RECORD_SINK_H_
