// SPDX-License-Identifier: Apache-2.0
//
// PeerFinder: where other nodes are found when they are not where the map says. A node that has
// moved tells the others itself (cluster::Whereabouts). When all have moved nobody can; then those
// of `node.seeds` are asked who they are.
//
// What is found here is only an address: the link to it goes by the name in the certificate.
//
// Who answers and waits to be taken into a cluster, although it is in the map, has lost its data
// directory. Whoever leads the map looks for such nodes, too, where the map has them.
#ifndef METARING_KVNODE_SERVER_MEMBER_PEER_FINDER_H_
#define METARING_KVNODE_SERVER_MEMBER_PEER_FINDER_H_

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "kvnode/base/mutex.h"
#include "kvnode/client/discovery/node_finder.h"
#include "kvnode/cluster/current_map.h"
#include "kvnode/cluster/presence.h"
#include "kvnode/rpc/io_threads.h"
#include "kvnode/server/config/config.h"

namespace metaring::server {

// Thread-safe between its beginning and Stop.
class PeerFinder {
 public:
  struct Parts {
    const Config& config;
    const cluster::CurrentMap& map;
    rpc::IoThreads& threads;
    std::string cluster_id;
    NodeId self;
    std::function<bool(NodeId)> is_alive;
    std::function<void()> changed;  // AddressOf says something else for a node
    // Such a node waits there, as far as it says. On the finder's thread, which may wait.
    std::function<void(NodeId, const client::Endpoint&)> waits;
  };
  // All outlive it.
  explicit PeerFinder(Parts parts);
  void Stop();

  // These nodes are not heard of: the seeds are asked, now and then, and by who leads the map the
  // places where they should be. Those that are heard of stay where they are.
  void Miss(const std::vector<NodeId>& missing, int64_t now_ns, bool leads_map);
  // A node says where it is.
  void IsAt(NodeId node, const cluster::Whereabouts& where);
  // Of the nodes' listener.
  std::string AddressOf(const placement::ClusterNode& node) const;

 private:
  static constexpr int64_t kMissEveryNs = 3'000'000'000;
  struct Elsewhere {
    std::string address;
    std::string instead_of;  // what the map had then; when it has another one, that is newer
  };

  Result<std::vector<client::Endpoint>> WhereToAsk();
  void Ask(const std::vector<client::Endpoint>& endpoints);
  void Note(const placement::ClusterNode& node, const std::string& address);

  const Parts parts_;
  std::set<std::string> strangers_;  // the finder's thread's: of other clusters, and logged
  size_t seeds_asked_ = 0;           // the finder's thread's: where the next round begins
  std::atomic<int64_t> missed_at_ns_{INT64_MIN / 2};

  mutable Mutex mutex_;
  std::map<NodeId, Elsewhere> elsewhere_ GUARDED_BY(mutex_);
  std::vector<client::Endpoint> missing_at_ GUARDED_BY(mutex_);  // by the map; of its leader alone

  client::NodeFinder finder_;  // the last: its thread uses the others
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_MEMBER_PEER_FINDER_H_
