// SPDX-License-Identifier: Apache-2.0
//
// Kv: one keyspace, as everything above the store sees it. The mount, the tools and programs are
// written against this interface; behind it is a cluster, the embedded form (one process, one
// directory) or a fake in memory.
//
// Reads are linearizable. A write that returned a value is durable; any error but kUnknownOutcome
// means that it surely was not applied. Calls block the calling thread.
#ifndef METARING_KVNODE_CLIENT_KV_H_
#define METARING_KVNODE_CLIENT_KV_H_

#include <optional>
#include <span>
#include <vector>

#include "kvnode/base/ids.h"
#include "kvnode/base/result.h"
#include "kvnode/placement/slot.h"
#include "kvnode/state/command.h"
#include "kvnode/state/key_history.h"

namespace metaring::client {

using state::ChangeKind;
using state::Compare;
using state::HistoryPage;
using state::HistoryRequest;
using state::KeyVersion;
using state::Op;
using state::Record;
using state::RequestId;
using state::ScanItem;
using state::ScanPage;
using state::ScanRequest;
using state::Transaction;
using state::TransactReply;

class Kv;

// For the values of one transaction that have Op::may_stage. They do not count towards its limit.
struct StagingLimits {
  size_t bytes_min = 0;  // below this, ordinary transactions are faster
  size_t bytes_max = 0;  // 0: this Kv cannot stage values
};

// In which slots the keys of a keyspace lie. What a transaction changes in one slot is one command
// of one leader, and carries one version.
struct KeySlots {
  uint32_t count = 1;  // fixed; 0: it is not known yet
  placement::KeyspaceInfo keyspace = {};
  // Each slot is on half of the nodes or more: to use many slots gains little.
  bool few_nodes = true;
  StagingLimits staging = {};
  // Null unless this Kv's reads are stale. It reads the same keyspace linearizably, gives up after
  // a few seconds, and lives as long as this Kv.
  Kv* leaders = nullptr;

  // Not while `count` is 0.
  SlotId Of(ByteView key) const { return placement::SlotOf(keyspace, key, count); }
  // As far as is known.
  bool AreTogether(ByteView a, ByteView b) const {
    return count == 1 || (count > 1 && Of(a) == Of(b));
  }
};

// From the views of a keyspace that serve a volume.
inline tl::unexpected<Error> NoHistoryOrTtlHere() {
  return Fail(ErrorCode::kUnsupported, "this view of the keyspace has neither history nor TTLs");
}

// Thread-safe. Sizes over the limits of state/command.h are kInvalidArgument, naming field and
// limit.
class Kv {
 public:
  virtual ~Kv() = default;

  // Nothing when the key does not exist.
  virtual Result<std::optional<Record>> Get(ByteView key) = 0;
  // One answer for each key, in their order, from one snapshot of each slot.
  virtual Result<std::vector<std::optional<Record>>> MultiGet(std::span<const Bytes> keys) = 0;
  // One page. Linearizable for each slot; several pages are not one snapshot.
  virtual Result<ScanPage> Scan(const ScanRequest& request) = 0;

  // The version of the written record. kNoSpace when the keyspace or the disk is full.
  virtual Result<uint64_t> Put(ByteView key, ByteView value) = 0;
  // Whether there was one.
  virtual Result<bool> Delete(ByteView key) = 0;
  // All or nothing, wherever its keys are. A failed compare is a value (succeeded = false), not an
  // error. kBusy: others were in the way all the time.
  virtual Result<TransactReply> Transact(const Transaction& transaction) = 0;

  // A put whose key is deleted `ttl_ms` later. Only in strong keyspaces.
  virtual Result<uint64_t> PutExpiring(ByteView /*key*/, ByteView /*value*/, int64_t /*ttl_ms*/) {
    return NoHistoryOrTtlHere();
  }
  // One page of the retained versions of a key.
  virtual Result<HistoryPage> History(const HistoryRequest& /*request*/) {
    return NoHistoryOrTtlHere();
  }

  // As it is now. Everything is in one slot, unless a cluster says otherwise.
  virtual KeySlots slots() { return {}; }
};

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_KV_H_
