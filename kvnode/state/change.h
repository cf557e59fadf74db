// SPDX-License-Identifier: Apache-2.0
//
// Change: one applied write, deletion or expiry of a key, as Machine::Write gets it.
#ifndef METARING_KVNODE_STATE_CHANGE_H_
#define METARING_KVNODE_STATE_CHANGE_H_

#include <cstdint>

#include "kvnode/base/bytes.h"

namespace metaring::state {

enum class ChangeKind : uint8_t { kPut = 1, kDelete = 2, kExpire = 3 };

// The views are valid during the call that it is passed to.
struct Change {
  ChangeKind kind = ChangeKind::kPut;
  ByteView key = {};
  uint64_t index = 0;  // of the command in the slot's log
  // What the record carries. It differs from `index` after a restore that kept version numbers.
  uint64_t version = 0;
  ByteView stored = {};  // kPut: the new stored record (layout.h)
};

}  // namespace metaring::state

#endif  // METARING_KVNODE_STATE_CHANGE_H_
