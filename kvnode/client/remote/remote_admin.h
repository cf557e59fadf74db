// SPDX-License-Identifier: Apache-2.0
//
// What is asked of a cluster besides records: keyspaces, grants, health, statistics, its nodes.
// Each waits, as a fiber or a thread, until `deadline` has passed at the latest. What is asked of
// one particular node says so: the cluster is then to be opened with that node as its only
// endpoint.
//
// Creating, dropping and granting have no request ids: when the reply is lost they are
// kUnknownOutcome, and who asked looks what is there.
#ifndef METARING_KVNODE_CLIENT_REMOTE_REMOTE_ADMIN_H_
#define METARING_KVNODE_CLIENT_REMOTE_REMOTE_ADMIN_H_

#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "kvnode/client/cluster_info.h"
#include "kvnode/client/keyspace_info.h"
#include "kvnode/client/node_status.h"
#include "kvnode/client/recovery.h"
#include "kvnode/client/remote/remote_cluster.h"
#include "kvnode/client/remote/remote_kv.h"
#include "kvnode/placement/keyspace_history.h"
#include "kvnode/placement/node_changes.h"

namespace metaring::client {

inline constexpr size_t kNodesAddedAtOnceMax = 128;

// Whether a member on an empty data directory is readmitted even if its old directory is needed.
enum class GiveUpOldDirectory : bool { kNo, kYes };
enum class WithSettings : bool { kNo, kYes };
// A list is unconfirmed, and can lack recent changes, if its node cannot reach the map's leader.
enum class Unconfirmed : bool { kRefused, kAccepted };
inline Unconfirmed UnconfirmedIfStale(const RemoteOptions& options) {
  return options.read_mode == ReadMode::kStale ? Unconfirmed::kAccepted : Unconfirmed::kRefused;
}

// Thread-safe. Its cluster outlives it.
class RemoteAdmin {
 public:
  using TimePoint = RemoteCluster::TimePoint;

  explicit RemoteAdmin(RemoteCluster& cluster) : cluster_(cluster) {}

  Result<HealthReport> HealthCheck(TimePoint deadline);
  // The same with HealthReport::data. kUnsupported: the node is too old to check it.
  Result<HealthReport> CheckCluster(TimePoint deadline);
  Result<ClusterMap> GetClusterMap(TimePoint deadline);
  // By name, as metaring(7) lists them.
  Result<std::map<std::string, int64_t>> Stats(TimePoint deadline);

  // kExists; kInvalidArgument and kUnsupported for name and options.
  Result<KeyspaceInfo> CreateKeyspace(const std::string& name, const KeyspaceOptions& options,
                                      TimePoint deadline);
  // By name; those that the caller may use.
  Result<std::vector<KeyspaceInfo>> ListKeyspaces(TimePoint deadline,
                                                  Unconfirmed unconfirmed = Unconfirmed::kRefused);
  // kNotFound, which is always confirmed.
  Result<KeyspaceInfo> FindKeyspace(const std::string& name, TimePoint deadline,
                                    Unconfirmed unconfirmed = Unconfirmed::kAccepted);
  // kNotFound. With `unfinished`, kStale unless the keyspace has that id and is still being filled.
  Status DropKeyspace(const std::string& name, TimePoint deadline,
                      std::optional<KeyspaceId> unfinished = std::nullopt);
  // Clears KeyspaceOptions::filled_from. kNotFound; kStale if the keyspace has another id.
  Status FinishKeyspace(const std::string& name, TimePoint deadline,
                        std::optional<KeyspaceId> id = std::nullopt);
  // Sets the replication factor; replicas follow in the background. Errors as
  // placement::AlterReplicas.
  Status AlterKeyspace(const std::string& name, uint32_t replicas, TimePoint deadline);
  // placement::AlterHistory, and with `replicas` the above in the same change of the map.
  Status AlterKeyspace(const std::string& name, std::optional<uint32_t> replicas,
                       const placement::HistoryChange& history, TimePoint deadline);

  // A keyspace at one instant, for who reads it slowly (RemoteKv): all that was answered before is
  // in it, and nothing by half. It ends when it is not renewed for `idle`, 10 s to a day. kTooBig:
  // there are too many; kBusy: writes of others did not come to an end.
  Result<CheckpointId> CreateCheckpoint(const KeyspaceInfo& keyspace, std::chrono::seconds idle,
                                        TimePoint deadline);
  Status RenewCheckpoint(const KeyspaceInfo& keyspace, CheckpointId id,
                         TimePoint deadline);  // kNotFound: it is over
  Status DropCheckpoint(const KeyspaceInfo& keyspace, CheckpointId id, TimePoint deadline);

  Status SetGrant(const Grant& grant, TimePoint deadline);
  // Of one client, or with "" of all.
  Result<std::vector<Grant>> ListGrants(const std::string& client, TimePoint deadline,
                                        Unconfirmed unconfirmed = Unconfirmed::kRefused);

  // Of one node, which waits to be taken into a cluster: it founds one. The cluster's id. Nothing:
  // the default ring. kExists and kin when it is in a cluster.
  Result<std::string> InitCluster(std::optional<uint32_t> ring_size, TimePoint deadline,
                                  std::optional<uint32_t> cluster_version = std::nullopt);
  // Raises the cluster version, and returns the one in force. The nodes in `without` need not
  // answer. kConflict: a node is not ready, and nothing was changed.
  Result<uint32_t> UpgradeCluster(uint32_t version, const std::vector<NodeId>& without,
                                  TimePoint deadline);
  // Takes the node whose nodes' listener is there into the cluster; of one that is in it, it only
  // makes sure.
  Result<ClusterNode> AddNode(const std::string& peer_address, TimePoint deadline);
  // The same for 1 to kNodesAddedAtOnceMax nodes, in one change of the map. An older node adds only
  // the first.
  Result<std::vector<ClusterNode>> AddNodes(std::span<const std::string> peer_addresses,
                                            TimePoint deadline,
                                            GiveUpOldDirectory give_up = GiveUpOldDirectory::kNo);
  // As RemoveNode for at least one node, in one change of the map.
  // An older node removes only the first.
  Status RemoveNodes(std::span<const NodeId> nodes, placement::Force force, TimePoint deadline);
  // These five apply the changes of placement/node_changes.h, and may be repeated. The caller
  // checks the cluster version first: an older node would take ReplaceNode for AddNode.
  Result<ClusterNode> ReplaceNode(NodeId node, const std::string& peer_address, TimePoint deadline);
  Status RemoveNode(NodeId node, placement::Force force, TimePoint deadline);
  Status CancelRemoval(NodeId node, TimePoint deadline);
  Status UpdateNode(const placement::NodeUpdate& update, TimePoint deadline);
  Result<placement::ClusterPolicy> Configure(const placement::PolicyUpdate& update,
                                             TimePoint deadline);

  // Of one node.
  Result<NodeStatus> GetNodeStatus(TimePoint deadline, WithSettings with = WithSettings::kNo);
  Result<SlotStatus> GetSlotStatus(const std::string& keyspace, ByteView key, TimePoint deadline);
  // Of one node: its replicas from group `first` to at least `last`, and one step of a recovery.
  Result<ReplicaList> ListReplicas(TimePoint deadline, GroupId first = GroupId(),
                                   GroupId last = GroupId(UINT32_MAX));
  Result<RecoveryResult> Recover(const RecoveryStep& step, TimePoint deadline);
  // Of the one node that leads the slot of the key. Done when it returns.
  Status TransferLeader(const std::string& keyspace, ByteView key, NodeId to, TimePoint deadline);

 private:
  RemoteCluster& cluster_;
};

// A keyspace by its name, as FindKeyspace has it.
struct OpenedRemote {
  KeyspaceInfo info;
  std::unique_ptr<RemoteKv> kv;
};
Result<OpenedRemote> OpenRemote(RemoteCluster& cluster, const std::string& name,
                                RemoteCluster::TimePoint deadline);
// The keyspace of a volume, with decoded values, within the deadline that the cluster's options
// have. kUnsupported if it is eventual.
Result<std::unique_ptr<Kv>> OpenRemoteKv(RemoteCluster& cluster, const std::string& name);

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_REMOTE_REMOTE_ADMIN_H_
