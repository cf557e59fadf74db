// SPDX-License-Identifier: Apache-2.0
//
// Reads of the state: what get, multi_get and scan do to a View, and whether a transaction's
// compares hold. Shared by every form; nothing here writes.
//
// `at`: as it was at that checkpoint, of which there is one in each slot that is asked; else
// kNotFound.
#ifndef METARING_KVNODE_STATE_READ_H_
#define METARING_KVNODE_STATE_READ_H_

#include <optional>
#include <span>
#include <vector>

#include "kvnode/state/checkpoint.h"
#include "kvnode/state/layout.h"
#include "kvnode/store/store.h"

namespace metaring::state {

// Of all values that one multi_get, or one transaction's reads, bring.
inline constexpr size_t kReadBytesMax = kValueBytesMax;

// Values come back in the codec that they were written in. kCorrupt for a damaged record.
Result<std::optional<Record>> Read(const store::View& view, Scope scope, ByteView key,
                                   std::optional<CheckpointId> at = std::nullopt);

// The same at a point that is known already.
Result<std::optional<Record>> ReadFrom(const store::View& view, Scope scope, ByteView key,
                                       const ReadPoint& point);

// One answer for each key, in their order. kTooBig when their values have more than kReadBytesMax
// together.
Result<std::vector<std::optional<Record>>> ReadAll(const store::View& view, Scope scope,
                                                   std::span<const Bytes> keys);
// The same for keys in several slots; `slots` has the one of each key.
Result<std::vector<std::optional<Record>>> ReadAll(const store::View& view, KeyspaceId keyspace,
                                                   std::span<const SlotId> slots,
                                                   std::span<const Bytes> keys,
                                                   std::optional<CheckpointId> at = std::nullopt);

// The page ends at `limit` records, or before the one that would take it over kScanBytesMax, but
// holds at least one record if there is one: so it is never larger than the largest value and key.
// Several slots of a keyspace are merged in the order of their keys; there is at least one, and
// they are all different. At a checkpoint it also ends, perhaps empty, behind kUnseenMax records
// that are newer, so that no View is held for long: the cursor says whether there is more.
Result<ScanPage> ScanKeys(const store::View& view, KeyspaceId keyspace,
                          std::span<const SlotId> slots, const ScanRequest& request,
                          std::optional<CheckpointId> at = std::nullopt);
inline constexpr size_t kUnseenMax = 100'000;

// Index of the first compare that does not hold; nothing when all do. With `now_ms`, it fails as
// CheckDeadline does.
Result<std::optional<size_t>> FirstFailed(const store::View& view, Scope scope,
                                          const std::vector<Compare>& compares, int64_t now_ms = 0);

// Fails if the deadline of a stored record is not after `now_ms`. The command that met it is not
// applied; whoever proposed it logs the expiry and proposes it again.
Status CheckDeadline(ByteView data_key, ByteView raw, int64_t now_ms);
// Whether it is that error, also after it has crossed the network.
bool IsPastDeadline(const Error& error);

// The value and the deadline of a stored record, whose checksum is that of `data_key`.
Result<Record> ToRecord(const store::View& view, Scope scope, ByteView data_key, ByteView raw);

// Whether it may be written when the store is full: it gives space back, or says so.
bool MayUseReserve(const Transaction& transaction);

// kInvalidArgument, naming the field and its limit, for what no form accepts.
Status Validate(const Transaction& transaction);
Status Validate(const ScanRequest& request);
Status ValidateKey(ByteView key);
Status ValidateRequestId(const std::optional<RequestId>& id);

}  // namespace metaring::state

#endif  // METARING_KVNODE_STATE_READ_H_
