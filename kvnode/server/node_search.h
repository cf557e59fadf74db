// SPDX-License-Identifier: Apache-2.0
//
// NodeSearch: file_find, file_du and file_scan of a node (fusefs/search). Like NodeFiles it is part
// of the composition root.
//
// A page is coordinated on a file fiber, which mostly waits. Its steps run on threads of their own,
// so scans and multi-gets of other clients never queue behind a search.
#ifndef METARING_KVNODE_SERVER_NODE_SEARCH_H_
#define METARING_KVNODE_SERVER_NODE_SEARCH_H_

#include <atomic>
#include <cstddef>

#include "kvnode/base/clock.h"
#include "kvnode/rpc/handler.h"
#include "kvnode/server/api/cluster_client.h"
#include "kvnode/server/api/read_pool.h"

namespace metaring::server {

class Front;

// One caller. The owner starts and stops `threads()`.
class NodeSearch {
 public:
  // All outlive it.
  NodeSearch(const Clock& clock, ClusterClient& linearizable, ClusterClient& stale)
      : clock_(clock), linearizable_(linearizable), stale_(stale) {}

  ReadPool& threads() { return threads_; }
  void AddMethods(Front& front, rpc::Dispatcher& dispatcher);

 private:
  static constexpr size_t kStepsQueuedMax = 256;

  const Clock& clock_;
  ClusterClient& linearizable_;
  ClusterClient& stale_;
  ReadPool threads_{kStepsQueuedMax};
  std::atomic<size_t> pages_in_progress_{0};
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_NODE_SEARCH_H_
