// SPDX-License-Identifier: Apache-2.0
//
// The snapshot functions of Client.
#include "kvnode/client/metaring/cores.h"
#include "kvnode/client/remote/remote_snapshots.h"

namespace metaring {
namespace {

Result<client::RemoteSnapshots> SnapshotsOf(ClientCore& core, const std::string& keyspace) {
  RETURN_IF_ERROR(core.CheckProcessAndSeeds());
  return client::RemoteSnapshots::Of(core.cluster(), keyspace);
}

Snapshot PublicSnapshotOf(const client::SnapshotInfo& from) {
  return {from.name, from.created_ms, from.scheduled, from.bytes_held, from.slots_lost};
}

}  // namespace

Result<Snapshot> Client::CreateSnapshot(const std::string& keyspace, const std::string& name) {
  ASSIGN_OR_RETURN(const auto snapshots, SnapshotsOf(*core_, keyspace));
  ASSIGN_OR_RETURN(const client::SnapshotInfo created, snapshots.Create(name));
  return PublicSnapshotOf(created);
}

Status Client::DeleteSnapshot(const std::string& keyspace, const std::string& name) {
  ASSIGN_OR_RETURN(const auto snapshots, SnapshotsOf(*core_, keyspace));
  ASSIGN_OR_RETURN(const client::SnapshotInfo found, snapshots.ForUpdates().Find(name));
  return snapshots.Delete(found.id);
}

Result<std::vector<Snapshot>> Client::ListSnapshots(const std::string& keyspace) {
  ASSIGN_OR_RETURN(const auto snapshots, SnapshotsOf(*core_, keyspace));
  ASSIGN_OR_RETURN(const client::SnapshotListing listing, snapshots.List(/*with_usage=*/true));
  std::vector<Snapshot> all;
  all.reserve(listing.snapshots.size());
  for (const client::SnapshotInfo& each : listing.snapshots) all.push_back(PublicSnapshotOf(each));
  return all;
}

Status Client::ScheduleSnapshots(const std::string& keyspace, std::chrono::milliseconds every,
                                 unsigned keep) {
  ASSIGN_OR_RETURN(const auto snapshots, SnapshotsOf(*core_, keyspace));
  return snapshots.Schedule(every.count(), keep);
}

Result<Keyspace> Client::OpenSnapshot(const std::string& keyspace, const std::string& name) {
  ASSIGN_OR_RETURN(const auto snapshots, SnapshotsOf(*core_, keyspace));
  ASSIGN_OR_RETURN(const client::SnapshotInfo found, snapshots.Find(name));
  return Keyspace(std::make_shared<KeyspaceCore>(core_, snapshots.keyspace(), found.id));
}

}  // namespace metaring
