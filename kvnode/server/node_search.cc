// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/node_search.h"

#include <memory>
#include <utility>

#include "fusefs/search/read_context.h"
#include "fusefs/search/remote_search.h"
#include "fusefs/search/search_wire.h"
#include "kvnode/client/decoding_kv.h"
#include "kvnode/placement/cluster_version.h"
#include "kvnode/server/api/client_error.h"
#include "kvnode/server/api/front.h"
#include "kvnode/server/node_files.h"
#include "kvnode/server/replicated/leader_reads.h"

namespace metaring::server {
namespace {

namespace search = fusefs::search;

// The other file fibers stay free for other requests.
constexpr size_t kPagesInProgressMax = 32;

client::ReadMode ClientModeOf(ReadMode mode) {
  if (mode == ReadMode::kStale) return client::ReadMode::kStale;
  return mode == ReadMode::kLease ? client::ReadMode::kLease : client::ReadMode::kReadIndex;
}

Result<search::Page> WalkPage(const Exchange& exchange, const search::Request& request,
                              ClusterClient& cluster, const Clock& clock) {
  RETURN_IF_ERROR(CheckIsNowOrSnapshot(exchange.checkpoint));
  ASSIGN_OR_RETURN(client::RemoteCluster* const remote, cluster.Remote());
  RETURN_IF_ERROR(placement::RequireClusterVersion(
      remote->router().routes()->map, search::VersionNeeded(request.criteria),
      request.criteria.NeedsVersion3() ? "this test of a search" : "searching on the nodes"));
  const client::KeyspaceInfo& keyspace = exchange.keyspace->info();
  ASSIGN_OR_RETURN(const auto kv, cluster.OpenKv(keyspace, exchange.checkpoint));
  ASSIGN_OR_RETURN(fusefs::Volume volume, fusefs::LoadVolume(*kv));
  const search::ReadContext ctx(*kv, std::move(volume), clock);
  search::RemoteSteps steps(*remote, keyspace, ClientModeOf(exchange.read_mode),
                            exchange.checkpoint);
  return search::SearchPage(ctx.get(), steps, request);
}

Result<wire::FileScanReply> ServeStep(const Exchange& exchange,
                                      const wire::FileScanRequest& request, const Clock& clock) {
  RETURN_IF_ERROR(CheckIsNowOrSnapshot(exchange.checkpoint));
  ASSIGN_OR_RETURN(const search::Step step, search::FromWire(request));
  client::DecodingKv kv(std::make_unique<LeaderReads>(
                            *exchange.keyspace, ReadWay(exchange.read_mode, exchange.checkpoint)),
                        exchange.keyspace->info().options);
  const search::ReadContext ctx(kv, fusefs::Volume(), clock);
  ASSIGN_OR_RETURN(search::StepResult result, search::RunStep(ctx.get(), step));
  return search::ToWire(std::move(result));
}

}  // namespace

void NodeSearch::AddMethods(Front& front, rpc::Dispatcher& dispatcher) {
  const auto page_of = [this](const Exchange& exchange,
                              const Result<search::Request>& request) -> Result<search::Page> {
    if (!request) return Fail(request.error());
    Result<search::Page> page =
        Fail(ErrorCode::kBusy, "the node is serving too many searches; retry later");
    if (pages_in_progress_++ < kPagesInProgressMax) {
      ClusterClient& cluster = exchange.read_mode == ReadMode::kStale ? stale_ : linearizable_;
      page = WalkPage(exchange, *request, cluster, clock_);
    }
    --pages_in_progress_;
    if (!page) AdaptForClient(page.error());
    return page;
  };
  front.Add<Rpc::kFileFind>(
      dispatcher, Runs::kOnFileFiber,
      [page_of](const Exchange& exchange,
                const wire::FileFindRequest& request) -> Result<wire::FileFindReply> {
        ASSIGN_OR_RETURN(search::Page page, page_of(exchange, search::FromWire(request)));
        return search::FindReplyOf(std::move(page));
      });
  front.Add<Rpc::kFileDu>(
      dispatcher, Runs::kOnFileFiber,
      [page_of](const Exchange& exchange,
                const wire::FileDuRequest& request) -> Result<wire::FileDuReply> {
        ASSIGN_OR_RETURN(search::Page page, page_of(exchange, search::FromWire(request)));
        return search::DuReplyOf(std::move(page));
      });
  front.Add<Rpc::kFileScan>(dispatcher, Runs::kOnSearchThread,
                            [this](const Exchange& exchange, const wire::FileScanRequest& request) {
                              return ServeStep(exchange, request, clock_);
                            });
}

}  // namespace metaring::server
