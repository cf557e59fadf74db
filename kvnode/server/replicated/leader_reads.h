// SPDX-License-Identifier: Apache-2.0
//
// LeaderReads: a keyspace as a read-only Kv that never asks another node for records. A read of a
// slot that this node cannot serve fails with kUnavailable and names the leader.
#ifndef METARING_KVNODE_SERVER_REPLICATED_LEADER_READS_H_
#define METARING_KVNODE_SERVER_REPLICATED_LEADER_READS_H_

#include <optional>
#include <span>
#include <vector>

#include "kvnode/client/encoded_kv.h"
#include "kvnode/server/replicated/replicated_kv.h"

namespace metaring::server {

// Thread-safe. `keyspace` outlives it.
class LeaderReads final : public client::EncodedKv {
 public:
  LeaderReads(const ReplicatedKv& keyspace, const ReadWay& way) : keyspace_(keyspace), way_(way) {}

  Result<ReplicatedKv::MaybeRecord> Get(ByteView key) override { return keyspace_.Get(key, way_); }
  Result<std::vector<ReplicatedKv::MaybeRecord>> MultiGet(std::span<const Bytes> keys) override {
    return keyspace_.MultiGet(keys, way_);
  }
  Result<state::ScanPage> Scan(const state::ScanRequest& request) override {
    if (!request.one_place || keyspace_.info().options.placement == placement::Placement::kKey) {
      return keyspace_.Scan(request, std::nullopt, way_);
    }
    ASSIGN_OR_RETURN(const SlotId slot, keyspace_.SlotOf(request.begin));
    return keyspace_.Scan(request, std::vector{slot}, way_);
  }

  Result<uint64_t> Put(ByteView /*key*/, state::Encoded /*value*/,
                       const std::optional<state::RequestId>& /*request_id*/) override {
    return ReadOnly();
  }
  Result<bool> Delete(ByteView /*key*/,
                      const std::optional<state::RequestId>& /*request_id*/) override {
    return ReadOnly();
  }
  Result<state::TransactReply> Transact(const state::Transaction& /*transaction*/) override {
    return ReadOnly();
  }

 private:
  static tl::unexpected<Error> ReadOnly() {
    return Fail(ErrorCode::kReadOnly, "this view of the keyspace is read-only");
  }

  const ReplicatedKv& keyspace_;
  const ReadWay way_;
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_REPLICATED_LEADER_READS_H_
