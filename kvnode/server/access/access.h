// SPDX-License-Identifier: Apache-2.0
//
// Who may call what: one row for each RPC, and what is not in a row is denied. Mutual TLS says who
// somebody is (kvnode/rpc/identity.h); this says what he may do. An RPC without a row does not
// compile: handlers are registered by `Rpc` (method.h), and the table has as many rows.
//
// Roles: admins may do all that clients may, without a grant; nodes talk to nodes, on the nodes'
// listener alone. Plain text proves nothing: it needs an option that says that whoever can connect
// may do everything, so there a row's listener is all that counts.
#ifndef METARING_KVNODE_SERVER_ACCESS_ACCESS_H_
#define METARING_KVNODE_SERVER_ACCESS_ACCESS_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>

#include "kvnode/client/cluster_info.h"
#include "kvnode/rpc/identity.h"

namespace metaring::server {

enum class Rpc : uint8_t {
  kHello,
  kGet,
  kMultiGet,
  kScan,
  kPut,
  kDeleteKey,
  kTransact,
  kStage,
  kPutExpiring,
  kHistory,
  kHistoryExport,
  kHistoryImport,
  kCheckpointCreate,
  kCheckpointRenew,
  kCheckpointDrop,
  kCheckpointList,
  kSnapshotCreate,
  kSnapshotDelete,
  kSnapshotList,
  kSnapshotSchedule,
  kFileStat,
  kFileStatMany,
  kFileList,
  kFileRead,
  kFileReadlink,
  kFileGetXattr,
  kFileListXattr,
  kFileImport,
  kFileWatch,
  kFileFind,
  kFileDu,
  kFileScan,
  kFileMkdir,
  kFileCreate,
  kFileSymlink,
  kFileWrite,
  kFileSetattr,
  kFileSetXattr,
  kFileRemoveXattr,
  kFileLink,
  kFileRename,
  kFileRemove,
  kWatch,
  kWatchSlots,
  kLeaseRenew,
  kLeaseWait,
  kLeaseEvict,
  kHealthCheck,
  kClusterMap,
  kStats,
  kKeyspaceCreate,
  kKeyspaceList,
  kKeyspaceDrop,
  kKeyspaceFinish,
  kKeyspaceAlter,
  kKeyspaceRepair,
  kReplicaList,
  kClusterRecover,
  kGrantSet,
  kGrantList,
  kClusterInit,
  kClusterUpgrade,
  kNodeAdd,
  kNodeRemove,
  kNodeUpdate,
  kClusterConfigure,
  kNodeStatus,
  kSlotStatus,
  kReplicaVerify,
  kReplicaResolve,
  kStoreCompact,
  kTransferLeader,
  kIdentify,
  kHeartbeat,
  kDeliver,
  kEventualDeliver,
  kFetchMap,
  kAdopt,
  kSlotStep,
};
inline constexpr size_t kRpcCount = static_cast<size_t>(Rpc::kSlotStep) + 1;

using client::Access;

enum class Listener : uint8_t { kClients, kNodes };

enum class Right : uint8_t {
  kDenied,
  kAllowed,
  kByGrant,  // to who has `grant` in the keyspace of the request
};

struct AccessRow {
  Rpc rpc;
  std::string_view method;  // its name on the wire
  Listener listener;
  Right client;
  Right admin;
  Right node;
  std::optional<Access> grant = std::nullopt;
  bool is_admin_action = false;  // goes to the audit log, however it ends
};

inline constexpr std::array<AccessRow, kRpcCount> kAccessTable = [] {
  using enum Right;
  constexpr Listener kClients = Listener::kClients;
  constexpr Listener kNodes = Listener::kNodes;
  constexpr bool kAudited = true;
  return std::array<AccessRow, kRpcCount>{{
      // rpc                 method             listener  client    admin     node
      {Rpc::kHello, "hello", kClients, kAllowed, kAllowed, kAllowed},
      {Rpc::kGet, "get", kClients, kByGrant, kAllowed, kDenied, Access::kRead},
      {Rpc::kMultiGet, "multi_get", kClients, kByGrant, kAllowed, kDenied, Access::kRead},
      {Rpc::kScan, "scan", kClients, kByGrant, kAllowed, kDenied, Access::kRead},
      {Rpc::kPut, "put", kClients, kByGrant, kAllowed, kDenied, Access::kWrite},
      {Rpc::kDeleteKey, "delete_key", kClients, kByGrant, kAllowed, kDenied, Access::kWrite},
      {Rpc::kTransact, "transact", kClients, kByGrant, kAllowed, kDenied, Access::kWrite},
      {Rpc::kStage, "stage", kClients, kByGrant, kAllowed, kDenied, Access::kWrite},
      {Rpc::kPutExpiring, "put_expiring", kClients, kByGrant, kAllowed, kDenied, Access::kWrite},
      {Rpc::kHistory, "history", kClients, kByGrant, kAllowed, kDenied, Access::kRead},
      {Rpc::kHistoryExport, "history_export", kClients, kByGrant, kAllowed, kDenied, Access::kRead},
      {Rpc::kHistoryImport, "history_import", kClients, kByGrant, kAllowed, kDenied,
       Access::kAdmin},
      // Whoever may read everything may want to read it as of one instant.
      {Rpc::kCheckpointCreate, "checkpoint_create", kClients, kByGrant, kAllowed, kDenied,
       Access::kRead},
      {Rpc::kCheckpointRenew, "checkpoint_renew", kClients, kByGrant, kAllowed, kDenied,
       Access::kRead},
      {Rpc::kCheckpointDrop, "checkpoint_drop", kClients, kByGrant, kAllowed, kDenied,
       Access::kRead},
      {Rpc::kCheckpointList, "checkpoint_list", kClients, kDenied, kAllowed, kDenied},
      {Rpc::kSnapshotCreate, "snapshot_create", kClients, kByGrant, kAllowed, kDenied,
       Access::kAdmin, kAudited},
      {Rpc::kSnapshotDelete, "snapshot_delete", kClients, kByGrant, kAllowed, kDenied,
       Access::kAdmin, kAudited},
      {Rpc::kSnapshotList, "snapshot_list", kClients, kByGrant, kAllowed, kDenied, Access::kRead},
      {Rpc::kSnapshotSchedule, "snapshot_schedule", kClients, kByGrant, kAllowed, kDenied,
       Access::kAdmin, kAudited},
      {Rpc::kFileStat, "file_stat", kClients, kByGrant, kAllowed, kDenied, Access::kRead},
      {Rpc::kFileStatMany, "file_stat_many", kClients, kByGrant, kAllowed, kDenied, Access::kRead},
      {Rpc::kFileList, "file_list", kClients, kByGrant, kAllowed, kDenied, Access::kRead},
      {Rpc::kFileRead, "file_read", kClients, kByGrant, kAllowed, kDenied, Access::kRead},
      {Rpc::kFileReadlink, "file_readlink", kClients, kByGrant, kAllowed, kDenied, Access::kRead},
      {Rpc::kFileGetXattr, "file_get_xattr", kClients, kByGrant, kAllowed, kDenied, Access::kRead},
      {Rpc::kFileListXattr, "file_list_xattr", kClients, kByGrant, kAllowed, kDenied,
       Access::kRead},
      {Rpc::kFileImport, "file_import", kClients, kByGrant, kAllowed, kDenied, Access::kWrite},
      {Rpc::kFileWatch, "file_watch", kClients, kByGrant, kAllowed, kDenied, Access::kRead},
      {Rpc::kFileFind, "file_find", kClients, kByGrant, kAllowed, kDenied, Access::kRead},
      {Rpc::kFileDu, "file_du", kClients, kByGrant, kAllowed, kDenied, Access::kRead},
      {Rpc::kFileScan, "file_scan", kClients, kByGrant, kAllowed, kDenied, Access::kRead},
      {Rpc::kFileMkdir, "file_mkdir", kClients, kByGrant, kAllowed, kDenied, Access::kWrite},
      {Rpc::kFileCreate, "file_create", kClients, kByGrant, kAllowed, kDenied, Access::kWrite},
      {Rpc::kFileSymlink, "file_symlink", kClients, kByGrant, kAllowed, kDenied, Access::kWrite},
      {Rpc::kFileWrite, "file_write", kClients, kByGrant, kAllowed, kDenied, Access::kWrite},
      {Rpc::kFileSetattr, "file_setattr", kClients, kByGrant, kAllowed, kDenied, Access::kWrite},
      {Rpc::kFileSetXattr, "file_set_xattr", kClients, kByGrant, kAllowed, kDenied, Access::kWrite},
      {Rpc::kFileRemoveXattr, "file_remove_xattr", kClients, kByGrant, kAllowed, kDenied,
       Access::kWrite},
      {Rpc::kFileLink, "file_link", kClients, kByGrant, kAllowed, kDenied, Access::kWrite},
      {Rpc::kFileRename, "file_rename", kClients, kByGrant, kAllowed, kDenied, Access::kWrite},
      {Rpc::kFileRemove, "file_remove", kClients, kByGrant, kAllowed, kDenied, Access::kWrite},
      {Rpc::kWatch, "watch", kClients, kByGrant, kAllowed, kDenied, Access::kRead},
      {Rpc::kWatchSlots, "watch_slots", kClients, kByGrant, kAllowed, kDenied, Access::kRead},
      // Write leases also need a write grant (lease_service.cc).
      {Rpc::kLeaseRenew, "lease_renew", kClients, kByGrant, kAllowed, kDenied, Access::kRead},
      {Rpc::kLeaseWait, "lease_wait", kClients, kByGrant, kAllowed, kDenied, Access::kRead},
      {Rpc::kLeaseEvict, "lease_evict", kClients, kByGrant, kAllowed, kDenied, Access::kWrite},
      {Rpc::kHealthCheck, "health_check", kClients, kAllowed, kAllowed, kAllowed},
      {Rpc::kClusterMap, "cluster_map", kClients, kAllowed, kAllowed, kAllowed},
      {Rpc::kStats, "stats", kClients, kDenied, kAllowed, kAllowed},
      {Rpc::kKeyspaceCreate, "keyspace_create", kClients, kByGrant, kAllowed, kDenied,
       Access::kAdmin, kAudited},
      // Clients see the keyspaces that they have a grant for.
      {Rpc::kKeyspaceList, "keyspace_list", kClients, kAllowed, kAllowed, kDenied},
      {Rpc::kKeyspaceDrop, "keyspace_drop", kClients, kByGrant, kAllowed, kDenied, Access::kAdmin,
       kAudited},
      {Rpc::kKeyspaceFinish, "keyspace_finish", kClients, kByGrant, kAllowed, kDenied,
       Access::kAdmin, kAudited},
      {Rpc::kKeyspaceAlter, "keyspace_alter", kClients, kByGrant, kAllowed, kDenied, Access::kAdmin,
       kAudited},
      {Rpc::kKeyspaceRepair, "keyspace_repair", kClients, kDenied, kAllowed, kDenied},
      {Rpc::kReplicaList, "replica_list", kClients, kDenied, kAllowed, kDenied},
      {Rpc::kClusterRecover, "cluster_recover", kClients, kDenied, kAllowed, kDenied, std::nullopt,
       kAudited},
      {Rpc::kGrantSet, "grant_set", kClients, kDenied, kAllowed, kDenied, std::nullopt, kAudited},
      {Rpc::kGrantList, "grant_list", kClients, kDenied, kAllowed, kDenied},
      {Rpc::kClusterInit, "cluster_init", kClients, kDenied, kAllowed, kDenied, std::nullopt,
       kAudited},
      {Rpc::kClusterUpgrade, "cluster_upgrade", kClients, kDenied, kAllowed, kDenied, std::nullopt,
       kAudited},
      {Rpc::kNodeAdd, "node_add", kClients, kDenied, kAllowed, kDenied, std::nullopt, kAudited},
      {Rpc::kNodeRemove, "node_remove", kClients, kDenied, kAllowed, kDenied, std::nullopt,
       kAudited},
      {Rpc::kNodeUpdate, "node_update", kClients, kDenied, kAllowed, kDenied, std::nullopt,
       kAudited},
      {Rpc::kClusterConfigure, "cluster_configure", kClients, kDenied, kAllowed, kDenied,
       std::nullopt, kAudited},
      {Rpc::kNodeStatus, "node_status", kClients, kDenied, kAllowed, kAllowed},
      {Rpc::kSlotStatus, "slot_status", kClients, kByGrant, kAllowed, kDenied, Access::kRead},
      {Rpc::kReplicaVerify, "replica_verify", kClients, kDenied, kAllowed, kDenied},
      {Rpc::kReplicaResolve, "replica_resolve", kClients, kDenied, kAllowed, kDenied, std::nullopt,
       kAudited},
      {Rpc::kStoreCompact, "store_compact", kClients, kDenied, kAllowed, kDenied},
      {Rpc::kTransferLeader, "transfer_leader", kClients, kDenied, kAllowed, kDenied, std::nullopt,
       kAudited},
      {Rpc::kIdentify, "identify", kNodes, kDenied, kDenied, kAllowed},
      {Rpc::kHeartbeat, "heartbeat", kNodes, kDenied, kDenied, kAllowed},
      {Rpc::kDeliver, "deliver", kNodes, kDenied, kDenied, kAllowed},
      {Rpc::kEventualDeliver, "eventual_deliver", kNodes, kDenied, kDenied, kAllowed},
      {Rpc::kFetchMap, "fetch_map", kNodes, kDenied, kDenied, kAllowed},
      {Rpc::kAdopt, "adopt", kNodes, kDenied, kDenied, kAllowed, std::nullopt, kAudited},
      {Rpc::kSlotStep, "slot_step", kNodes, kDenied, kDenied, kAllowed},
  }};
}();

constexpr bool EveryRpcHasItsRow() {
  for (size_t i = 0; i < kRpcCount; ++i) {
    const AccessRow& row = kAccessTable[i];
    if (row.rpc != static_cast<Rpc>(i) || row.method.empty()) return false;
    const bool needs_grant = row.client == Right::kByGrant || row.admin == Right::kByGrant ||
                             row.node == Right::kByGrant;
    if (needs_grant != row.grant.has_value()) return false;
  }
  return true;
}
static_assert(EveryRpcHasItsRow(), "kAccessTable has one row for each Rpc, in the enum's order");

constexpr const AccessRow& RowOf(Rpc rpc) {
  return kAccessTable[static_cast<size_t>(rpc)];
}

// `granted`: the caller's access in the keyspace of the request, if any.
constexpr bool IsAllowed(const AccessRow& row, rpc::Role role, std::optional<Access> granted) {
  const auto holds = [&](Right right) {
    return right == Right::kAllowed ||
           (right == Right::kByGrant && granted && *granted >= *row.grant);
  };
  switch (role) {
    case rpc::Role::kClient:
      return holds(row.client);
    case rpc::Role::kAdmin:
      return holds(row.admin);
    case rpc::Role::kNode:
      return holds(row.node);
    case rpc::Role::kNone:
      return true;
  }
  return false;
}

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_ACCESS_ACCESS_H_
