// SPDX-License-Identifier: Apache-2.0
#include "fusefs/search/remote_search.h"

#include <Files.h>

#include <atomic>
#include <memory>

#include "fusefs/meta/keys.h"
#include "fusefs/search/search_wire.h"
#include "kvnode/client/remote/await.h"
#include "kvnode/client/remote/typed_call.h"
#include "kvnode/placement/cluster_version.h"

namespace metaring::fusefs::search {
namespace {

using client::Method;
constexpr Method<wire::Files_file_find_args, wire::Files_file_find_result> kFileFind{"file_find"};
constexpr Method<wire::Files_file_du_args, wire::Files_file_du_result> kFileDu{"file_du"};
constexpr Method<wire::Files_file_scan_args, wire::Files_file_scan_result> kFileScan{"file_scan"};

template <typename MethodOf, typename Convert>
Result<Page> CallAnyNode(client::RemoteCluster& cluster, const wire::Target& target,
                         const MethodOf& method, typename MethodOf::Request request,
                         Convert convert) {
  request.__set_target(target);
  client::Route route;
  route.router = &cluster.router();
  return client::Await<Page>(cluster.nodes(), [&](auto done) {
    return client::BeginCall(cluster.nodes(), method, std::move(request),
                             client::Repeatable::kAlways, cluster.DefaultDeadline(), convert,
                             std::move(done), route);
  });
}

}  // namespace

uint32_t VersionNeeded(const Criteria& criteria) {
  return criteria.NeedsVersion3() ? placement::kClusterVersion3 : placement::kClusterVersion2;
}

bool NodesCanSearch(client::RemoteCluster& cluster, const Criteria& criteria) {
  if (!cluster.router().epoch()) {
    (void)client::Await<bool>(cluster.nodes(), [&cluster](const auto& done) {
      cluster.maps().WhenKnown([done] { done(true); });
    });
  }
  const auto routes = cluster.router().routes();
  return routes != nullptr && routes->map.version >= VersionNeeded(criteria);
}

Result<Page> RequestPage(client::RemoteCluster& cluster, const std::string& volume,
                         const Request& request, std::optional<state::CheckpointId> snapshot) {
  const wire::Target target =
      client::ToWire(client::RequestTarget{volume, std::nullopt, client::kRequestDeadlineDefault,
                                           cluster.options().read_mode, snapshot});
  if (request.output == Output::kSizes) {
    return CallAnyNode(cluster, target, kFileDu, DuRequestOf(request),
                       [](wire::FileDuReply&& reply) { return FromWire(std::move(reply)); });
  }
  return CallAnyNode(
      cluster, target, kFileFind, FindRequestOf(request),
      [&request](wire::FileFindReply&& reply) { return FromWire(std::move(reply), request); });
}

client::Route RemoteSteps::RouteOf(Ino directory) const {
  client::Route route;
  route.router = &cluster_.router();
  route.place = route.router->PlaceOf(keyspace_, keys::PlaceOf(directory));
  return route;
}

size_t RemoteSteps::NodeOf(Ino directory) {
  const client::Route route = RouteOf(directory);
  if (!route.place) return SIZE_MAX;
  return route.router->Choose(*route.place, /*any_replica=*/false).value_or(SIZE_MAX);
}

// A step follows the leader of its first directory. That node skips the directories that it does
// not lead, and they come first in a later step.
Result<std::vector<StepResult>> RemoteSteps::RunAll(const std::vector<Step>& steps) {
  const wire::Target target = client::ToWire(client::RequestTarget{
      keyspace_.name, keyspace_.id, client::kRequestDeadlineDefault, read_mode_, snapshot_});
  std::vector<Result<StepResult>> outcomes(steps.size());
  std::atomic<size_t> running{steps.size()};
  fiber::Baton ended;
  for (size_t i = 0; i < steps.size(); ++i) {
    const Step& step = steps[i];
    wire::FileScanRequest request = ToWire(step);
    request.__set_target(target);
    client::BeginCall(
        cluster_.nodes(), kFileScan, std::move(request), client::Repeatable::kAlways,
        cluster_.DefaultDeadline(),
        [&step](wire::FileScanReply&& reply) { return FromWire(std::move(reply), step); },
        [&, i](Result<StepResult> outcome) {
          outcomes[i] = std::move(outcome);
          if (--running == 0) ended.Post();
        },
        RouteOf(step.ranges.front().directory));
  }
  if (!steps.empty()) ended.Wait();
  std::vector<StepResult> results;
  for (Result<StepResult>& outcome : outcomes) {
    if (!outcome) return Fail(std::move(outcome).error());
    results.push_back(*std::move(outcome));
  }
  return results;
}

}  // namespace metaring::fusefs::search
