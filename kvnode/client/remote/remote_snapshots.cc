// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/remote/remote_snapshots.h"

#include <fmt/format.h>

#include <Snapshots.tcc>
#include <algorithm>
#include <kv_types.tcc>
#include <random>
#include <snapshot_types.tcc>

#include "kvnode/client/decoding_kv.h"
#include "kvnode/client/remote/await.h"
#include "kvnode/client/remote/remote_admin.h"
#include "kvnode/client/remote/typed_call.h"
#include "kvnode/placement/cluster_version.h"
#include "kvnode/state/snapshot_list.h"

namespace metaring::client {
namespace {

constexpr Method<wire::Snapshots_snapshot_create_args, wire::Snapshots_snapshot_create_result>
    kSnapshotCreate{"snapshot_create"};
constexpr Method<wire::Snapshots_snapshot_delete_args, wire::Snapshots_snapshot_delete_result>
    kSnapshotDelete{"snapshot_delete"};
constexpr Method<wire::Snapshots_snapshot_list_args, wire::Snapshots_snapshot_list_result>
    kSnapshotList{"snapshot_list"};
constexpr Method<wire::Snapshots_snapshot_schedule_args, wire::Snapshots_snapshot_schedule_result>
    kSnapshotSchedule{"snapshot_schedule"};

Result<SnapshotInfo> SnapshotOf(const wire::Snapshot& from) {
  const state::CheckpointId id(static_cast<uint64_t>(from.checkpoint));
  if (!state::IsSnapshot(id) || !state::ValidateSnapshotName(from.name) || from.created_ms < 0) {
    return Fail(ErrorCode::kIo, "the node's reply has an invalid snapshot");
  }
  return SnapshotInfo{from.name,      id, from.created_ms, from.scheduled, from.bytes_held,
                      from.slots_lost};
}

// An earlier attempt may have changed the list before the last one timed out.
template <typename Reply>
Result<Reply> AsSnapshotChange(Result<Reply> reply) {
  if (reply) return reply;
  Error& error = reply.error();
  if (error.code == ErrorCode::kUnavailable || error.code == ErrorCode::kBusy ||
      error.code == ErrorCode::kDeadlineExceeded) {
    error = {ErrorCode::kUnknownOutcome,
             error.message + "; check the result with `kvctl snapshot list`"};
  }
  return reply;
}

}  // namespace

Result<SnapshotInfo> SnapshotListing::Find(const std::string& name) const {
  const auto found = std::ranges::find(snapshots, name, &SnapshotInfo::name);
  if (found != snapshots.end()) return *found;
  return Fail(ErrorCode::kNotFound,
              fmt::format("\"{0}\" has no snapshot \"{1}\"; see `kvctl snapshot list {0}`",
                          keyspace, Escaped(name)));
}

Result<RemoteSnapshots> RemoteSnapshots::Of(RemoteCluster& cluster, const std::string& keyspace) {
  ASSIGN_OR_RETURN(KeyspaceInfo info,
                   RemoteAdmin(cluster).FindKeyspace(keyspace, cluster.DefaultDeadline()));
  return RemoteSnapshots(cluster, std::move(info));
}

RemoteSnapshots RemoteSnapshots::ForUpdates() const {
  RemoteSnapshots copy = *this;
  if (read_mode_ == ReadMode::kStale) copy.read_mode_.reset();
  return copy;
}

template <typename MethodOf>
Result<typename MethodOf::Reply> RemoteSnapshots::Call(const MethodOf& method,
                                                       typename MethodOf::Request request) const {
  using Reply = typename MethodOf::Reply;
  request.__set_target(
      ToWire(RequestTarget{keyspace_.name, keyspace_.id, kRequestDeadlineDefault, read_mode_}));
  Route route;
  route.router = &cluster_.router();
  Result<Reply> reply = Await<Reply>(cluster_.nodes(), [&](auto done) {
    return BeginCall(
        cluster_.nodes(), method, std::move(request), Repeatable::kAlways,
        cluster_.DefaultDeadline(), [](Reply&& answer) { return Result<Reply>(std::move(answer)); },
        std::move(done), route);
  });
  if (reply || reply.error().code != ErrorCode::kUnsupported) return reply;
  // An older node says only that the method is unknown.
  if (const auto map = RemoteAdmin(cluster_).GetClusterMap(cluster_.DefaultDeadline())) {
    RETURN_IF_ERROR(
        placement::RequireClusterVersion(*map, placement::kClusterVersion3, "a snapshot"));
  }
  return reply;
}

Result<SnapshotInfo> RemoteSnapshots::Create(const std::string& name) const {
  RETURN_IF_ERROR(state::ValidateSnapshotName(name));
  std::random_device random;
  wire::SnapshotCreateRequest request;
  request.__set_name(name);
  request.__set_token(std::uniform_int_distribution<int64_t>(1, INT64_MAX)(random));
  ASSIGN_OR_RETURN(const auto reply, AsSnapshotChange(Call(kSnapshotCreate, std::move(request))));
  return SnapshotOf(reply.snapshot);
}

Status RemoteSnapshots::Delete(state::CheckpointId id) const {
  wire::SnapshotDeleteRequest request;
  request.__set_checkpoint(static_cast<int64_t>(id.value()));
  RETURN_IF_ERROR(AsSnapshotChange(Call(kSnapshotDelete, std::move(request))));
  return {};
}

Result<SnapshotListing> RemoteSnapshots::List(bool with_usage) const {
  wire::SnapshotListRequest request;
  request.__set_with_usage(with_usage);
  ASSIGN_OR_RETURN(const auto reply, Call(kSnapshotList, std::move(request)));
  SnapshotListing listing{.keyspace = keyspace_.name, .deleting = reply.deleting};
  for (const wire::Snapshot& each : reply.snapshots) {
    ASSIGN_OR_RETURN(listing.snapshots.emplace_back(), SnapshotOf(each));
  }
  if (reply.__isset.schedule) {
    constexpr size_t kFailureBytesMax = 1000;
    listing.schedule = SnapshotListing::Schedule{reply.schedule.every_ms, reply.schedule.keep,
                                                 Escaped(reply.schedule.failure, kFailureBytesMax)};
  }
  return listing;
}

Result<SnapshotInfo> RemoteSnapshots::Find(const std::string& name) const {
  ASSIGN_OR_RETURN(const SnapshotListing listing, List(/*with_usage=*/false));
  return listing.Find(name);
}

std::unique_ptr<Kv> RemoteSnapshots::Open(state::CheckpointId id) const {
  return std::make_unique<DecodingKv>(std::make_unique<RemoteKv>(cluster_, keyspace_, id),
                                      keyspace_.options);
}

Status RemoteSnapshots::Schedule(int64_t every_ms, uint32_t keep) const {
  wire::SnapshotScheduleRequest request;
  request.__set_every_ms(every_ms);
  request.__set_keep(static_cast<int32_t>(keep));
  RETURN_IF_ERROR(AsSnapshotChange(Call(kSnapshotSchedule, std::move(request))));
  return {};
}

tl::unexpected<Error> EmbeddedHasNoSnapshots() {
  return Fail(ErrorCode::kUnsupported,
              "an embedded store has no snapshots, because cluster nodes keep them; use `kvctl "
              "backup` or `kvctl volume copy`");
}

}  // namespace metaring::client
