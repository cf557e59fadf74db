// SPDX-License-Identifier: Apache-2.0
//
// Listings: the entry keys of recently listed directories, in order. With the records from
// RecordMemory they answer a repeated readdir. A listing grows page by page from the directory's
// start, and is dropped when this mount adds or removes a name.
#ifndef METARING_FUSEFS_META_LISTINGS_H_
#define METARING_FUSEFS_META_LISTINGS_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "fusefs/meta/keys.h"
#include "fusefs/meta/moment.h"
#include "kvnode/base/lru_map.h"
#include "kvnode/base/mutex.h"
#include "kvnode/client/kv.h"

namespace metaring::fusefs {

// Thread-safe. `moments` outlives it. A listing that began before `since_ns` is not used.
class Listings {
 public:
  // Of all listings; the least recently used are evicted.
  static constexpr size_t kBytesMax = 8 << 20;

  explicit Listings(Moments& moments) : moments_(moments) {}

  struct Keys {
    std::vector<Bytes> keys;
    bool is_last = false;  // no key follows
  };
  // The keys of one page of `scan`, if all of them are known.
  std::optional<Keys> Find(Ino directory, const client::ScanRequest& scan, int64_t since_ns);

  // Call before a scan, and pass the result to Extend.
  EventNumber BeginPage(Ino directory, int64_t since_ns);
  // `page` is the result of a scan that started at the key `begin`.
  void Extend(Ino directory, EventNumber listing, ByteView begin, const client::ScanPage& page);
  void Forget(Ino directory);

 private:
  static constexpr size_t kListingCost = 192;
  static constexpr size_t kKeyCost = 64;

  struct Listing {
    Ino directory;
    Moment begun;
    std::vector<Bytes> keys = {};  // all up to the last one
    bool is_complete = false;
    size_t bytes = kListingCost;

    Ino key() const { return directory; }
  };

  void Erase(Ino directory) REQUIRES(mutex_);
  void Evict() REQUIRES(mutex_);

  Moments& moments_;
  Mutex mutex_;
  LruMap<Ino, Listing> all_ GUARDED_BY(mutex_);
  size_t bytes_ GUARDED_BY(mutex_) = 0;
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_META_LISTINGS_H_
