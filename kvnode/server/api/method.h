// SPDX-License-Identifier: Apache-2.0
//
// MethodOf: the generated structs of each RPC, and the proof that the access table has every method
// of the IDL and no other: a method that is new there does not compile before it has an Rpc, hence
// a row.
#ifndef METARING_KVNODE_SERVER_API_METHOD_H_
#define METARING_KVNODE_SERVER_API_METHOD_H_

#include <Files.h>
#include <Kv.h>
#include <Leases.h>
#include <Node.h>
#include <Snapshots.h>
#include <Versions.h>
#include <Watches.h>

#include <type_traits>

#include "kvnode/server/access/access.h"

namespace metaring::server {

#define METARING_FILE_METHODS(X)                \
  X(Files, kFileStat, file_stat)                \
  X(Files, kFileStatMany, file_stat_many)       \
  X(Files, kFileList, file_list)                \
  X(Files, kFileRead, file_read)                \
  X(Files, kFileReadlink, file_readlink)        \
  X(Files, kFileGetXattr, file_get_xattr)       \
  X(Files, kFileListXattr, file_list_xattr)     \
  X(Files, kFileImport, file_import)            \
  X(Files, kFileWatch, file_watch)              \
  X(Files, kFileFind, file_find)                \
  X(Files, kFileDu, file_du)                    \
  X(Files, kFileScan, file_scan)                \
  X(Files, kFileMkdir, file_mkdir)              \
  X(Files, kFileCreate, file_create)            \
  X(Files, kFileSymlink, file_symlink)          \
  X(Files, kFileWrite, file_write)              \
  X(Files, kFileSetattr, file_setattr)          \
  X(Files, kFileSetXattr, file_set_xattr)       \
  X(Files, kFileRemoveXattr, file_remove_xattr) \
  X(Files, kFileLink, file_link)                \
  X(Files, kFileRename, file_rename)            \
  X(Files, kFileRemove, file_remove)
#define METARING_KV_METHODS(X)                \
  X(Kv, kHello, hello)                        \
  X(Kv, kGet, get)                            \
  X(Kv, kMultiGet, multi_get)                 \
  X(Kv, kScan, scan)                          \
  X(Kv, kPut, put)                            \
  X(Kv, kDeleteKey, delete_key)               \
  X(Kv, kTransact, transact)                  \
  X(Kv, kStage, stage)                        \
  X(Kv, kCheckpointCreate, checkpoint_create) \
  X(Kv, kCheckpointRenew, checkpoint_renew)   \
  X(Kv, kCheckpointDrop, checkpoint_drop)     \
  X(Kv, kHealthCheck, health_check)           \
  X(Kv, kClusterMap, cluster_map)             \
  X(Kv, kStats, stats)                        \
  X(Kv, kKeyspaceCreate, keyspace_create)     \
  X(Kv, kKeyspaceList, keyspace_list)         \
  X(Kv, kKeyspaceDrop, keyspace_drop)         \
  X(Kv, kKeyspaceFinish, keyspace_finish)     \
  X(Kv, kKeyspaceAlter, keyspace_alter)       \
  X(Kv, kKeyspaceRepair, keyspace_repair)     \
  X(Kv, kReplicaList, replica_list)           \
  X(Kv, kClusterRecover, cluster_recover)     \
  X(Kv, kGrantSet, grant_set)                 \
  X(Kv, kGrantList, grant_list)               \
  X(Kv, kClusterInit, cluster_init)           \
  X(Kv, kClusterUpgrade, cluster_upgrade)     \
  X(Kv, kNodeAdd, node_add)                   \
  X(Kv, kNodeRemove, node_remove)             \
  X(Kv, kNodeUpdate, node_update)             \
  X(Kv, kClusterConfigure, cluster_configure) \
  X(Kv, kNodeStatus, node_status)             \
  X(Kv, kReplicaVerify, replica_verify)       \
  X(Kv, kReplicaResolve, replica_resolve)     \
  X(Kv, kStoreCompact, store_compact)         \
  X(Kv, kSlotStatus, slot_status)             \
  X(Kv, kTransferLeader, transfer_leader)
#define METARING_HISTORY_METHODS(X)           \
  X(Versions, kPutExpiring, put_expiring)     \
  X(Versions, kHistory, history)              \
  X(Versions, kHistoryExport, history_export) \
  X(Versions, kHistoryImport, history_import) \
  X(Versions, kCheckpointList, checkpoint_list)
#define METARING_SNAPSHOT_METHODS(X)             \
  X(Snapshots, kSnapshotCreate, snapshot_create) \
  X(Snapshots, kSnapshotDelete, snapshot_delete) \
  X(Snapshots, kSnapshotList, snapshot_list)     \
  X(Snapshots, kSnapshotSchedule, snapshot_schedule)
#define METARING_LEASE_METHODS(X)     \
  X(Leases, kLeaseRenew, lease_renew) \
  X(Leases, kLeaseWait, lease_wait)   \
  X(Leases, kLeaseEvict, lease_evict)
#define METARING_WATCH_METHODS(X) \
  X(Watches, kWatch, watch)       \
  X(Watches, kWatchSlots, watch_slots)
#define METARING_NODE_METHODS(X)              \
  X(Node, kIdentify, identify)                \
  X(Node, kHeartbeat, heartbeat)              \
  X(Node, kDeliver, deliver)                  \
  X(Node, kEventualDeliver, eventual_deliver) \
  X(Node, kFetchMap, fetch_map)               \
  X(Node, kAdopt, adopt)                      \
  X(Node, kSlotStep, slot_step)

template <Rpc kRpc>
struct MethodOf;

#define METARING_METHOD_OF(service, rpc, name)       \
  template <>                                        \
  struct MethodOf<Rpc::rpc> {                        \
    using Arguments = wire::service##_##name##_args; \
    using Result = wire::service##_##name##_result;  \
    using Request = decltype(Arguments::request);    \
    using Reply = decltype(Result::success);         \
  };                                                 \
  static_assert(RowOf(Rpc::rpc).method == #name);
METARING_FILE_METHODS(METARING_METHOD_OF)
METARING_KV_METHODS(METARING_METHOD_OF)
METARING_HISTORY_METHODS(METARING_METHOD_OF)
METARING_SNAPSHOT_METHODS(METARING_METHOD_OF)
METARING_LEASE_METHODS(METARING_METHOD_OF)
METARING_WATCH_METHODS(METARING_METHOD_OF)
METARING_NODE_METHODS(METARING_METHOD_OF)

// Nobody makes one: that these are not abstract says that no method was forgotten.
#define METARING_OVERRIDES(service, rpc, name) \
  void name(MethodOf<Rpc::rpc>::Reply&, const MethodOf<Rpc::rpc>::Request&) override {}
struct EveryKvMethod : wire::FilesIf {
  METARING_FILE_METHODS(METARING_OVERRIDES)
  METARING_KV_METHODS(METARING_OVERRIDES)
};
struct EveryHistoryMethod : wire::VersionsIf {
  METARING_KV_METHODS(METARING_OVERRIDES)
  METARING_HISTORY_METHODS(METARING_OVERRIDES)
};
static_assert(!std::is_abstract_v<EveryHistoryMethod>, "a method of history.thrift has no Rpc");
struct EverySnapshotMethod : wire::SnapshotsIf {
  METARING_SNAPSHOT_METHODS(METARING_OVERRIDES)
};
static_assert(!std::is_abstract_v<EverySnapshotMethod>, "a method of snapshot.thrift has no Rpc");
struct EveryLeaseMethod : wire::LeasesIf {
  METARING_LEASE_METHODS(METARING_OVERRIDES)
};
struct EveryWatchMethod : wire::WatchesIf {
  METARING_WATCH_METHODS(METARING_OVERRIDES)
};
struct EveryNodeMethod : wire::NodeIf {
  METARING_NODE_METHODS(METARING_OVERRIDES)
};
static_assert(!std::is_abstract_v<EveryKvMethod> && !std::is_abstract_v<EveryLeaseMethod> &&
                  !std::is_abstract_v<EveryWatchMethod> && !std::is_abstract_v<EveryNodeMethod>,
              "a method of the IDL has no Rpc, and so no row in kAccessTable");

#undef METARING_OVERRIDES
#undef METARING_METHOD_OF
#undef METARING_FILE_METHODS
#undef METARING_KV_METHODS
#undef METARING_HISTORY_METHODS
#undef METARING_SNAPSHOT_METHODS
#undef METARING_LEASE_METHODS
#undef METARING_WATCH_METHODS
#undef METARING_NODE_METHODS

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_API_METHOD_H_
