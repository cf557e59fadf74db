// SPDX-License-Identifier: Apache-2.0
//
// What an admin asks of one node to verify, resolve and compact its replicas. The cluster is opened
// with that node as its only endpoint. Names and meanings are those of thrift/kv.thrift.
#ifndef METARING_KVNODE_CLIENT_REMOTE_REMOTE_REPAIR_H_
#define METARING_KVNODE_CLIENT_REMOTE_REMOTE_REPAIR_H_

#include <cstdint>
#include <string>
#include <vector>

#include "kvnode/base/ids.h"
#include "kvnode/client/remote/remote_cluster.h"

namespace metaring::client {

enum class CheckOutcome : uint8_t { kEqual = 1, kIncomplete = 2, kDamaged = 3, kDiverged = 4 };

struct GroupCheck {
  uint32_t group = 0;
  CheckOutcome outcome = CheckOutcome::kIncomplete;
  std::vector<int64_t> damaged;  // node ids
  std::vector<int64_t> missing;
  int64_t records = 0;
};

struct VerifyProgress {
  bool pending = false;
  std::vector<uint32_t> held;      // of StartVerify
  std::vector<GroupCheck> checks;  // once nothing is pending
};

// A replica that is diverged or incomplete.
struct HeldCopy {
  uint32_t group = 0;
  bool diverged = false;
  bool incomplete = false;
  int64_t applied = 0;
  int32_t voters = 0;
  std::vector<KeyspaceId> keyspaces;
};

enum class CopyAction : uint8_t { kExport, kDiscard, kKeep };

struct CompactProgress {
  bool running = false;
  int64_t finished = 0;
  int64_t disk_bytes = 0;
  std::string error;
};

struct RepairProgress {
  bool started = false;  // since the node was
  bool running = false;
  int64_t slots = 0;
  int64_t slots_done = 0;
  int64_t slots_failed = 0;
  int64_t records = 0;
  int64_t bytes = 0;
  bool checks_records = false;  // a node of release 0.2.0 does not
  int64_t records_checked = 0;
  int64_t damage_found = 0;
  int64_t damaged = 0;
};

// Thread-safe. Its cluster outlives it.
class RemoteRepair {
 public:
  explicit RemoteRepair(RemoteCluster& node) : node_(node) {}

  // `groups` empty: all that the node leads.
  Result<VerifyProgress> StartVerify(const std::vector<uint32_t>& groups);
  Result<VerifyProgress> PollVerify();

  Result<std::vector<HeldCopy>> ListCopies();
  // Returns the path of the file, on the node, in which it saved the records; empty: none.
  Result<std::string> Resolve(uint32_t group, CopyAction action);

  Result<CompactProgress> Compact(bool start);

  // Of an eventual keyspace.
  Result<RepairProgress> Repair(const std::string& keyspace, bool start);

 private:
  RemoteCluster& node_;
};

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_REMOTE_REMOTE_REPAIR_H_
