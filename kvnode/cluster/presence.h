// SPDX-License-Identifier: Apache-2.0
//
// Presence: when each node was last heard of, and which map it said that it has; and what it said
// of itself in heartbeats. Noted by the threads that messages and answers come in on, one word a
// message; it is taken now and then.
#ifndef METARING_KVNODE_CLUSTER_PRESENCE_H_
#define METARING_KVNODE_CLUSTER_PRESENCE_H_

#include <algorithm>
#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "kvnode/base/ids.h"
#include "kvnode/base/mutex.h"
#include "kvnode/cluster/agreement.h"
#include "kvnode/cluster/node_report.h"

namespace metaring::cluster {

struct Sign {
  NodeId node;
  int64_t at_ns = 0;      // monotonic
  int64_t map_epoch = 0;  // the highest that it named
};

// Where a node is found, HOST:PORT; both empty: where its map says.
struct Whereabouts {
  std::string address;       // for clients
  std::string peer_address;  // for nodes
  friend bool operator==(const Whereabouts&, const Whereabouts&) = default;
};

// A node of this cluster that sent a heartbeat, but is not in this node's map.
struct UnknownPeer {
  NodeId node;
  std::string name;  // of its certificate; empty over plain text
  std::string peer_address;
  int64_t map_epoch = 0;
};

// Thread-safe. It holds only the nodes of the map, and the last unknown peer.
class Presence {
 public:
  void Heard(NodeId node, int64_t at_ns, int64_t map_epoch) {
    const MutexLock lock(mutex_);
    Sign& sign = signs_[node];
    sign = {node, std::max(sign.at_ns, at_ns), std::max(sign.map_epoch, map_epoch)};
  }
  // Those since the last time, in no order.
  std::vector<Sign> Take() {
    std::unordered_map<NodeId, Sign> signs;
    {
      const MutexLock lock(mutex_);
      signs.swap(signs_);
    }
    std::vector<Sign> taken;
    taken.reserve(signs.size());
    for (const auto& [node, sign] : signs) taken.push_back(sign);
    return taken;
  }

  void NoteUnknown(UnknownPeer peer) {
    const MutexLock lock(mutex_);
    unknown_ = std::move(peer);
  }
  std::optional<UnknownPeer> TakeUnknown() {
    const MutexLock lock(mutex_);
    return std::exchange(unknown_, std::nullopt);
  }

  void IsAt(NodeId node, Whereabouts where) {
    const MutexLock lock(mutex_);
    whereabouts_[node] = std::move(where);
  }
  std::map<NodeId, Whereabouts> TakeWhereabouts() {
    const MutexLock lock(mutex_);
    return std::exchange(whereabouts_, {});
  }
  // A process of the node speaks. Of two that take turns one runs on a copy of the directory.
  void Runs(NodeId node, int64_t process) {
    const MutexLock lock(mutex_);
    Processes& known = processes_[node];
    if (process == known.last) return;
    const auto former = std::find(known.former.begin(), known.former.end(), process);
    if (former != known.former.end()) doubles_.insert(node);
    known.former[known.next++ % known.former.size()] = std::exchange(known.last, process);
  }
  // Nodes of which that was seen since the last time.
  std::set<NodeId> TakeDoubles() {
    const MutexLock lock(mutex_);
    return std::exchange(doubles_, {});
  }
  // Of these replica classes the node has made all that it founds.
  void Founded(NodeId node, std::vector<int32_t> classes) {
    const MutexLock lock(mutex_);
    founded_[node] = std::move(classes);
  }
  std::map<NodeId, std::vector<int32_t>> TakeFounded() {
    const MutexLock lock(mutex_);
    return std::exchange(founded_, {});
  }
  void Reported(NodeId node, const NodeReport& report) {
    const MutexLock lock(mutex_);
    reports_[node] = report;
  }
  std::map<NodeId, NodeReport> TakeReports() {
    const MutexLock lock(mutex_);
    return std::exchange(reports_, {});
  }
  void Said(NodeId node, Statement statement) {
    const MutexLock lock(mutex_);
    statements_[node] = std::move(statement);
  }
  std::map<NodeId, Statement> TakeStatements() {
    const MutexLock lock(mutex_);
    return std::exchange(statements_, {});
  }
  // The nodes that this one has lately stopped hearing, for its replies to heartbeats. Nothing: it
  // does not watch all nodes.
  void SetSilent(std::optional<std::vector<NodeId>> nodes) {
    const MutexLock lock(mutex_);
    silent_ = std::move(nodes);
  }
  std::optional<std::vector<NodeId>> silent() const {
    const MutexLock lock(mutex_);
    return silent_;
  }
  // The same from another node's reply.
  void ToldSilent(const std::vector<NodeId>& nodes) {
    const MutexLock lock(mutex_);
    if (!told_silent_) told_silent_.emplace();
    told_silent_->insert(nodes.begin(), nodes.end());
  }
  std::optional<std::set<NodeId>> TakeToldSilent() {
    const MutexLock lock(mutex_);
    return std::exchange(told_silent_, std::nullopt);
  }

 private:
  struct Processes {
    int64_t last = 0;
    std::array<int64_t, 4> former{};  // the latest ones; 0: none
    size_t next = 0;
  };

  mutable Mutex mutex_;
  std::optional<std::vector<NodeId>> silent_ GUARDED_BY(mutex_);
  std::optional<std::set<NodeId>> told_silent_ GUARDED_BY(mutex_);
  std::optional<UnknownPeer> unknown_ GUARDED_BY(mutex_);
  std::unordered_map<NodeId, Sign> signs_ GUARDED_BY(mutex_);
  std::map<NodeId, Whereabouts> whereabouts_ GUARDED_BY(mutex_);
  std::map<NodeId, Statement> statements_ GUARDED_BY(mutex_);
  std::map<NodeId, Processes> processes_ GUARDED_BY(mutex_);
  std::set<NodeId> doubles_ GUARDED_BY(mutex_);
  std::map<NodeId, std::vector<int32_t>> founded_ GUARDED_BY(mutex_);
  std::map<NodeId, NodeReport> reports_ GUARDED_BY(mutex_);
};

}  // namespace metaring::cluster

#endif  // METARING_KVNODE_CLUSTER_PRESENCE_H_
