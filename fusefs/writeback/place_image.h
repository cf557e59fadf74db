// SPDX-License-Identifier: Apache-2.0
//
// PlaceImage: what a buffer knows of one place that no other client can change. It has the buffered
// records, and as many stored ones as decisions have needed.
//
// To answer "no such key" without a read, it keeps a range of keys in which it has seen every
// record. The range of a new directory is the whole place; otherwise it grows by read-ahead. A
// record that is evicted leaves its hash behind, so a create costs no read in a large directory.
#ifndef METARING_FUSEFS_WRITEBACK_PLACE_IMAGE_H_
#define METARING_FUSEFS_WRITEBACK_PLACE_IMAGE_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>

#include "fusefs/meta/hash_bag.h"
#include "fusefs/writeback/batch_queue.h"
#include "kvnode/client/kv.h"

namespace metaring::fusefs::writeback {

struct Entry {
  Value value = {};
  uint64_t version = 0;
  Position written = {};  // the entry is dirty until this batch is committed

  std::optional<client::Record> ToRecord() const;
};
using Entries = std::map<Bytes, Entry, std::less<>>;

// One caller.
class PlaceImage {
 public:
  // `total_bytes` counts the entries of all images, and outlives this one.
  PlaceImage(const Bytes& prefix, bool is_new, size_t& total_bytes);
  ~PlaceImage() { total_bytes_ -= bytes_; }
  PlaceImage(const PlaceImage&) = delete;
  PlaceImage& operator=(const PlaceImage&) = delete;

  // Null if the store has to be asked. Valid until the next change of the image.
  const Entry* Find(ByteView key) const;
  // Whether entries() has every key of [begin, end).
  bool KnowsAll(ByteView begin, ByteView end) const;
  const Entries& entries() const { return entries_; }

  // Returns the position of the key's previous write, for BatchQueue::Add.
  Position& Set(const Bytes& key, Value value, uint64_t version);
  // Batch `number`, which wrote the key, is committed.
  void NoteCommitted(ByteView key, uint64_t number);

  // The result of a read during which nothing was forgotten. What is known already is newer.
  void Learn(const Bytes& key, const std::optional<client::Record>& record);
  // Counts a lookup that needs the store. Returns a scan if it is time to read ahead.
  std::optional<client::ScanRequest> NoteMiss(ByteView key);
  void LearnPage(const client::ScanRequest& request, const client::ScanPage& page);

  // The key is clean, and may be changed in the store directly.
  void Forget(const Bytes& key);
  // Forgets all entries that batches up to `done_number` have left clean.
  void Evict(uint64_t done_number);

 private:
  bool IsKnownAbsent(ByteView key) const;
  Entries::iterator Erase(Entries::iterator entry);
  void Account(size_t added, size_t removed);
  void NoteForgotten(ByteView key);

  const Bytes first_entry_;
  const Bytes end_;  // of the place
  size_t& total_bytes_;
  size_t bytes_ = 0;
  Entries entries_;
  // Every key in [known_begin_, known_end_) is in `entries_`, or in `forgotten_`, or does not
  // exist.
  Bytes known_begin_;
  Bytes known_end_;
  HashBag forgotten_;
  size_t misses_until_page_ = 0;
  bool has_read_ahead_ = false;  // since the last eviction
};

}  // namespace metaring::fusefs::writeback

#endif  // METARING_FUSEFS_WRITEBACK_PLACE_IMAGE_H_
