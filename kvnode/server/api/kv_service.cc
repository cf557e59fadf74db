// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/api/kv_service.h"

#include <fmt/format.h>

#include <Kv.tcc>
#include <chrono>
#include <kv_types.tcc>

#include "kvnode/server/api/eventual_service.h"
#include "kvnode/server/api/history_service.h"
#include "kvnode/server/api/lease_service.h"

namespace metaring::server {
namespace {

using client::FromWire;
using client::ToWire;

const ReplicatedKv& KvOf(const Exchange& exchange) {
  return *exchange.keyspace;
}

ReadWay WayOf(const Exchange& exchange, lease::Claim& claim) {
  ReadWay way(exchange.read_mode, exchange.checkpoint);
  way.claim = &claim;
  return way;
}

std::optional<Result<wire::GetReply>> TryGet(const Exchange& exchange, wire::GetRequest& request) {
  if (exchange.eventual != nullptr) return TryEventualGet(exchange, request);
  ASSIGN_OR_RETURN(lease::Claim claim, LeaseClaimOf(exchange, request.target));
  auto record = KvOf(exchange).TryGet(request.key, WayOf(exchange, claim));
  if (!record) return std::nullopt;
  if (!*record) return Fail(std::move(*record).error());
  return WithLeaseGrant(ToWire(**std::move(record)), claim);
}

Result<wire::GetReply> Get(const Exchange& exchange, wire::GetRequest& request) {
  if (exchange.eventual != nullptr) return EventualGet(exchange, request);
  ASSIGN_OR_RETURN(lease::Claim claim, LeaseClaimOf(exchange, request.target));
  ASSIGN_OR_RETURN(auto record, KvOf(exchange).Get(request.key, WayOf(exchange, claim)));
  return WithLeaseGrant(ToWire(std::move(record)), claim);
}

Result<wire::MultiGetReply> MultiGet(const Exchange& exchange, wire::MultiGetRequest& request) {
  if (exchange.eventual != nullptr) return EventualMultiGet(exchange, request);
  ASSIGN_OR_RETURN(lease::Claim claim, LeaseClaimOf(exchange, request.target));
  ASSIGN_OR_RETURN(auto records, KvOf(exchange).MultiGet(request.keys, WayOf(exchange, claim)));
  wire::MultiGetReply reply;
  reply.records = ToWire(std::move(records));
  reply.__isset.records = true;
  return WithLeaseGrant(std::move(reply), claim);
}

Result<wire::ScanReply> Scan(const Exchange& exchange, wire::ScanRequest& request) {
  if (exchange.eventual != nullptr) return EventualScan(exchange, request);
  ASSIGN_OR_RETURN(lease::Claim claim, LeaseClaimOf(exchange, request.target));
  ASSIGN_OR_RETURN(const auto slots, client::SlotsOf(request, placement::kRingSizeMax));
  ASSIGN_OR_RETURN(const state::ScanRequest scan, FromWire(std::move(request)));
  ASSIGN_OR_RETURN(auto page, KvOf(exchange).Scan(scan, slots, WayOf(exchange, claim)));
  return WithLeaseGrant(ToWire(std::move(page)), claim);
}

Result<wire::PutReply> Put(const Exchange& exchange, wire::PutRequest& request) {
  if (exchange.eventual != nullptr) return EventualPut(exchange, request);
  ASSIGN_OR_RETURN(const auto request_id, client::RequestIdOf(request));
  ASSIGN_OR_RETURN(lease::Claim claim, LeaseClaimOf(exchange, request.target));
  ASSIGN_OR_RETURN(state::Encoded value, client::TakeValue(request));
  ASSIGN_OR_RETURN(const uint64_t version,
                   KvOf(exchange).Put(request.key, std::move(value), request_id, &claim));
  wire::PutReply reply;
  reply.__set_version(static_cast<int64_t>(version));
  return reply;
}

Result<wire::DeleteReply> Delete(const Exchange& exchange, wire::DeleteRequest& request) {
  if (exchange.eventual != nullptr) return EventualDelete(exchange, request);
  ASSIGN_OR_RETURN(const auto request_id, client::RequestIdOf(request));
  ASSIGN_OR_RETURN(lease::Claim claim, LeaseClaimOf(exchange, request.target));
  ASSIGN_OR_RETURN(const bool existed, KvOf(exchange).Delete(request.key, request_id, &claim));
  wire::DeleteReply reply;
  reply.__set_existed(existed);
  return reply;
}

Result<wire::TransactReply> Transact(const Exchange& exchange, wire::TransactRequest& request) {
  ASSIGN_OR_RETURN(lease::Claim claim, LeaseClaimOf(exchange, request.target));
  ASSIGN_OR_RETURN(state::Transaction transaction, FromWire(std::move(request)));
  ASSIGN_OR_RETURN(auto outcome, KvOf(exchange).Transact(std::move(transaction), &claim));
  return WithLeaseGrant(ToWire(std::move(outcome)), claim);
}

Result<wire::StageReply> Stage(const Exchange& exchange, wire::StageRequest& request) {
  ASSIGN_OR_RETURN(state::StageRequest stage, FromWire(std::move(request)));
  ASSIGN_OR_RETURN(const uint64_t first, KvOf(exchange).StageValues(std::move(stage)));
  wire::StageReply reply;
  reply.__set_first(static_cast<int64_t>(first));
  return reply;
}

// --- checkpoints ---------------------------------------------------------------------------------

constexpr std::chrono::seconds kIdleDefault{600};
constexpr std::chrono::seconds kIdleMin{10};
constexpr std::chrono::seconds kIdleMax{86'400};

state::CheckpointOwner CheckpointOwnerOf(const Exchange& exchange) {
  using Pool = state::CheckpointOwner::Pool;
  if (!exchange.granted) return {};
  return {exchange.granted == Access::kRead ? Pool::kReaders : Pool::kWriters,
          exchange.call.peer().name};
}

Result<wire::CheckpointCreateReply> CreateCheckpoint(const Exchange& exchange,
                                                     wire::CheckpointCreateRequest& request) {
  const std::chrono::seconds idle =
      request.__isset.idle_seconds ? std::chrono::seconds(request.idle_seconds) : kIdleDefault;
  if (idle < kIdleMin || idle > kIdleMax) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("idle_seconds is {}; it must be {} to {}", idle.count(),
                            kIdleMin.count(), kIdleMax.count()));
  }
  ASSIGN_OR_RETURN(const state::CheckpointId id,
                   KvOf(exchange).BeginCheckpoint(idle, CheckpointOwnerOf(exchange)));
  wire::CheckpointCreateReply reply;
  reply.__set_checkpoint(static_cast<int64_t>(id.value()));
  return reply;
}

Result<state::CheckpointId> NamedBy(const Exchange& exchange) {
  if (exchange.checkpoint) return *exchange.checkpoint;
  return Fail(ErrorCode::kInvalidArgument, "target.checkpoint: missing");
}

Result<wire::CheckpointRenewReply> RenewCheckpoint(const Exchange& exchange,
                                                   wire::CheckpointRenewRequest& /*request*/) {
  ASSIGN_OR_RETURN(const state::CheckpointId id, NamedBy(exchange));
  RETURN_IF_ERROR(KvOf(exchange).RenewCheckpoint(id));
  return wire::CheckpointRenewReply();
}

Result<wire::CheckpointDropReply> DropCheckpoint(const Exchange& exchange,
                                                 wire::CheckpointDropRequest& /*request*/) {
  ASSIGN_OR_RETURN(const state::CheckpointId id, NamedBy(exchange));
  RETURN_IF_ERROR(KvOf(exchange).EndCheckpoint(id));
  return wire::CheckpointDropReply();
}

}  // namespace

void AddKvMethods(Front& front, rpc::Dispatcher& dispatcher) {
  front.AddTried<Rpc::kGet>(dispatcher, TryGet, Get);
  front.Add<Rpc::kMultiGet>(dispatcher, Runs::kOnReadThread, MultiGet);
  front.Add<Rpc::kScan>(dispatcher, Runs::kOnReadThread, Scan);
  front.Add<Rpc::kPut>(dispatcher, Runs::kOnFiber, Put);
  front.Add<Rpc::kDeleteKey>(dispatcher, Runs::kOnFiber, Delete);
  front.Add<Rpc::kTransact>(dispatcher, Runs::kOnFiber, Transact);
  front.Add<Rpc::kStage>(dispatcher, Runs::kOnFiber, Stage);
  front.Add<Rpc::kCheckpointCreate>(dispatcher, Runs::kOnFiber, CreateCheckpoint);
  front.Add<Rpc::kCheckpointRenew>(dispatcher, Runs::kOnFiber, RenewCheckpoint);
  front.Add<Rpc::kCheckpointDrop>(dispatcher, Runs::kOnFiber, DropCheckpoint);
  AddHistoryMethods(front, dispatcher);
}

}  // namespace metaring::server
