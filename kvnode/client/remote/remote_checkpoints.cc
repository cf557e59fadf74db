// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/remote/remote_checkpoints.h"

#include <Versions.tcc>
#include <history_types.tcc>
#include <kv_types.tcc>
#include <utility>

#include "kvnode/client/remote/await.h"
#include "kvnode/client/remote/typed_call.h"
#include "kvnode/client/wire/wire.h"

namespace metaring::client {
namespace {

constexpr Method<wire::Versions_checkpoint_list_args, wire::Versions_checkpoint_list_result>
    kCheckpointList{"checkpoint_list"};

Result<std::vector<CheckpointInfo>> CheckpointsOf(wire::CheckpointListReply&& reply) {
  std::vector<CheckpointInfo> list;
  for (wire::CheckpointInfo& each : reply.checkpoints) {
    list.push_back({state::CheckpointId(static_cast<uint64_t>(each.checkpoint)),
                    std::move(each.client), std::chrono::seconds(each.idle_seconds),
                    std::chrono::seconds(each.idle_seconds_max)});
  }
  return list;
}

}  // namespace

Result<std::vector<CheckpointInfo>> ListCheckpoints(RemoteCluster& node,
                                                    const KeyspaceInfo& keyspace) {
  wire::CheckpointListRequest request;
  request.__set_target(
      ToWire(RequestTarget{keyspace.name, keyspace.id, kRequestDeadlineDefault, std::nullopt}));
  return Await<std::vector<CheckpointInfo>>(node.nodes(), [&](auto done) {
    return BeginCall(node.nodes(), kCheckpointList, std::move(request), Repeatable::kAlways,
                     node.DefaultDeadline(), &CheckpointsOf, std::move(done));
  });
}

}  // namespace metaring::client
