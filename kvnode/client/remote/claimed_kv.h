// SPDX-License-Identifier: Apache-2.0
//
// ClaimedKv: sends one request of a lease session. It routes and retries as RemoteKv does, puts the
// claim into the request, and takes the grant from the reply.
#ifndef METARING_KVNODE_CLIENT_REMOTE_CLAIMED_KV_H_
#define METARING_KVNODE_CLIENT_REMOTE_CLAIMED_KV_H_

#include <optional>
#include <span>
#include <vector>

#include "kvnode/client/encoded_kv.h"
#include "kvnode/client/keyspace_info.h"
#include "kvnode/client/remote/remote_cluster.h"
#include "kvnode/lease/protocol.h"

namespace metaring::client {

// The key whose slot's leader gets the transaction.
ByteView FirstKeyOf(const Transaction& transaction);

// One caller. The arguments outlive it, and the cluster's map is known. A claim with asks is only
// for requests that one leader answers.
class ClaimedKv : public EncodedKv {
 public:
  ClaimedKv(RemoteCluster& cluster, const KeyspaceInfo& keyspace, lease::Claim& claim)
      : cluster_(cluster), keyspace_(keyspace), claim_(claim) {}

  Result<std::optional<Record>> Get(ByteView key) override;
  Result<std::vector<std::optional<Record>>> MultiGet(std::span<const Bytes> keys) override;
  Result<ScanPage> Scan(const ScanRequest& request) override;
  Result<uint64_t> Put(ByteView key, state::Encoded value,
                       const std::optional<RequestId>& request_id) override;
  Result<bool> Delete(ByteView key, const std::optional<RequestId>& request_id) override;
  Result<TransactReply> Transact(const Transaction& transaction) override;

 private:
  wire::Target Target(bool reads) const;
  // Sends it to the leader of `key`.
  template <typename T, typename MethodOf, typename Convert>
  Result<T> Call(const MethodOf& method, typename MethodOf::Request request, ByteView key,
                 Repeatable repeatable, const Convert& convert);
  template <typename T, typename MethodOf, typename Convert>
  Result<T> Write(const MethodOf& method, typename MethodOf::Request request, ByteView key,
                  const std::optional<RequestId>& given, const Convert& convert);

  RemoteCluster& cluster_;
  const KeyspaceInfo& keyspace_;
  lease::Claim& claim_;
};

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_REMOTE_CLAIMED_KV_H_
