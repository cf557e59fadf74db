// SPDX-License-Identifier: Apache-2.0
//
// The methods of kv.thrift, as a call through a channel needs them: the name, and the generated
// structs of arguments and result.
#ifndef METARING_KVNODE_CLIENT_WIRE_METHODS_H_
#define METARING_KVNODE_CLIENT_WIRE_METHODS_H_

#include <Kv.h>

namespace metaring::client {

template <typename ArgumentsStruct, typename ResultStruct>
struct Method {
  using Arguments = ArgumentsStruct;
  using Result = ResultStruct;
  using Request = decltype(ArgumentsStruct::request);
  using Reply = decltype(ResultStruct::success);
  const char* name;
};

inline constexpr Method<wire::Kv_hello_args, wire::Kv_hello_result> kHello{"hello"};
inline constexpr Method<wire::Kv_get_args, wire::Kv_get_result> kGet{"get"};
inline constexpr Method<wire::Kv_multi_get_args, wire::Kv_multi_get_result> kMultiGet{"multi_get"};
inline constexpr Method<wire::Kv_scan_args, wire::Kv_scan_result> kScan{"scan"};
inline constexpr Method<wire::Kv_put_args, wire::Kv_put_result> kPut{"put"};
inline constexpr Method<wire::Kv_delete_key_args, wire::Kv_delete_key_result> kDelete{"delete_key"};
inline constexpr Method<wire::Kv_transact_args, wire::Kv_transact_result> kTransact{"transact"};
inline constexpr Method<wire::Kv_stage_args, wire::Kv_stage_result> kStage{"stage"};
inline constexpr Method<wire::Kv_checkpoint_create_args, wire::Kv_checkpoint_create_result>
    kCheckpointCreate{"checkpoint_create"};
inline constexpr Method<wire::Kv_checkpoint_renew_args, wire::Kv_checkpoint_renew_result>
    kCheckpointRenew{"checkpoint_renew"};
inline constexpr Method<wire::Kv_checkpoint_drop_args, wire::Kv_checkpoint_drop_result>
    kCheckpointDrop{"checkpoint_drop"};
inline constexpr Method<wire::Kv_health_check_args, wire::Kv_health_check_result> kHealthCheck{
    "health_check"};
inline constexpr Method<wire::Kv_cluster_map_args, wire::Kv_cluster_map_result> kClusterMap{
    "cluster_map"};
inline constexpr Method<wire::Kv_stats_args, wire::Kv_stats_result> kStats{"stats"};
inline constexpr Method<wire::Kv_keyspace_create_args, wire::Kv_keyspace_create_result>
    kKeyspaceCreate{"keyspace_create"};
inline constexpr Method<wire::Kv_keyspace_list_args, wire::Kv_keyspace_list_result> kKeyspaceList{
    "keyspace_list"};
inline constexpr Method<wire::Kv_keyspace_drop_args, wire::Kv_keyspace_drop_result> kKeyspaceDrop{
    "keyspace_drop"};
inline constexpr Method<wire::Kv_keyspace_finish_args, wire::Kv_keyspace_finish_result>
    kKeyspaceFinish{"keyspace_finish"};
inline constexpr Method<wire::Kv_keyspace_alter_args, wire::Kv_keyspace_alter_result>
    kKeyspaceAlter{"keyspace_alter"};
inline constexpr Method<wire::Kv_keyspace_repair_args, wire::Kv_keyspace_repair_result>
    kKeyspaceRepair{"keyspace_repair"};
inline constexpr Method<wire::Kv_replica_list_args, wire::Kv_replica_list_result> kReplicaList{
    "replica_list"};
inline constexpr Method<wire::Kv_cluster_recover_args, wire::Kv_cluster_recover_result>
    kClusterRecover{"cluster_recover"};
inline constexpr Method<wire::Kv_grant_set_args, wire::Kv_grant_set_result> kGrantSet{"grant_set"};
inline constexpr Method<wire::Kv_grant_list_args, wire::Kv_grant_list_result> kGrantList{
    "grant_list"};
inline constexpr Method<wire::Kv_cluster_init_args, wire::Kv_cluster_init_result> kClusterInit{
    "cluster_init"};
inline constexpr Method<wire::Kv_cluster_upgrade_args, wire::Kv_cluster_upgrade_result>
    kClusterUpgrade{"cluster_upgrade"};
inline constexpr Method<wire::Kv_node_add_args, wire::Kv_node_add_result> kNodeAdd{"node_add"};
inline constexpr Method<wire::Kv_node_remove_args, wire::Kv_node_remove_result> kNodeRemove{
    "node_remove"};
inline constexpr Method<wire::Kv_node_update_args, wire::Kv_node_update_result> kNodeUpdate{
    "node_update"};
inline constexpr Method<wire::Kv_cluster_configure_args, wire::Kv_cluster_configure_result>
    kClusterConfigure{"cluster_configure"};
inline constexpr Method<wire::Kv_node_status_args, wire::Kv_node_status_result> kNodeStatus{
    "node_status"};
inline constexpr Method<wire::Kv_replica_verify_args, wire::Kv_replica_verify_result>
    kReplicaVerify{"replica_verify"};
inline constexpr Method<wire::Kv_replica_resolve_args, wire::Kv_replica_resolve_result>
    kReplicaResolve{"replica_resolve"};
inline constexpr Method<wire::Kv_store_compact_args, wire::Kv_store_compact_result> kStoreCompact{
    "store_compact"};
inline constexpr Method<wire::Kv_slot_status_args, wire::Kv_slot_status_result> kSlotStatus{
    "slot_status"};
inline constexpr Method<wire::Kv_transfer_leader_args, wire::Kv_transfer_leader_result>
    kTransferLeader{"transfer_leader"};

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_WIRE_METHODS_H_
