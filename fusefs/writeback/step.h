// SPDX-License-Identifier: Apache-2.0
//
// Step: one buffered transaction, in a form that can be decided again without its leases.
//
// A batch keeps only the last value of each key, and counters as sums. That is right only while no
// other client can change them. A step keeps what the transaction found and what it asked for.
#ifndef METARING_FUSEFS_WRITEBACK_STEP_H_
#define METARING_FUSEFS_WRITEBACK_STEP_H_

#include <cstdint>
#include <memory>
#include <vector>

#include "kvnode/client/kv.h"

namespace metaring::fusefs::writeback {

using Value = std::shared_ptr<const Bytes>;  // null: the key does not exist

// Memory per buffered record, besides its key and value.
inline constexpr size_t kRecordOverheadBytes = 200;

struct Write {
  client::Op::Kind kind = client::Op::Kind::kPut;
  Bytes key = {};
  Value value = {};   // kPut
  int64_t delta = 0;  // kAdd and kMax

  bool is_number() const {
    return kind == client::Op::Kind::kAdd || kind == client::Op::Kind::kMax;
  }
  size_t bytes() const { return key.size() + (value ? value->size() : sizeof(delta)); }
  client::Op ToOp() const;
};

// As kAdd computes it.
inline int64_t WrappingSum(int64_t a, int64_t b) {
  return static_cast<int64_t>(static_cast<uint64_t>(a) + static_cast<uint64_t>(b));
}

// What the key holds after `write`.
Value ValueAfter(const Write& write, const Value& before);
// Turns `later` into one write with the effect of both. False if there is no such write.
bool Combine(const Write& earlier, Write& later);

struct Condition {
  enum class Kind : uint8_t { kValue, kExists, kRangeEmpty };
  Kind kind = Kind::kValue;
  Bytes key = {};
  Value value = {};  // kValue
  Bytes end = {};    // kRangeEmpty: exclusive
};

struct Step {
  std::vector<Condition> conditions = {};
  std::vector<Write> writes = {};
  size_t transactions = 1;     // repeated changes of one record share a step
  bool is_background = false;  // no program has asked for it, so its loss is not reported
};

}  // namespace metaring::fusefs::writeback

#endif  // METARING_FUSEFS_WRITEBACK_STEP_H_
