// SPDX-License-Identifier: Apache-2.0
#include "kvnode/cluster/map_edit.h"

#include <fmt/format.h>

#include <algorithm>
#include <tuple>
#include <utility>

#include "kvnode/client/keyspace_info.h"
#include "kvnode/placement/allocation.h"
#include "kvnode/placement/cluster_version.h"
#include "kvnode/placement/eventual_move.h"
#include "kvnode/placement/keyspace_history.h"
#include "kvnode/placement/shared_class.h"
#include "kvnode/rpc/identity.h"

namespace metaring::cluster {
namespace {

using client::Grant;
using placement::ClusterMap;
using placement::ClusterNode;
using placement::KeyspaceInfo;
using placement::ReplicaClass;

ClusterNode* Find(ClusterMap& map, NodeId id) {
  const auto found = std::find_if(map.nodes.begin(), map.nodes.end(),
                                  [&](const ClusterNode& node) { return node.id == id; });
  return found == map.nodes.end() ? nullptr : &*found;
}

auto FindClass(ClusterMap& map, uint32_t replicas, placement::WriteAck write_ack) {
  return std::find_if(map.classes.begin(), map.classes.end(), [&](const ReplicaClass& each) {
    return !each.IsDedicated() && each.replicas == replicas && each.write_ack == write_ack;
  });
}

Error NoKeyspace(const std::string& name) {
  return {ErrorCode::kNotFound, fmt::format("keyspace \"{}\" does not exist", Escaped(name))};
}

auto FindKeyspace(ClusterMap& map, const std::string& name) {
  return std::find_if(map.keyspaces.begin(), map.keyspaces.end(),
                      [&](const KeyspaceInfo& each) { return each.name == name; });
}

Status ValidateGrant(const Grant& grant) {
  if (!rpc::IsValidName(grant.client)) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("grant.client \"{}\" must be 1 to 64 of A-Z a-z 0-9 . _ - and begin "
                            "with a letter or digit",
                            Escaped(grant.client)));
  }
  if (grant.keyspace == kEveryKeyspace) return {};
  return placement::ValidateKeyspaceName(grant.keyspace);
}

}  // namespace

Result<ClusterState> FirstState(const std::string& cluster_id, uint32_t ring_size,
                                const ClusterNode& node) {
  ClusterState state;
  state.map.cluster_id = cluster_id;
  state.map.epoch = 1;
  state.map.version = placement::kClusterVersionMax;
  state.map.ring_size = ring_size;
  state.map.nodes = {node};
  if (ring_size < 1 || ring_size > placement::kRingSizeMax) {
    return Fail(ErrorCode::kInvalidArgument, fmt::format("ring_size is {}; it must be 1 to {}",
                                                         ring_size, placement::kRingSizeMax));
  }
  state.map.tokens = placement::AllocateTokens(state.map);
  RETURN_IF_ERROR(placement::ValidateMap(state.map));
  return state;
}

Result<bool> PutNode(ClusterState& state, const ClusterNode& wanted) {
  ClusterNode* const known = Find(state.map, wanted.id);
  ClusterNode node = wanted;
  if (known != nullptr && known->name != node.name) {
    return Fail(
        ErrorCode::kExists,
        fmt::format("node \"{}\" has the id {}, which belongs to \"{}\"; give it an unused node.id",
                    Escaped(node.name), node.id.value(), known->name));
  }
  if (known != nullptr && known->state == placement::NodeState::kRemoved) {
    return Fail(
        ErrorCode::kExists,
        fmt::format("node {} was removed and its id cannot be reused; give it an unused node.id",
                    node.id.value()));
  }
  if (known != nullptr) {
    node.directory = known->directory;
    node.directory_since = known->directory_since;
    node.state = known->state;
    node.out = known->out;
    node.former_slots = known->former_slots;
    if (*known == node) return false;
  }
  const ClusterMap before = state.map;
  if (known != nullptr) {
    *known = node;
  } else {
    state.map.nodes.push_back(node);
  }
  state.map.tokens = placement::AllocateTokens(state.map);
  if (Status valid = placement::ValidateMap(state.map); !valid) {
    state.map = before;
    return Fail(std::move(valid).error());
  }
  return true;
}

Result<bool> SetAddresses(ClusterState& state, NodeId node, const std::string& address,
                          const std::string& peer_address) {
  ClusterNode* const known = Find(state.map, node);
  if (known == nullptr) {
    return Fail(ErrorCode::kNotFound, fmt::format("node {} does not exist", node.value()));
  }
  if (known->address == address && known->peer_address == peer_address) return false;
  known->address = address;
  known->peer_address = peer_address;
  return true;
}

Result<bool> ReplaceDirectory(ClusterState& state, NodeId node, uint64_t directory) {
  ClusterNode* const known = Find(state.map, node);
  if (known == nullptr) {
    return Fail(ErrorCode::kNotFound, fmt::format("node {} does not exist", node.value()));
  }
  if (known->directory == directory) return false;
  known->directory = directory;
  known->directory_since = state.map.epoch + 1;
  return true;
}

Result<KeyspaceInfo> AddKeyspace(ClusterState& state, const std::string& name,
                                 const placement::KeyspaceOptions& options,
                                 const std::vector<NodeId>& founders) {
  RETURN_IF_ERROR(placement::ValidateKeyspaceName(name));
  RETURN_IF_ERROR(client::ValidateClusterKeyspace(options));
  ClusterMap& map = state.map;
  if (options.IsEventual()) RETURN_IF_ERROR(CheckEventualReplicas(map, options.replicas));
  if (options.history.IsOn()) {
    RETURN_IF_ERROR(
        placement::RequireClusterVersion(map, placement::kClusterVersion2, "keeping history"));
  }
  if (FindKeyspace(map, name) != map.keyspaces.end()) {
    return Fail(ErrorCode::kExists, "keyspace \"" + name + "\" exists already");
  }
  if (map.keyspaces.size() >= placement::kKeyspacesMax) {
    return Fail(ErrorCode::kTooBig,
                fmt::format("cannot create the keyspace: the limit of {} keyspaces is reached",
                            placement::kKeyspacesMax));
  }
  if (!options.IsEventual()) RETURN_IF_ERROR(placement::AddSharedClass(map, options, founders));
  KeyspaceInfo info{name, map.keyspace_id_next, placement::WithFirstHistoryEpoch(options)};
  map.keyspace_id_next = KeyspaceId(info.id.value() + 1);
  map.keyspaces.push_back(info);
  if (options.IsEventual()) placement::PlaceEventualKeyspaces(map);
  return info;
}

Status DropKeyspace(ClusterState& state, const std::string& name) {
  const auto found = FindKeyspace(state.map, name);
  if (found == state.map.keyspaces.end()) return Fail(NoKeyspace(name));
  std::erase_if(state.map.classes,
                [&](const ReplicaClass& each) { return each.keyspace == found->id; });
  state.snapshot_keyspaces.erase(found->id);
  state.map.keyspaces.erase(found);
  placement::PlaceEventualKeyspaces(state.map);
  return {};
}

Result<bool> FinishKeyspace(ClusterState& state, const std::string& name) {
  const auto found = FindKeyspace(state.map, name);
  if (found == state.map.keyspaces.end()) return Fail(NoKeyspace(name));
  return std::exchange(found->options.filled_from, 0) != 0;
}

Result<bool> MarkFounded(ClusterState& state, const ReplicaClass& replica_class) {
  const auto found = FindClass(state.map, replica_class.replicas, replica_class.write_ack);
  if (found == state.map.classes.end()) {
    return Fail(ErrorCode::kNotFound, "the replica class does not exist");
  }
  if (found->founded) return false;
  found->founded = true;
  found->absent_founders = replica_class.absent_founders;
  return true;
}

Result<bool> SetGrant(ClusterState& state, const Grant& grant) {
  RETURN_IF_ERROR(ValidateGrant(grant));
  const auto before = [](const Grant& a, const Grant& b) {
    return std::tie(a.client, a.keyspace) < std::tie(b.client, b.keyspace);
  };
  std::vector<Grant>& grants = state.grants;
  const auto at = std::lower_bound(grants.begin(), grants.end(), grant, before);
  const bool is_there = at != grants.end() && !before(grant, *at);
  if (!grant.access) {
    if (is_there) grants.erase(at);
    return is_there;
  }
  if (is_there) {
    const bool differs = at->access != grant.access;
    at->access = grant.access;
    return differs;
  }
  if (grants.size() >= kGrantsMax) {
    return Fail(ErrorCode::kTooBig,
                fmt::format("cannot add the grant: the limit of {} grants is reached", kGrantsMax));
  }
  grants.insert(at, grant);
  return true;
}

}  // namespace metaring::cluster
