// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/api/repair_service.h"

#include <fmt/format.h>

#include <Kv.tcc>
#include <atomic>
#include <chrono>
#include <functional>
#include <kv_types.tcc>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "kvnode/base/logging.h"
#include "kvnode/cluster/convergence.h"
#include "kvnode/placement/cluster_version.h"
#include "kvnode/server/api/eventual_service.h"
#include "kvnode/server/eventual/eventual_node.h"
#include "kvnode/server/member/damaged_store.h"
#include "kvnode/server/member/saved_replica.h"
#include "kvnode/strong/group/group_record.h"

namespace metaring::server {
namespace {

using Finished = std::function<void(Status)>;

// Runs `task` on the engine's loop and waits until it has called its second argument.
Status AwaitEngine(Member& member, const std::function<void(strong::Engine&, Finished)>& task) {
  fiber::Baton ended;
  Status outcome;
  const bool posted = member.loop().Post([&](strong::Engine& engine) {
    task(engine, [&](Status status) {
      outcome = std::move(status);
      ended.Post();
    });
  });
  if (!posted) return Fail(ErrorCode::kUnavailable, "the node is shutting down");
  ended.Wait();
  return outcome;
}

Status RunOnEngine(Member& member, const std::function<void(strong::Engine&)>& task) {
  return AwaitEngine(member, [&](strong::Engine& engine, const Finished& finished) {
    task(engine);
    finished({});
  });
}

Status RequireVersion2(const Member& member, const char* what) {
  return placement::RequireClusterVersion(member.map().Get()->map(), placement::kClusterVersion2,
                                          what);
}

std::vector<int64_t> NodesToWire(const std::vector<NodeId>& nodes) {
  std::vector<int64_t> ids;
  ids.reserve(nodes.size());
  for (const NodeId node : nodes) ids.push_back(static_cast<int64_t>(node.value()));
  return ids;
}

Result<wire::ReplicaVerifyReply> VerifyReplicas(Member& member,
                                                const wire::ReplicaVerifyRequest& request) {
  RETURN_IF_ERROR(RequireVersion2(member, "verifying replicas"));
  std::vector<GroupId> wanted;
  wanted.reserve(request.groups.size());
  for (const int32_t group : request.groups) wanted.emplace_back(static_cast<uint32_t>(group));
  strong::Verification verification;
  std::vector<GroupId> held;
  RETURN_IF_ERROR(RunOnEngine(member, [&](strong::Engine& engine) {
    if (request.start) {
      engine.Verify(wanted);
      held = engine.Groups();
    }
    verification = engine.verification();
  }));
  wire::ReplicaVerifyReply reply;
  reply.__set_pending(static_cast<int64_t>(verification.pending));
  for (const GroupId group : held) reply.held.push_back(static_cast<int32_t>(group.value()));
  reply.__isset.held = reply.__isset.checks = true;
  if (verification.pending > 0) return reply;
  for (const auto& [group, check] : verification.groups) {
    wire::GroupCheck& to = reply.checks.emplace_back();
    to.__set_group(static_cast<int32_t>(group.value()));
    to.__set_outcome(static_cast<wire::CheckOutcome::type>(check.outcome));
    to.__set_damaged(NodesToWire(check.damaged));
    to.__set_missing(NodesToWire(check.missing));
    to.__set_records(static_cast<int64_t>(check.records));
  }
  return reply;
}

// The replicas here that are diverged or incomplete.
Result<std::vector<wire::HeldCopy>> ListCopies(Member& member) {
  std::vector<strong::GroupStatus> held;
  RETURN_IF_ERROR(RunOnEngine(member, [&](strong::Engine& engine) {
    for (const GroupId group : engine.Groups()) {
      strong::GroupStatus status = *engine.Look(group);
      if (status.diverged || status.incomplete) held.push_back(std::move(status));
    }
  }));
  ASSIGN_OR_RETURN(const auto view, member.store().NewView());
  std::vector<wire::HeldCopy> copies;
  for (const strong::GroupStatus& status : held) {
    wire::HeldCopy& copy = copies.emplace_back();
    copy.__set_group(static_cast<int32_t>(status.group.value()));
    copy.__set_diverged(status.diverged);
    copy.__set_incomplete(status.incomplete);
    copy.__set_applied(static_cast<int64_t>(status.applied_index.value()));
    int32_t voters = 0;
    for (const auto& each : status.members) voters += each.role == raft::MemberRole::kVoter ? 1 : 0;
    copy.__set_voters(voters);
    ASSIGN_OR_RETURN(const auto keyspaces, strong::ReadKeyspaces(*view, status.group));
    for (const KeyspaceId id : keyspaces)
      copy.keyspaces.push_back(static_cast<int32_t>(id.value()));
    copy.__isset.keyspaces = true;
  }
  return copies;
}

// Allowed at every cluster version: the replica in question may be that of the cluster map.
Result<wire::ReplicaResolveReply> ResolveReplica(Member& member, const Config& config,
                                                 const wire::ReplicaResolveRequest& request) {
  wire::ReplicaResolveReply reply;
  if (!request.__isset.group) {
    ASSIGN_OR_RETURN(const std::vector<wire::HeldCopy> copies, ListCopies(member));
    reply.__set_copies(copies);
    return reply;
  }
  if (request.keep && request.discard) {
    return Fail(ErrorCode::kInvalidArgument, "keep and discard exclude each other");
  }
  const GroupId group(static_cast<uint32_t>(request.group));
  const auto status = member.Look(group);
  if (!status || !(status->diverged || (status->incomplete && !request.discard))) {
    return Fail(ErrorCode::kNotFound,
                fmt::format("this node has no copy of group {:#x} to resolve", group.value()));
  }
  if (request.keep) {
    RETURN_IF_ERROR(AwaitEngine(member, [&](strong::Engine& engine, const Finished& finished) {
      finished(engine.KeepCopy(group, cluster::TargetOf(*member.map().Get(), group)));
    }));
    return reply;
  }
  ASSIGN_OR_RETURN(const std::string file,
                   SaveReplica(member.store(), config.data_directory, group));
  reply.__set_file(file);
  if (!request.discard) return reply;
  RETURN_IF_ERROR(AwaitEngine(member, [&](strong::Engine& engine, const Finished& finished) {
    engine.DiscardCopy(group, finished);
  }));
  return reply;
}

// Of the last compaction that was started.
struct LogTrim {
  std::atomic<uint64_t> target = 0;
  std::atomic<std::chrono::steady_clock::time_point> patient_until{};
};

Result<wire::StoreCompactReply> CompactStore(Member& member, const Config& config, LogTrim& trim,
                                             const wire::StoreCompactRequest& request) {
  // The log waits for the store's next flush, which a full disk may put off for ever.
  constexpr std::chrono::seconds kLogWithin{20};
  RETURN_IF_ERROR(RequireVersion2(member, "compacting a node"));
  store::Store& store = member.replica_store().writable_store();
  log::Log& log = member.replica_store().log();
  wire::StoreCompactReply reply;
  reply.__set_disk_bytes(static_cast<int64_t>(DataBytes(config.data_directory)));
  if (request.start) {
    LogInfo("repair", "compacting data.mdb and the log");
    log.ReleaseSpares();
    RETURN_IF_ERROR(RunOnEngine(
        member, [&](strong::Engine& engine) { trim.target = engine.TrimLog().value(); }));
    store.StartCompaction();
  }
  store::Compaction compaction = store.compaction();
  if (EventualFiles* const files = member.eventual().files()) {
    if (request.start) files->log().ReleaseSpares();
    if (request.start) files->store().StartCompaction();
    const store::Compaction eventual = files->store().compaction();
    compaction.running = compaction.running || eventual.running;
    if (eventual.error) compaction.error = eventual.error;
  }
  const auto now = std::chrono::steady_clock::now();
  if (compaction.running || request.start) trim.patient_until = now + kLogWithin;
  const bool trims =
      log.begin().value() + static_cast<uint64_t>(config.segment_bytes) < trim.target;
  reply.__set_running(compaction.running || (trims && now < trim.patient_until.load()));
  reply.__set_finished(static_cast<int64_t>(compaction.finished));
  if (compaction.error) reply.__set_error(compaction.error->message);
  return reply;
}

}  // namespace

void AddRepairMethods(Front& front, rpc::Dispatcher& dispatcher, Membership& membership,
                      const Config& config) {
  AddKeyspaceRepair(front, dispatcher, membership);
  front.Add<Rpc::kReplicaVerify>(
      dispatcher, Runs::kOnAdminThread,
      [&membership](const Exchange&,
                    const wire::ReplicaVerifyRequest& request) -> Result<wire::ReplicaVerifyReply> {
        ASSIGN_OR_RETURN(Member* const member, membership.Need());
        return VerifyReplicas(*member, request);
      });
  front.Add<Rpc::kReplicaResolve>(
      dispatcher, Runs::kOnAdminThread,
      [&membership, &config](const Exchange&, const wire::ReplicaResolveRequest& request)
          -> Result<wire::ReplicaResolveReply> {
        ASSIGN_OR_RETURN(Member* const member, membership.Need());
        return ResolveReplica(*member, config, request);
      });
  front.Add<Rpc::kStoreCompact>(
      dispatcher, Runs::kOnAdminThread,
      [&membership, &config, trim = std::make_shared<LogTrim>()](
          const Exchange&,
          const wire::StoreCompactRequest& request) -> Result<wire::StoreCompactReply> {
        ASSIGN_OR_RETURN(Member* const member, membership.Need());
        return CompactStore(*member, config, *trim, request);
      });
}

}  // namespace metaring::server
