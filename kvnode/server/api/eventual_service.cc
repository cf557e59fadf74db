// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/api/eventual_service.h"

#include <fmt/format.h>

#include <Kv.tcc>
#include <Node.tcc>
#include <algorithm>
#include <iterator>
#include <kv_types.tcc>
#include <node_types.tcc>
#include <utility>
#include <vector>

#include "kvnode/client/wire/wire_eventual.h"
#include "kvnode/client/wire/wire_status.h"
#include "kvnode/server/eventual/eventual_node.h"
#include "kvnode/server/member/membership.h"
#include "kvnode/server/replicated/dropped_keyspace.h"

namespace metaring::server {
namespace {

using eventual::Driver;
using Effect = EventualNode::Effect;

eventual::Target EventualTarget(const Exchange& exchange) {
  return {exchange.keyspace->info().id, exchange.consistency};
}

Result<std::vector<state::Record>> ReadEventual(const Exchange& exchange, std::vector<Bytes> keys) {
  return exchange.eventual->Await<std::vector<state::Record>>(
      exchange.call.deadline(), Effect::kReads, [&](Driver& driver, auto done) {
        driver.Read(EventualTarget(exchange), std::move(keys), std::move(done));
      });
}

Result<state::Written> WriteEventual(const Exchange& exchange, eventual::WriteRequest write) {
  write.target = EventualTarget(exchange);
  return exchange.eventual->Await<state::Written>(
      exchange.call.deadline(), Effect::kWrites,
      [&](Driver& driver, auto done) { driver.Write(std::move(write), std::move(done)); });
}

Result<eventual::RepairProgress> RepairProgressOf(Driver& driver, KeyspaceId keyspace) {
  for (const eventual::KeyspaceStatus& each : driver.status().keyspaces) {
    if (each.keyspace == keyspace) return each.repair;
  }
  return Fail(KeyspaceDropped());
}

Result<wire::KeyspaceRepairReply> RepairEventual(Member& member, const Exchange& exchange,
                                                 const wire::KeyspaceRepairRequest& request) {
  const placement::KeyspaceInfo& info = exchange.keyspace->info();
  if (!info.options.IsEventual()) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("keyspace \"{}\" is strong and needs no repair", info.name));
  }
  const auto ask = [&](Driver& driver, auto done) {
    done(request.start ? driver.StartRepair(info.id) : RepairProgressOf(driver, info.id));
  };
  ASSIGN_OR_RETURN(const eventual::RepairProgress progress,
                   member.eventual().Await<eventual::RepairProgress>(exchange.call.deadline(),
                                                                     Effect::kReads, ask));
  wire::KeyspaceRepairReply reply;
  if (progress.pass == 0) return reply;
  reply.__set_running(!progress.finished());
  reply.__set_slots(static_cast<int64_t>(progress.total));
  reply.__set_slots_done(static_cast<int64_t>(progress.done + progress.failed));
  reply.__set_slots_failed(static_cast<int64_t>(progress.failed));
  reply.__set_records(static_cast<int64_t>(progress.records_sent));
  reply.__set_bytes(static_cast<int64_t>(progress.bytes_sent));
  reply.__set_records_checked(static_cast<int64_t>(progress.check.records));
  reply.__set_damage_found(static_cast<int64_t>(progress.check.damage_found));
  reply.__set_damaged(static_cast<int64_t>(progress.unrepaired));
  return reply;
}

Result<wire::DeliverReply> DeliverEventual(Member& member, const Exchange& exchange,
                                           wire::EventualDeliverRequest& request) {
  // No node has a negative id, so Admit refuses one.
  const cluster::Envelope envelope{std::move(request.cluster_id),
                                   NodeId(static_cast<uint64_t>(request.from_node)),
                                   NodeId(static_cast<uint64_t>(request.to_node)),
                                   std::max<int64_t>(request.map_epoch, 0),
                                   static_cast<uint64_t>(request.directory),
                                   request.replaced_epoch,
                                   placement::ClusterVersionOf(request.cluster_version_max)};
  RETURN_IF_ERROR(member.inbox().AdmitAndNote(exchange.call.peer(), envelope));
  RETURN_IF_ERROR(member.eventual().Receive(envelope.from, std::move(request.messages)));
  return wire::DeliverReply();
}

}  // namespace

std::optional<Result<wire::GetReply>> TryEventualGet(const Exchange& exchange,
                                                     const wire::GetRequest& request) {
  std::optional<state::Record> record =
      exchange.eventual->TryGet(EventualTarget(exchange), request.key);
  if (!record) return std::nullopt;
  return client::ToWire(std::move(record));
}

Result<wire::GetReply> EventualGet(const Exchange& exchange, wire::GetRequest& request) {
  std::vector<Bytes> keys;
  keys.push_back(std::move(request.key));
  ASSIGN_OR_RETURN(auto records, ReadEventual(exchange, std::move(keys)));
  return client::ToWire(std::optional(std::move(records.at(0))));
}

Result<wire::MultiGetReply> EventualMultiGet(const Exchange& exchange,
                                             wire::MultiGetRequest& request) {
  ASSIGN_OR_RETURN(auto records, ReadEventual(exchange, std::move(request.keys)));
  wire::MultiGetReply reply;
  reply.records = client::ToWire(std::vector<std::optional<state::Record>>(
      std::make_move_iterator(records.begin()), std::make_move_iterator(records.end())));
  reply.__isset.records = true;
  return reply;
}

Result<wire::ScanReply> EventualScan(const Exchange& exchange, wire::ScanRequest& request) {
  ASSIGN_OR_RETURN(auto slots, client::SlotsOf(request, placement::kRingSizeMax));
  ASSIGN_OR_RETURN(state::ScanRequest scan, client::FromWire(std::move(request)));
  if (slots && slots->empty()) return client::ToWire(state::ScanPage());
  const auto ask = [&](Driver& driver, auto done) {
    driver.Scan(EventualTarget(exchange), std::move(slots).value_or(std::vector<SlotId>()),
                std::move(scan), std::move(done));
  };
  ASSIGN_OR_RETURN(state::ScanPage page, exchange.eventual->Await<state::ScanPage>(
                                             exchange.call.deadline(), Effect::kReads, ask));
  return client::ToWire(std::move(page));
}

Result<wire::PutReply> EventualPut(const Exchange& exchange, wire::PutRequest& request) {
  eventual::WriteRequest write;
  ASSIGN_OR_RETURN(state::Encoded value, client::TakeValue(request));
  ASSIGN_OR_RETURN(write.order, client::FromWire(std::move(request.order)));
  write.key = std::move(request.key);
  write.value = std::move(value.value);
  write.codec = value.codec;
  ASSIGN_OR_RETURN(state::Written written, WriteEventual(exchange, std::move(write)));
  return client::ToPutReply(std::move(written));
}

Result<wire::DeleteReply> EventualDelete(const Exchange& exchange, wire::DeleteRequest& request) {
  eventual::WriteRequest write;
  ASSIGN_OR_RETURN(write.order, client::FromWire(std::move(request.order)));
  write.key = std::move(request.key);
  ASSIGN_OR_RETURN(state::Written written, WriteEventual(exchange, std::move(write)));
  return client::ToDeleteReply(std::move(written));
}

Result<wire::SlotStatusReply> EventualSlotStatus(const Exchange& exchange,
                                                 const wire::SlotStatusRequest& request) {
  using Versions = std::vector<eventual::ReplicaVersion>;
  client::SlotStatus status;
  ASSIGN_OR_RETURN(status.slot, exchange.keyspace->SlotOf(request.key));
  const auto ask = [&](Driver& driver, auto done) {
    driver.Inspect(exchange.keyspace->info().id, request.key, std::move(done));
  };
  ASSIGN_OR_RETURN(const Versions versions, exchange.eventual->Await<Versions>(
                                                exchange.call.deadline(), Effect::kReads, ask));
  for (const eventual::ReplicaVersion& each : versions) {
    status.replicas.push_back(each.node);
    status.copies.push_back({each.node, each.answered, each.incoming || each.filling, each.damaged,
                             each.stamp, each.values, each.digest, each.hints_for});
  }
  return client::ToWire(status);
}

void AddKeyspaceRepair(Front& front, rpc::Dispatcher& dispatcher, Membership& membership) {
  front.Add<Rpc::kKeyspaceRepair>(
      dispatcher, Runs::kOnFiber,
      [&membership](const Exchange& exchange, const wire::KeyspaceRepairRequest& request)
          -> Result<wire::KeyspaceRepairReply> {
        ASSIGN_OR_RETURN(Member* const member, membership.Need());
        return RepairEventual(*member, exchange, request);
      });
}

void AddEventualDeliver(Front& front, rpc::Dispatcher& dispatcher, Membership& membership) {
  front.Add<Rpc::kEventualDeliver>(
      dispatcher, Runs::kHere,
      [&membership](const Exchange& exchange,
                    wire::EventualDeliverRequest& request) -> Result<wire::DeliverReply> {
        ASSIGN_OR_RETURN(Member* const member, membership.Need());
        return DeliverEventual(*member, exchange, request);
      });
}

}  // namespace metaring::server
