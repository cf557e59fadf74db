// SPDX-License-Identifier: Apache-2.0
#include "kvnode/cluster/peer_links.h"

#include <utility>

#include "kvnode/base/logging.h"
#include "kvnode/cluster/peer_link.h"

namespace metaring::cluster {

PeerLinks::PeerLinks(PeerLinksOptions options, Parts parts)
    : options_(std::move(options)), parts_(std::move(parts)) {}

PeerLinks::~PeerLinks() = default;

void PeerLinks::SetPeers(const std::vector<PeerAddress>& peers) {
  std::map<NodeId, std::shared_ptr<PeerLink>> links;
  for (const PeerAddress& peer : peers) {
    if (peer.node == options_.self) continue;
    const auto known = links_.find(peer.node);
    if (known != links_.end() && known->second->address() == peer) {
      links.insert(*known);
      continue;
    }
    auto endpoint = client::ParseEndpoint(peer.address);
    if (!endpoint) {
      LogError("peers", "node {}: {}", peer.node.value(), endpoint.error().message);
      continue;
    }
    auto link = std::make_shared<PeerLink>(options_, parts_, counters_, peer, *std::move(endpoint));
    link->Open();
    links.emplace(peer.node, std::move(link));
    if (known == links_.end()) continue;
    // What was under way by the former one may be lost.
    parts_.post([events = &parts_.events, node = peer.node] {
      events->Reachable(node, false);
      events->Reachable(node, true);
    });
  }
  links_ = std::move(links);
}

void PeerLinks::SetTls(std::shared_ptr<const rpc::TlsContext> tls) {
  options_.tls = std::move(tls);
  for (const auto& [node, link] : links_) link->Open();
}

void PeerLinks::Send(NodeId to, strong::PeerMessage&& message) {
  const auto link = links_.find(to);
  if (link != links_.end()) return link->second->Send(std::move(message));
  ++counters_.dropped;
}

uint64_t PeerLinks::Room(NodeId to) const {
  const auto link = links_.find(to);
  return link == links_.end() ? 0 : link->second->Room();
}

void PeerLinks::Beat(NodeId to) {
  const auto link = links_.find(to);
  if (link != links_.end()) link->second->Beat();
}

void PeerLinks::Hurry(NodeId to) {
  const auto link = links_.find(to);
  if (link != links_.end()) link->second->Hurry();
}

void PeerLinks::FetchMap(NodeId from, int64_t have_epoch, MapCallback done) {
  const MapCallback tell = [alive = std::weak_ptr(alive_), done = std::move(done)](auto fetched) {
    if (!alive.expired()) done(std::move(fetched));
  };
  const auto link = links_.find(from);
  if (link != links_.end()) return link->second->FetchMap(have_epoch, tell);
  parts_.post(
      [tell] { tell(Fail(ErrorCode::kUnavailable, "there is no peer connection to that node")); });
}

void PeerLinks::Ask(NodeId to, const SlotStep& step, StepCallback done) {
  const auto link = links_.find(to);
  if (link != links_.end()) return link->second->Ask(step, std::move(done));
  done(Fail(ErrorCode::kUnavailable, "there is no peer connection to that node"));
}

std::vector<PeerLinkStatus> PeerLinks::Look() const {
  std::vector<PeerLinkStatus> all;
  for (const auto& [node, link] : links_) all.push_back(link->Look());
  return all;
}

}  // namespace metaring::cluster
