// SPDX-License-Identifier: Apache-2.0
//
// The kept index lists, for each key, the checkpoints under which an old record of it is kept. With
// it, a read costs the same however many later checkpoints there are. It covers the checkpoints
// that have Checkpoint::indexed, and so needs cluster version 3.
//
//   kind 'i' : rest = the user's key; the sealed value is step(varint)+
//
// The steps are the differences between the ascending marks. Example: the marks 10 and 25 are 0a
// 0f.
#ifndef METARING_KVNODE_STATE_KEPT_INDEX_H_
#define METARING_KVNODE_STATE_KEPT_INDEX_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "kvnode/state/layout.h"

namespace metaring::state {

// Ascending; empty if the key has no row. kCorrupt.
Result<std::vector<uint64_t>> ReadKeptMarks(const store::View& view, Scope scope, ByteView key);
void PutKeptMarks(store::Txn& txn, Scope scope, ByteView key, const std::vector<uint64_t>& marks);

// The lowest mark in a row that is not below `mark`. kCorrupt.
Result<std::optional<uint64_t>> FirstKeptMark(ByteView store_key, ByteView raw, uint64_t mark);

}  // namespace metaring::state

#endif  // METARING_KVNODE_STATE_KEPT_INDEX_H_
