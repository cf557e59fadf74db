// SPDX-License-Identifier: Apache-2.0
//
// LruMap: a hash map that orders its values by last use. It evicts nothing by itself: each cache
// has its own limit, and erases oldest() until it is within that limit.
//
// A value contains its key and returns it from key(). The key may be a view into the value, so
// that its bytes are stored once, and must not change while the value is in the map.
#ifndef METARING_KVNODE_BASE_LRU_MAP_H_
#define METARING_KVNODE_BASE_LRU_MAP_H_

#include <cstddef>
#include <list>
#include <unordered_map>
#include <utility>

#include "kvnode/base/check.h"

namespace metaring {

// One caller. Pointers and references to a value stay valid until it is erased.
template <typename Key, typename Value>
class LruMap {
 public:
  LruMap() = default;
  ~LruMap() = default;
  LruMap(const LruMap&) = delete;
  LruMap& operator=(const LruMap&) = delete;

  size_t size() const { return values_.size(); }
  // The least recently used value. The map must not be empty.
  const Value& oldest() const { return values_.back(); }

  // Returns the value, or null, and leaves the order unchanged.
  Value* Peek(const Key& key) {
    const auto found = index_.find(key);
    return found == index_.end() ? nullptr : &*found->second;
  }

  // Returns the value, or null, and makes it the most recently used one.
  Value* Use(const Key& key) {
    const auto found = index_.find(key);
    if (found == index_.end()) return nullptr;
    values_.splice(values_.begin(), values_, found->second);
    return &values_.front();
  }

  // Adds the most recently used value. Its key must not be in the map.
  Value& Insert(Value&& value) {
    values_.push_front(std::move(value));
    const bool is_new = index_.emplace(values_.front().key(), values_.begin()).second;
    CHECK(is_new);
    return values_.front();
  }

  // Does nothing if the key is absent. `key` may refer to the value that is erased.
  void Erase(const Key& key) {
    const auto found = index_.find(key);
    if (found == index_.end()) return;
    const auto value = found->second;
    index_.erase(found);
    values_.erase(value);
  }

 private:
  std::list<Value> values_;  // the most recently used first
  std::unordered_map<Key, typename std::list<Value>::iterator> index_;
};

}  // namespace metaring

#endif  // METARING_KVNODE_BASE_LRU_MAP_H_
