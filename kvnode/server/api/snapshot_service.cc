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

// The erasure of a dropped keyspace also removes the mark that has closed its list. Snapshots do
// not depend on the map's leader, so this node's map must do without one.
Status CheckNotDropped(Membership& membership, const client::KeyspaceInfo& keyspace) {
  ASSIGN_OR_RETURN(Member* const member, membership.Need());
  const auto newest = member->keeper().ReadFromLeader();
  const auto own = member->map().Get();
  const auto& all = (newest ? newest->map : own->map()).keyspaces;
  if (std::ranges::count(all, keyspace.id, &placement::KeyspaceInfo::id) > 0) return {};
  return Fail(ErrorCode::kNotFound, fmt::format("keyspace \"{}\" was dropped", keyspace.name));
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
  ASSIGN_OR_RETURN(const state::ListedSnapshot created, snapshots.Create(wanted, patience));
  RETURN_IF_ERROR(CheckNotDropped(membership, exchange.keyspace->info()));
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
                                                      wire::SnapshotScheduleRequest& request) {
  if (!request.__isset.every_ms) return Fail(ErrorCode::kInvalidArgument, "every_ms: missing");
  ASSIGN_OR_RETURN(const Snapshots snapshots, exchange.keyspace->snapshots());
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
  front.Add<Rpc::kSnapshotSchedule>(dispatcher, Runs::kOnFiber, ForClient(ScheduleSnapshots));
}

Status CloseToSnapshots(const ReplicatedKv& keyspace) {
  constexpr std::chrono::seconds kFailoverMax{3};
  if (keyspace.info().options.IsEventual()) return {};
  const Result<Snapshots> snapshots = keyspace.snapshots();
  if (!snapshots) return {};
  const auto end = std::chrono::steady_clock::now() + kFailoverMax;
  Status closed = snapshots->Close();
  const auto failed_with = [&](ErrorCode code) { return !closed && closed.error().code == code; };
  while (!closed && !failed_with(ErrorCode::kConflict) && !failed_with(ErrorCode::kNoSpace) &&
         std::chrono::steady_clock::now() < end) {
    fiber::SleepFor(kUnavailableRetryAfter);
    closed = snapshots->Close();
  }
  // A full cluster creates no snapshots either.
  if (closed || failed_with(ErrorCode::kNoSpace)) return {};
  if (!failed_with(ErrorCode::kConflict)) {
    const Result<state::SnapshotList> list = snapshots->List(ReadMode::kStale);
    if (list ? list->Count(state::ListedSnapshot::Phase::kReady) == 0 : !snapshots->IsAnyHeld())
      return {};
  }
  return Fail(
      ErrorCode::kConflict,
      fmt::format("\"{0}\" has snapshots; delete them first with `kvctl snapshot delete {0} "
                  "--all`",
                  keyspace.info().name));
}

}  // namespace metaring::server
