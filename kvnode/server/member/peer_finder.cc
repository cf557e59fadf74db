// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/member/peer_finder.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "kvnode/base/logging.h"
#include "kvnode/cluster/newcomer.h"
#include "kvnode/server/config/tls_options.h"

namespace metaring::server {
namespace {

constexpr char kFinder[] = "seeds";
constexpr std::chrono::seconds kIdentifyWithin{3};

}  // namespace

PeerFinder::PeerFinder(Parts parts)
    : parts_(std::move(parts)),
      finder_([this] { return WhereToAsk(); },
              [this](const std::vector<client::Endpoint>& endpoints) { Ask(endpoints); }) {}

void PeerFinder::Stop() {
  finder_.Stop();
}

void PeerFinder::Miss(const std::vector<NodeId>& missing, int64_t now_ns, bool leads_map) {
  if (now_ns < missed_at_ns_ + kMissEveryNs) return;
  missed_at_ns_ = now_ns;
  std::vector<client::Endpoint> missing_at;
  if (leads_map) {
    const auto view = parts_.map.Get();
    for (const NodeId id : missing) {
      const placement::ClusterNode* const node = view->Find(id);
      const auto endpoint = client::ParseEndpoint(node == nullptr ? "" : AddressOf(*node));
      if (endpoint) missing_at.push_back(*endpoint);
    }
  }
  const bool nowhere = missing_at.empty() && parts_.config.seeds.empty();
  {
    const MutexLock lock(mutex_);
    missing_at_ = std::move(missing_at);
  }
  if (!nowhere) finder_.Want();
}

Result<std::vector<client::Endpoint>> PeerFinder::WhereToAsk() {
  std::vector<client::Endpoint> endpoints;
  {
    const MutexLock lock(mutex_);
    endpoints = missing_at_;
  }
  if (parts_.config.seeds.empty()) return endpoints;
  ASSIGN_OR_RETURN(const client::NodeList list,
                   client::ParseNodeList(parts_.config.seeds, client::kPeerPort));
  const auto seeds = client::FindNodes(list);
  if (!seeds && endpoints.empty()) return Fail(seeds.error());
  // All of these are asked at once, so a long list is taken in turns.
  constexpr size_t kSeedsPerRoundMax = 64;
  for (size_t i = 0; seeds && i < std::min(seeds->size(), kSeedsPerRoundMax); ++i) {
    endpoints.push_back((*seeds)[seeds_asked_++ % seeds->size()]);
  }
  return endpoints;
}

void PeerFinder::Ask(const std::vector<client::Endpoint>& endpoints) {
  std::shared_ptr<const rpc::TlsContext> tls;
  if (!parts_.config.insecure_plain_text) {
    auto loaded = rpc::TlsContext::ForClient(TlsOptionsOf(parts_.config));
    if (!loaded) return LogWarn(kFinder, "cannot contact the seeds: {}", loaded.error().message);
    tls = *std::move(loaded);
  }
  const auto deadline = std::chrono::steady_clock::now() + kIdentifyWithin;
  const std::set<std::string> known_strangers = std::exchange(strangers_, {});
  for (const auto& [endpoint, who] :
       cluster::IdentifyAll(parts_.threads, endpoints, tls, deadline)) {
    const std::string address = endpoint.ToString();
    if (who.cluster_id && *who.cluster_id != parts_.cluster_id) {
      strangers_.insert(address);
      if (known_strangers.contains(address)) continue;
      LogWarn(kFinder, "the node at {} belongs to cluster {}, not {}", address,
              Escaped(*who.cluster_id), parts_.cluster_id);
      continue;
    }
    const auto view = parts_.map.Get();
    const placement::ClusterNode* const node = view->Find(who.node);
    if (node == nullptr || node->id == parts_.self || node->name != who.name) continue;
    if (node->state == placement::NodeState::kRemoved) continue;
    if (parts_.is_alive(node->id) || (who.cluster_id && !node->MayHave(who.directory))) continue;
    Note(*node, address);
    if (!who.cluster_id) parts_.waits(node->id, endpoint);
  }
}

void PeerFinder::IsAt(NodeId node, const cluster::Whereabouts& where) {
  const auto view = parts_.map.Get();
  const placement::ClusterNode* const known = view->Find(node);
  if (known == nullptr) return;
  Note(*known, where.peer_address.empty() ? known->peer_address : where.peer_address);
}

void PeerFinder::Note(const placement::ClusterNode& node, const std::string& address) {
  if (AddressOf(node) == address) return;
  LogInfo(kFinder, "found node {} at {} instead of {}", node.id.value(), address,
          node.peer_address);
  {
    const MutexLock lock(mutex_);
    elsewhere_[node.id] = {address, node.peer_address};
  }
  parts_.changed();
}

std::string PeerFinder::AddressOf(const placement::ClusterNode& node) const {
  const MutexLock lock(mutex_);
  const auto found = elsewhere_.find(node.id);
  const bool is_newer = found != elsewhere_.end() && found->second.instead_of == node.peer_address;
  return is_newer ? found->second.address : node.peer_address;
}

}  // namespace metaring::server
