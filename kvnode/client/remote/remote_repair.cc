// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/remote/remote_repair.h"

#include <chrono>
#include <utility>

#include "kvnode/client/remote/await.h"
#include "kvnode/client/remote/typed_call.h"
#include "kvnode/client/wire/wire_checks.h"

namespace metaring::client {
namespace {

template <typename T, typename MethodOf, typename Convert>
Result<T> AskNode(RemoteCluster& node, const MethodOf& method, typename MethodOf::Request request,
                  Repeatable repeatable, RemoteCluster::TimePoint deadline, Convert convert) {
  return Await<T>(node.nodes(), [&](auto done) {
    return BeginCall(node.nodes(), method, std::move(request), repeatable, deadline,
                     std::move(convert), std::move(done));
  });
}

Result<VerifyProgress> ProgressOf(const wire::ReplicaVerifyReply& reply) {
  VerifyProgress progress{reply.pending > 0, {reply.held.begin(), reply.held.end()}, {}};
  for (const wire::GroupCheck& check : reply.checks) {
    ASSIGN_OR_RETURN(
        const CheckOutcome outcome,
        EnumOf("check.outcome", check.outcome, CheckOutcome::kEqual, CheckOutcome::kDiverged));
    progress.checks.push_back(
        {static_cast<uint32_t>(check.group), outcome, check.damaged, check.missing, check.records});
  }
  return progress;
}

Result<std::vector<HeldCopy>> CopiesOf(const wire::ReplicaResolveReply& reply) {
  std::vector<HeldCopy> copies;
  for (const wire::HeldCopy& from : reply.copies) {
    copies.push_back({static_cast<uint32_t>(from.group),
                      from.diverged,
                      from.incomplete,
                      from.applied,
                      from.voters,
                      {}});
    for (const int32_t id : from.keyspaces) {
      copies.back().keyspaces.emplace_back(static_cast<uint32_t>(id));
    }
  }
  return copies;
}

}  // namespace

Result<VerifyProgress> RemoteRepair::StartVerify(const std::vector<uint32_t>& groups) {
  wire::ReplicaVerifyRequest request;
  request.__set_start(true);
  request.__set_groups({groups.begin(), groups.end()});
  return AskNode<VerifyProgress>(node_, kReplicaVerify, std::move(request), Repeatable::kAlways,
                                 node_.DefaultDeadline(), &ProgressOf);
}

Result<VerifyProgress> RemoteRepair::PollVerify() {
  return AskNode<VerifyProgress>(node_, kReplicaVerify, {}, Repeatable::kAlways,
                                 node_.DefaultDeadline(), &ProgressOf);
}

Result<std::vector<HeldCopy>> RemoteRepair::ListCopies() {
  return AskNode<std::vector<HeldCopy>>(node_, kReplicaResolve, {}, Repeatable::kAlways,
                                        node_.DefaultDeadline(), &CopiesOf);
}

Result<std::string> RemoteRepair::Resolve(uint32_t group, CopyAction action) {
  // A replica can hold a whole volume.
  constexpr std::chrono::hours kExportWithin{1};
  // So that a node that is down is not waited for that long.
  RETURN_IF_ERROR(node_.Connect(node_.options().deadline));
  wire::ReplicaResolveRequest request;
  request.__set_group(static_cast<int32_t>(group));
  request.__set_discard(action == CopyAction::kDiscard);
  request.__set_keep(action == CopyAction::kKeep);
  return AskNode<std::string>(
      node_, kReplicaResolve, std::move(request), Repeatable::kIfNotBegun,
      std::chrono::steady_clock::now() + kExportWithin,
      [](const wire::ReplicaResolveReply& reply) -> Result<std::string> { return reply.file; });
}

Result<RepairProgress> RemoteRepair::Repair(const std::string& keyspace, bool start) {
  wire::KeyspaceRepairRequest request;
  request.__set_name(keyspace);
  request.__set_start(start);
  return AskNode<RepairProgress>(
      node_, kKeyspaceRepair, std::move(request), Repeatable::kAlways, node_.DefaultDeadline(),
      [](const wire::KeyspaceRepairReply& reply) -> Result<RepairProgress> {
        return RepairProgress{.started = reply.__isset.slots,
                              .running = reply.running,
                              .slots = reply.slots,
                              .slots_done = reply.slots_done,
                              .slots_failed = reply.slots_failed,
                              .records = reply.records,
                              .bytes = reply.bytes,
                              .checks_records = reply.__isset.records_checked,
                              .records_checked = reply.records_checked,
                              .damage_found = reply.damage_found,
                              .damaged = reply.damaged};
      });
}

Result<CompactProgress> RemoteRepair::Compact(bool start) {
  wire::StoreCompactRequest request;
  request.__set_start(start);
  return AskNode<CompactProgress>(
      node_, kStoreCompact, request, Repeatable::kAlways, node_.DefaultDeadline(),
      [](const wire::StoreCompactReply& reply) -> Result<CompactProgress> {
        return CompactProgress{reply.running, reply.finished, reply.disk_bytes, reply.error};
      });
}

}  // namespace metaring::client
