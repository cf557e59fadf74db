// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/api/history_service.h"

#include <Kv.tcc>
#include <Versions.tcc>
#include <chrono>
#include <history_types.tcc>
#include <kv_types.tcc>
#include <optional>
#include <utility>
#include <vector>

#include "kvnode/client/wire/wire_checks.h"
#include "kvnode/client/wire/wire_history.h"
#include "kvnode/server/api/lease_service.h"
#include "kvnode/server/eventual/eventual_node.h"

namespace metaring::server {
namespace {

// Runs `ask(driver, target, done)` on the driver of the eventual keyspaces.
template <typename T, typename Ask>
Result<T> AskDriver(const Exchange& exchange, const Ask& ask) {
  const eventual::Target target{exchange.keyspace->info().id, exchange.consistency};
  // An import may be repeated, so it is retried as a read is.
  return exchange.eventual->Await<T>(
      exchange.call.deadline(), EventualNode::Effect::kReads,
      [&](eventual::Driver& driver, auto done) { ask(driver, target, std::move(done)); });
}

Result<wire::PutExpiringReply> ServePutExpiring(const Exchange& exchange,
                                                wire::PutExpiringRequest& request) {
  RETURN_IF_ERROR(state::ValidateTtl(request.ttl_ms));
  std::optional<state::RequestId> request_id;
  if (request.__isset.request_id) {
    ASSIGN_OR_RETURN(request_id, client::FromWire(request.request_id));
  }
  state::Encoded value{std::move(request.value), state::Codec::kNone};
  RETURN_IF_ERROR(client::SetEnum("codec", request.__isset.codec, request.codec,
                                  state::Codec::kNone, state::Codec::kZstd, value.codec));
  ASSIGN_OR_RETURN(lease::Claim claim, LeaseClaimOf(exchange, request.target));
  ASSIGN_OR_RETURN(
      const uint64_t version,
      exchange.keyspace->Put(request.key, std::move(value), request_id, &claim, request.ttl_ms));
  wire::PutExpiringReply reply;
  reply.__set_version(static_cast<int64_t>(version));
  return reply;
}

Result<wire::HistoryReply> ServeHistory(const Exchange& exchange, wire::HistoryRequest& from) {
  ASSIGN_OR_RETURN(const state::HistoryRequest request, client::FromWire(std::move(from)));
  const auto ask = [&](eventual::Driver& driver, const eventual::Target& target, auto done) {
    driver.History(target, request, std::move(done));
  };
  ASSIGN_OR_RETURN(
      state::HistoryPage page,
      exchange.eventual != nullptr
          ? AskDriver<state::HistoryPage>(exchange, ask)
          : exchange.keyspace->History(request, {exchange.read_mode, exchange.checkpoint}));
  return client::ToWire(std::move(page));
}

Result<wire::HistoryExportReply> ServeExport(const Exchange& exchange,
                                             wire::HistoryExportRequest& from) {
  ASSIGN_OR_RETURN(const state::ExportRequest request, client::FromWire(std::move(from)));
  RETURN_IF_ERROR(exchange.keyspace->CheckExport(request));
  const auto ask = [&](eventual::Driver& driver, const eventual::Target& target, auto done) {
    driver.ExportVersions(target, request, std::move(done));
  };
  ASSIGN_OR_RETURN(
      state::ExportPage page,
      exchange.eventual != nullptr
          ? AskDriver<state::ExportPage>(exchange, ask)
          : exchange.keyspace->ExportVersions(request, {exchange.read_mode, exchange.checkpoint}));
  return client::ToWire(std::move(page));
}

Result<wire::HistoryImportReply> ServeImport(const Exchange& exchange,
                                             wire::HistoryImportRequest& from) {
  ASSIGN_OR_RETURN(std::vector<state::KeyVersion> versions,
                   client::FromWire(std::move(from.versions)));
  if (exchange.eventual == nullptr) {
    RETURN_IF_ERROR(exchange.keyspace->ImportVersions(std::move(versions)));
    return wire::HistoryImportReply();
  }
  RETURN_IF_ERROR(exchange.keyspace->CheckImport(versions));
  const auto ask = [&](eventual::Driver& driver, const eventual::Target& target, auto done) {
    driver.ImportVersions(target, std::move(versions), std::move(done));
  };
  RETURN_IF_ERROR(AskDriver<size_t>(exchange, ask));
  return wire::HistoryImportReply();
}

Result<wire::CheckpointListReply> ListCheckpoints(const Exchange& exchange,
                                                  wire::CheckpointListRequest& /*request*/) {
  ASSIGN_OR_RETURN(const auto all, exchange.keyspace->ListCheckpoints());
  wire::CheckpointListReply reply;
  for (const auto& [checkpoint, idle] : all) {
    wire::CheckpointInfo& info = reply.checkpoints.emplace_back();
    info.__set_checkpoint(static_cast<int64_t>(checkpoint.id.value()));
    if (!checkpoint.owner.client.empty()) info.__set_client(checkpoint.owner.client);
    info.__set_idle_seconds(static_cast<int32_t>(idle / std::chrono::seconds(1)));
    info.__set_idle_seconds_max(static_cast<int32_t>(checkpoint.idle_seconds));
  }
  reply.__isset.checkpoints = true;
  return reply;
}

}  // namespace

void AddHistoryMethods(Front& front, rpc::Dispatcher& dispatcher) {
  front.Add<Rpc::kPutExpiring>(dispatcher, Runs::kOnFiber, ServePutExpiring);
  front.Add<Rpc::kHistory>(dispatcher, Runs::kOnFiber, ServeHistory);
  front.Add<Rpc::kHistoryExport>(dispatcher, Runs::kOnReadThread, ServeExport);
  front.Add<Rpc::kHistoryImport>(dispatcher, Runs::kOnFiber, ServeImport);
  front.Add<Rpc::kCheckpointList>(dispatcher, Runs::kOnReadThread, ListCheckpoints);
}

}  // namespace metaring::server
