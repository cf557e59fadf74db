// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/api/snapshot_service.h"

#include <fmt/format.h>

#include <Snapshots.tcc>
#include <algorithm>
#include <kv_types.tcc>
#include <snapshot_types.tcc>

#include "kvnode/base/logging.h"
#include "kvnode/server/api/client_error.h"
#include "kvnode/server/member/membership.h"
#include "kvnode/server/replicated/dropped_keyspace.h"

namespace metaring::server {
namespace {

wire::Snapshot SnapshotToWire(const state::ListedSnapshot& from) {
  wire::Snapshot to;
  to.__set_name(from.name);
  to.__set_checkpoint(static_cast<int64_t>(from.id.value()));
  to.__set_created_ms(from.created_ms);
  to.__set_scheduled(from.scheduled);
  return to;
}

// Returns the epoch of a map at which the list is open. It changes the map only for a keyspace's
// first snapshot, and after a drop that did not complete.
Result<int64_t> OpenList(const Snapshots& snapshots, Membership& membership) {
  ASSIGN_OR_RETURN(Member* const member, membership.Need());
  ASSIGN_OR_RETURN(const state::SnapshotList list, snapshots.List());
  const KeyspaceId id = snapshots.home().keyspace;
  const auto is_open = [&](const cluster::ClusterState& state) {
    return state.snapshot_keyspaces.contains(id) && list.IsOpenAt(state.map.epoch);
  };
  if (const auto own = member->map().Get(); is_open(own->state())) return own->epoch();
  int64_t epoch = 0;
  Status opened =
      member->keeper().WriteThroughLeader([&](cluster::ClusterState& state) -> Result<bool> {
        if (std::ranges::count(state.map.keyspaces, id, &placement::KeyspaceInfo::id) == 0)
          return Fail(KeyspaceDropped());
        const bool changes = !is_open(state);
        epoch = state.map.epoch + (changes ? 1 : 0);
        state.snapshot_keyspaces.insert(id);
        return changes;
      });
  if (opened) return epoch;
  const ErrorCode code = opened.error().code;
  if (code == ErrorCode::kNotFound || code == ErrorCode::kNoSpace) return Fail(opened.error());
  return Fail(ErrorCode::kBusy,
              "the first snapshot must change the cluster map: " + opened.error().message);
}

Result<wire::SnapshotCreateReply> CreateSnapshot(const Exchange& exchange,
                                                 wire::SnapshotCreateRequest& request,
                                                 Membership& membership) {
  ASSIGN_OR_RETURN(const Snapshots snapshots, exchange.keyspace->snapshots());
  state::ListedSnapshot wanted;
  wanted.name = request.name;
  wanted.token = static_cast<uint64_t>(request.token);
  // The client repeats the request after BUSY, and a node that shuts down waits for it.
  const auto patience = std::min<std::chrono::nanoseconds>(
      (exchange.call.deadline() - std::chrono::steady_clock::now()) / 2, std::chrono::seconds(10));
  RETURN_IF_ERROR(state::ValidateSnapshotName(wanted.name));
  ASSIGN_OR_RETURN(const int64_t epoch, OpenList(snapshots, membership));
  ASSIGN_OR_RETURN(const state::ListedSnapshot created, snapshots.Create(wanted, epoch, patience));
  wire::SnapshotCreateReply reply;
  reply.__set_snapshot(SnapshotToWire(created));
  return reply;
}

Result<wire::SnapshotDeleteReply> DeleteSnapshot(const Exchange& exchange,
                                                 wire::SnapshotDeleteRequest& request) {
  const state::CheckpointId id(static_cast<uint64_t>(request.checkpoint));
  if (!state::IsSnapshot(id)) {
    return Fail(ErrorCode::kInvalidArgument, "checkpoint: must be one that snapshot_list returns");
  }
  ASSIGN_OR_RETURN(const Snapshots snapshots, exchange.keyspace->snapshots());
  ASSIGN_OR_RETURN(const state::SnapshotList list, snapshots.List());
  const state::ListedSnapshot* const listed = list.Find(id);
  if (listed == nullptr) return wire::SnapshotDeleteReply();
  LogInfo("snapshots", "\"{}\" deletes snapshot \"{}\" of \"{}\"", exchange.call.peer().name,
          listed->name, exchange.keyspace->info().name);
  RETURN_IF_ERROR(snapshots.Delete(id));
  return wire::SnapshotDeleteReply();
}

Result<wire::SnapshotListReply> ListSnapshots(const Exchange& exchange,
                                              wire::SnapshotListRequest& request) {
  using enum state::ListedSnapshot::Phase;
  ASSIGN_OR_RETURN(const Snapshots snapshots, exchange.keyspace->snapshots());
  SnapshotSurvey survey;
  if (request.with_usage) {
    ASSIGN_OR_RETURN(survey, snapshots.Survey());
  } else {
    ASSIGN_OR_RETURN(survey.list, snapshots.List(exchange.read_mode));
  }
  wire::SnapshotListReply reply;
  reply.__isset.snapshots = true;
  reply.__set_deleting(static_cast<int32_t>(survey.list.Count(kErasing)));
  for (const state::ListedSnapshot& each : survey.list.snapshots) {
    if (each.phase != kReady) continue;
    wire::Snapshot& snapshot = reply.snapshots.emplace_back(SnapshotToWire(each));
    if (!request.with_usage) continue;
    snapshot.__set_bytes_held(static_cast<int64_t>(survey.usage[each.id].bytes_held));
    snapshot.__set_slots_lost(static_cast<int32_t>(survey.usage[each.id].slots_lost));
  }
  const state::SnapshotSchedule& schedule = survey.list.schedule;
  if (schedule.every_ms == 0) return reply;
  reply.__isset.schedule = true;
  reply.schedule.__set_every_ms(schedule.every_ms);
  reply.schedule.__set_keep(static_cast<int32_t>(schedule.keep));
  const std::string failure = schedule.ProblemAt(snapshots.NowMs());
  if (!failure.empty()) reply.schedule.__set_failure(failure);
  return reply;
}

Result<wire::SnapshotScheduleReply> ScheduleSnapshots(const Exchange& exchange,
                                                      wire::SnapshotScheduleRequest& request,
                                                      Membership& membership) {
  if (!request.__isset.every_ms) return Fail(ErrorCode::kInvalidArgument, "every_ms: missing");
  ASSIGN_OR_RETURN(const Snapshots snapshots, exchange.keyspace->snapshots());
  if (request.every_ms != 0) RETURN_IF_ERROR(OpenList(snapshots, membership));
  RETURN_IF_ERROR(snapshots.SetSchedule(request.every_ms, request.keep));
  return wire::SnapshotScheduleReply();
}

// That this node is stopping or was removed must send the client to another one.
template <typename Reply, typename Request, typename... Parts>
auto ForClient(Result<Reply> (*serve)(const Exchange&, Request&, Parts&...), Parts&... parts) {
  return [serve, &parts...](const Exchange& exchange, Request& request) {
    Result<Reply> reply = serve(exchange, request, parts...);
    if (!reply && reply.error().code != ErrorCode::kUnavailable) AdaptForClient(reply.error());
    return reply;
  };
}

}  // namespace

void AddSnapshotMethods(Front& front, rpc::Dispatcher& dispatcher, Membership& membership) {
  front.Add<Rpc::kSnapshotCreate>(dispatcher, Runs::kOnFiber,
                                  ForClient(CreateSnapshot, membership));
  front.Add<Rpc::kSnapshotDelete>(dispatcher, Runs::kOnFiber, ForClient(DeleteSnapshot));
  front.Add<Rpc::kSnapshotList>(dispatcher, Runs::kOnFiber, ForClient(ListSnapshots));
  front.Add<Rpc::kSnapshotSchedule>(dispatcher, Runs::kOnFiber,
                                    ForClient(ScheduleSnapshots, membership));
}

Status CloseToSnapshots(Member& member, const cluster::ClusterState& state,
                        const std::string& name) {
  constexpr std::chrono::seconds kFailoverMax{3};
  const auto& all = state.map.keyspaces;
  const auto listed = std::ranges::find(all, name, &placement::KeyspaceInfo::name);
  if (listed == all.end() || !state.snapshot_keyspaces.contains(listed->id)) return {};
  const auto close = [&]() -> Status {
    ASSIGN_OR_RETURN(const auto keyspace, member.keyspaces().Find(name, listed->id));
    ASSIGN_OR_RETURN(const Snapshots snapshots, keyspace->snapshots());
    return snapshots.Close(state.map.epoch);
  };
  const auto end = std::chrono::steady_clock::now() + kFailoverMax;
  for (;; fiber::SleepFor(kUnavailableRetryAfter)) {
    const Status closed = close();
    if (closed) return {};
    if (closed.error().code == ErrorCode::kConflict) {
      return Fail(ErrorCode::kConflict,
                  fmt::format("\"{0}\" has snapshots; delete them first with `kvctl snapshot "
                              "delete {0} --all`",
                              name));
    }
    if (std::chrono::steady_clock::now() < end) continue;
    return Fail(ErrorCode::kConflict,
                fmt::format("cannot check whether \"{}\" has snapshots: {}; start the nodes that "
                            "are down, or see `kvctl cluster recover`",
                            name, closed.error().message));
  }
}

}  // namespace metaring::server
