// SPDX-License-Identifier: Apache-2.0
//
// MapFetcher: gets the cluster map for a Router, in the background, whenever that wants a newer
// one: one fetch at a time, and as long after the last as its backoff wants.
#ifndef METARING_KVNODE_CLIENT_REMOTE_MAP_FETCHER_H_
#define METARING_KVNODE_CLIENT_REMOTE_MAP_FETCHER_H_

#include <chrono>
#include <functional>
#include <vector>

#include "kvnode/base/mutex.h"
#include "kvnode/client/remote/node_set.h"
#include "kvnode/client/remote/router.h"

namespace metaring::client {

// Thread-safe. Its node set ends its calls before it goes.
class MapFetcher {
 public:
  MapFetcher() = default;
  MapFetcher(const MapFetcher&) = delete;
  MapFetcher& operator=(const MapFetcher&) = delete;
  ~MapFetcher() = default;

  // Once, before all else. Both outlive its calls.
  void Serve(NodeSet& nodes, Router& router);

  // Begins a fetch, if none is under way; when the last is not long enough ago, then when it is.
  void Want();
  // Calls `done` when there is a map, or the fetch that is under way or begins now has ended: at
  // once, when there is nothing to wait for.
  void WhenKnown(std::function<void()> done);

 private:
  using TimePoint = std::chrono::steady_clock::time_point;

  void BeginPutOff();
  void Begin();
  void Ended(bool brought_news);

  NodeSet* nodes_ = nullptr;
  Router* router_ = nullptr;

  Mutex mutex_;
  bool under_way_ GUARDED_BY(mutex_) = false;
  bool put_off_ GUARDED_BY(mutex_) = false;  // one will begin when it is time
  TimePoint not_before_ GUARDED_BY(mutex_);
  std::chrono::milliseconds hold_ GUARDED_BY(mutex_){0};
  std::vector<std::function<void()>> waiting_ GUARDED_BY(mutex_);
};

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_REMOTE_MAP_FETCHER_H_
