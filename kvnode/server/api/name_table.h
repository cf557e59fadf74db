// SPDX-License-Identifier: Apache-2.0
//
// NameTable: a value for each of the first kNamesMax names that come, and one for all others. It is
// for counts by names that strangers can make many of: what is counted stays small, and so does
// what a monitoring system keeps. A name that was there is found without a lock.
#ifndef METARING_KVNODE_SERVER_API_NAME_TABLE_H_
#define METARING_KVNODE_SERVER_API_NAME_TABLE_H_

#include <array>
#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "kvnode/base/mutex.h"

namespace metaring::server {

// Thread-safe. Names stay for good. Value is made by default, and does not move.
template <typename Value, size_t kNamesMax>
class NameTable {
 public:
  static constexpr std::string_view kOthers = "(others)";

  NameTable() = default;
  ~NameTable() = default;
  NameTable(const NameTable&) = delete;
  NameTable& operator=(const NameTable&) = delete;

  Value& Of(std::string_view name) {
    if (Entry* const entry = places_[PlaceOf(name)].load(std::memory_order_acquire)) {
      return entry->value;
    }
    return full_.load(std::memory_order_relaxed) ? others_ : Insert(name);
  }

  // In the order in which they came; the others last, once there are any.
  template <typename Visit>
  void ForEach(Visit visit) const {
    {
      const MutexLock lock(mutex_);
      for (const auto& entry : entries_) visit(std::string_view(entry->name), entry->value);
    }
    if (full_.load(std::memory_order_relaxed)) visit(kOthers, others_);
  }

 private:
  struct Entry {
    explicit Entry(std::string_view with) : name(with) {}
    const std::string name;
    Value value;
  };
  static constexpr size_t kPlaces = 2 * kNamesMax;  // so that there is always an empty one

  // Where the name is, or would be.
  size_t PlaceOf(std::string_view name) const {
    size_t place = std::hash<std::string_view>()(name) % kPlaces;
    for (;; place = (place + 1) % kPlaces) {
      const Entry* const entry = places_[place].load(std::memory_order_acquire);
      if (entry == nullptr || entry->name == name) return place;
    }
  }

  Value& Insert(std::string_view name) EXCLUDES(mutex_) {
    const MutexLock lock(mutex_);
    std::atomic<Entry*>& place = places_[PlaceOf(name)];
    if (Entry* const entry = place.load(std::memory_order_relaxed)) return entry->value;
    if (entries_.size() == kNamesMax) {
      full_ = true;
      return others_;
    }
    entries_.push_back(std::make_unique<Entry>(name));
    place.store(entries_.back().get(), std::memory_order_release);
    return entries_.back()->value;
  }

  std::array<std::atomic<Entry*>, kPlaces> places_{};
  std::atomic<bool> full_{false};  // somebody came too late
  Value others_;
  mutable Mutex mutex_;
  std::vector<std::unique_ptr<Entry>> entries_ GUARDED_BY(mutex_);
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_API_NAME_TABLE_H_
