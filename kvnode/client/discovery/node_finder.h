// SPDX-License-Identifier: Apache-2.0
//
// NodeFinder: asks a GetNodeList, which may wait for name servers, on a thread of its own, whenever
// somebody misses nodes, once a second at most.
#ifndef METARING_KVNODE_CLIENT_DISCOVERY_NODE_FINDER_H_
#define METARING_KVNODE_CLIENT_DISCOVERY_NODE_FINDER_H_

#include <chrono>
#include <functional>
#include <thread>
#include <vector>

#include "kvnode/base/mutex.h"
#include "kvnode/client/discovery/node_list.h"

namespace metaring::client {

// Thread-safe, but for its end.
class NodeFinder {
 public:
  static constexpr std::chrono::seconds kPause{1};
  // On the finder's thread, which may wait; never with an empty list.
  using Found = std::function<void(const std::vector<Endpoint>& nodes)>;

  NodeFinder(GetNodeList get_node_list, Found found);
  ~NodeFinder();  // stops
  NodeFinder(const NodeFinder&) = delete;
  NodeFinder& operator=(const NodeFinder&) = delete;

  // Asks soon. That the list is not to be had is said in the log, once until it is.
  void Want();
  // Nobody is asked or told any more. Waits for what is under way.
  void Stop();

 private:
  void Run();
  void Ask();

  const GetNodeList get_node_list_;
  const Found found_;

  bool silent_ = false;  // the thread's: the last list was not to be had

  Mutex mutex_;
  CondVar changed_;
  bool wanted_ GUARDED_BY(mutex_) = false;
  bool closed_ GUARDED_BY(mutex_) = false;

  std::thread thread_;
};

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_DISCOVERY_NODE_FINDER_H_
