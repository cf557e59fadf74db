// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/sim_poll_link.h"

#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "kvnode/base/check.h"
#include "kvnode/client/wire/wire_watch.h"
#include "kvnode/cluster/groups.h"
#include "kvnode/server/replicated/watch_poll.h"

namespace metaring::sim {
namespace {

constexpr int64_t kPollPatienceLeases = 3;

Result<watch::PollReply> ServePoll(SimServer& node, wire::WatchSlotsRequest sent, uint32_t slots) {
  Result<watch::PollRequest> request = client::FromWire(std::move(sent), slots);
  CHECK(request);
  ASSIGN_OR_RETURN(watch::PollReply reply,
                   server::PollChanges(node.change_lists(), node.kv(), *std::move(request),
                                       strong::ReadMode::kLease, [&] { return !node.ended(); }));
  return client::FromWire(client::ToWire(std::move(reply)));
}

// Like a real client, the link does not keep asking nodes that were removed.
std::vector<NodeId> PolledNodes(SimKeyspace& keyspace) {
  if (const cluster::CurrentMap* const newest = keyspace.parts().map) {
    return cluster::OtherNodes(*newest->Get(), NodeId());
  }
  std::vector<NodeId> nodes;
  for (const auto& [id, node] : keyspace.parts().cluster.nodes) nodes.push_back(id);
  return nodes;
}

}  // namespace

watch::Peer SimPollLink::Choose(SlotId slot, std::span<const watch::Peer> tried) {
  watch::Peer& leader = leaders_[slot];
  if (leader == 0 || std::ranges::count(tried, leader) > 0) {
    const std::vector<NodeId> nodes = PolledNodes(keyspace_);
    leader = nodes[random_.Below(nodes.size())].value();
  }
  return leader;
}

std::optional<watch::Peer> SimPollLink::NoteMove(watch::Peer from, const watch::Move& move) {
  const watch::Peer named = keyspace_.NodeAt(move.ask).value();
  if (named == 0 || named == from) return std::nullopt;
  return named;
}

void SimPollLink::Send(watch::Peer peer, const watch::PollRequest& request, Done done) {
  const auto finish =
      [once = std::make_shared<Done>(std::move(done))](const Result<watch::PollReply>& reply) {
        if (*once) std::exchange(*once, nullptr)(reply);
      };
  SimCluster& cluster = keyspace_.parts().cluster;
  const int64_t wait_ns = std::chrono::nanoseconds(request.wait).count();
  cluster.time.In(wait_ns + kPollPatienceLeases * keyspace_.parts().lease_ns,
                  [finish] { finish(Fail(ErrorCode::kUnavailable, "no answer")); });
  const NodeId to(peer);
  const auto back = [&cluster, to, from = address_, finish](const Result<watch::PollReply>& reply) {
    cluster.network.Carry(to, from, [finish, reply] { finish(reply); });
  };
  cluster.network.Carry(address_, to,
                        [&keyspace = keyspace_, to, back, sent = client::ToWire(request)] {
                          const std::shared_ptr<SimServer> at = keyspace.At(to);
                          if (at == nullptr)
                            return back(Fail(ErrorCode::kUnavailable, "nobody listens there"));
                          at->node().InReader(0, [at, back, sent, slots = keyspace.parts().slots] {
                            at->Serve([node = at.get(), back, sent, slots] {
                              const Result<watch::PollReply> reply = ServePoll(*node, sent, slots);
                              if (!node->ended()) back(reply);
                            });
                          });
                        });
}

}  // namespace metaring::sim
