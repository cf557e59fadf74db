// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/api/recovery_service.h"

#include <Kv.tcc>
#include <algorithm>
#include <chrono>
#include <kv_types.tcc>

#include "kvnode/client/wire/wire_recovery.h"
#include "kvnode/server/member/forced_recovery.h"

namespace metaring::server {
namespace {

// A step that takes longer reports what is left, and the command asks again.
constexpr std::chrono::seconds kRecoveryStepMax{5};

Result<wire::ReplicaListReply> HandleReplicaList(Membership& membership,
                                                 const wire::ReplicaListRequest& request) {
  ASSIGN_OR_RETURN(const GroupId first,
                   client::GroupIdFromWire("first_group", request.first_group));
  ASSIGN_OR_RETURN(Member* const member, membership.Need());
  ASSIGN_OR_RETURN(const client::ReplicaList list, ListReplicas(*member, first));
  return client::ToWire(list);
}

Result<wire::ClusterRecoverReply> HandleRecover(const Exchange& exchange, Membership& membership,
                                                const wire::ClusterRecoverRequest& request) {
  ASSIGN_OR_RETURN(const client::RecoveryStep step, client::FromWire(request));
  ASSIGN_OR_RETURN(Member* const member, membership.Need());
  const auto deadline =
      std::min(exchange.call.deadline(), std::chrono::steady_clock::now() + kRecoveryStepMax);
  ASSIGN_OR_RETURN(const client::RecoveryResult result, RunRecoveryStep(*member, step, deadline));
  wire::ClusterRecoverReply reply;
  reply.__set_settled(static_cast<int64_t>(result.settled));
  reply.__set_unsettled(result.unsettled);
  return reply;
}

}  // namespace

void AddRecoveryMethods(Front& front, rpc::Dispatcher& dispatcher, Membership& membership) {
  front.Add<Rpc::kReplicaList>(dispatcher, Runs::kOnAdminThread,
                               [&membership](const Exchange&, wire::ReplicaListRequest& request) {
                                 return HandleReplicaList(membership, request);
                               });
  front.Add<Rpc::kClusterRecover>(
      dispatcher, Runs::kOnAdminThread,
      [&membership](const Exchange& exchange, wire::ClusterRecoverRequest& request) {
        return HandleRecover(exchange, membership, request);
      });
}

}  // namespace metaring::server
