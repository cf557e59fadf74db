// SPDX-License-Identifier: Apache-2.0
//
// LoggedValues: hints of where the log has recently written large values. A stored value ends with
// the bytes that were logged, so hints are found by a hash of the last bytes. A hint may be wrong
// or out of date; ValueWriter compares the bytes before it relies on one.
#ifndef METARING_KVNODE_STORE_LOGGED_VALUES_H_
#define METARING_KVNODE_STORE_LOGGED_VALUES_H_

#include <cstdint>
#include <map>
#include <utility>
#include <vector>

#include "kvnode/base/bytes.h"
#include "kvnode/base/disk.h"
#include "kvnode/base/mutex.h"

namespace metaring::store {

struct LoggedValue {
  FilePlace place;
  uint64_t length = 0;
  std::pair<uint64_t, uint64_t> id = {};  // the hash, and the number of the hint
};

// Thread-safe.
class LoggedValues {
 public:
  // Values below `value_bytes_min` are ignored.
  explicit LoggedValues(size_t value_bytes_min) : value_bytes_min_(value_bytes_min) {}

  void Add(ByteView logged, FilePlace place);
  // The first few hints that `stored` may end with, oldest first.
  std::vector<LoggedValue> Find(ByteView stored) const;
  void Remove(const LoggedValue& hint);
  // Called once per flush. Drops the hints that have outlasted a few flushes.
  void Age();

 private:
  uint64_t HashOf(ByteView value) const;

  const size_t value_bytes_min_;
  mutable Mutex mutex_;
  std::map<std::pair<uint64_t, uint64_t>, LoggedValue> hints_ GUARDED_BY(mutex_);
  uint64_t added_ GUARDED_BY(mutex_) = 0;
  std::vector<uint64_t> added_at_flush_ GUARDED_BY(mutex_);  // of the last few, oldest first
};

}  // namespace metaring::store

#endif  // METARING_KVNODE_STORE_LOGGED_VALUES_H_
