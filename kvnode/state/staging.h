// SPDX-License-Identifier: Apache-2.0
//
// Staged values are stored ahead of the transaction that puts them. They are invisible and lock
// nothing, so a client can send many at once, and the transaction stays small. Cluster version 3.
//
// A staged value is the only chunk of an upload (layout.h), and a row that marks it as unused:
//
//   kind 'a' : rest = id(u64 BE); sealed: codec(u8) bytes(u32 LE)
//
// Example: an uncompressed value of 3 bytes has the row 00 | 03 00 00 00. A put replaces the row by
// a chunked record, without a copy. Only a value that still has its row can be put or dropped. The
// leader chooses new ids for every request, so a late retry cannot mark a used chunk as unused.
#ifndef METARING_KVNODE_STATE_STAGING_H_
#define METARING_KVNODE_STATE_STAGING_H_

#include <cstddef>
#include <cstdint>
#include <vector>

#include "kvnode/state/codec.h"
#include "kvnode/state/layout.h"

namespace metaring::state {

// Limits of one request.
inline constexpr size_t kStageBytesMax = 1 << 20;
inline constexpr size_t kStageItemsMax = kTransactionItemsMax;

struct StageRequest {
  Bytes key = {};  // any key of the slot
  std::vector<Encoded> values = {};
  std::vector<uint64_t> dropped = {};  // ids of values that are no longer needed
  bool frees_space = false;            // as that of the transaction
};
Status Validate(const StageRequest& request);
// Checks the ops that have Op::staged. kInvalidArgument.
Status ValidateStagedOps(const std::vector<Op>& ops);

// The logged command.
struct StageValues {
  uint64_t first = 0;  // the values get consecutive ids from this one
  std::vector<Encoded> values = {};
  std::vector<uint64_t> dropped = {};
};

struct StagedValue {
  Codec codec = Codec::kNone;
  ChunkedHead head = {};
};

Bytes StagedKey(Scope scope, uint64_t id);
// kConflict if the value is unknown, used or dropped.
Result<StagedValue> ReadStaged(const store::View& view, Scope scope, uint64_t id);
// The lowest kStageItemsMax ids, in ascending order.
Result<std::vector<uint64_t>> ListStaged(const store::View& view, Scope scope);

}  // namespace metaring::state

#endif  // METARING_KVNODE_STATE_STAGING_H_
