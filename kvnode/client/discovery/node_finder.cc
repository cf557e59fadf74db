// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/discovery/node_finder.h"

#include <pthread.h>

#include <utility>

#include "kvnode/base/logging.h"

namespace metaring::client {

NodeFinder::NodeFinder(GetNodeList get_node_list, Found found)
    : get_node_list_(std::move(get_node_list)), found_(std::move(found)) {
  thread_ = std::thread([this] { Run(); });
  ::pthread_setname_np(thread_.native_handle(), "node-finder");
}

NodeFinder::~NodeFinder() {
  Stop();
}

void NodeFinder::Stop() {
  if (!thread_.joinable()) return;
  {
    const MutexLock lock(mutex_);
    closed_ = true;
    changed_.NotifyAll();
  }
  thread_.join();
}

void NodeFinder::Want() {
  const MutexLock lock(mutex_);
  if (std::exchange(wanted_, true)) return;
  changed_.NotifyAll();
}

void NodeFinder::Run() {
  for (;;) {
    {
      const MutexLock lock(mutex_);
      while (!wanted_ && !closed_) changed_.Wait(mutex_);
      if (closed_) return;
      wanted_ = false;
    }
    Ask();
    const auto next = std::chrono::steady_clock::now() + kPause;
    const MutexLock lock(mutex_);
    while (!closed_ && std::chrono::steady_clock::now() < next) {
      changed_.WaitFor(mutex_, next - std::chrono::steady_clock::now());
    }
  }
}

void NodeFinder::Ask() {
  const Result<std::vector<Endpoint>> nodes = get_node_list_();
  if (nodes && !nodes->empty()) {
    silent_ = false;
    return found_(*nodes);
  }
  if (std::exchange(silent_, true)) return;
  LogWarn("client", "cannot refresh the node list, keeping the previous one: {}",
          nodes ? "the list is empty" : nodes.error().message);
}

}  // namespace metaring::client
