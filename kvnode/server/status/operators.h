// SPDX-License-Identifier: Apache-2.0
//
// Operators: what a node shows to those who run it: its numbers, by the method `stats` and as
// /metrics; whether it lives, /healthz, and whether it serves clients, /readyz; and whatever else
// is added to its pages. The pages are read over HTTP at `listen.http`. Without them a node serves
// all the same.
//
// Numbers are gathered when somebody asks, from where they are counted; nothing of it waits for the
// engine's loop.
#ifndef METARING_KVNODE_SERVER_STATUS_OPERATORS_H_
#define METARING_KVNODE_SERVER_STATUS_OPERATORS_H_

#include <set>
#include <string>
#include <vector>

#include "kvnode/base/mutex.h"
#include "kvnode/fiber/fiber.h"
#include "kvnode/http/listener.h"
#include "kvnode/metrics/families.h"
#include "kvnode/rpc/server.h"
#include "kvnode/server/api/counters.h"
#include "kvnode/server/api/node_service.h"
#include "kvnode/server/api/read_pool.h"

namespace metaring::server {

class VolumeCache;
class WatchService;

// Start, Stop, Reload and Apply: one caller. The rest is thread-safe.
class Operators {
 public:
  // All outlive it.
  struct Parts {
    const Config& config;
    const NodeFacts& facts;
    const Membership& membership;
    const Counters& counters;
    const FrontLimits& limits;
    const fiber::Pool& fibers;
    const fiber::Pool& node_fibers;
    const ReadPool& reads;
    const ReadPool& admins;
    const rpc::Server& clients;
    const rpc::Server& nodes;
    const WatchService& watches;
    VolumeCache& volumes;
  };
  explicit Operators(const Parts& parts);
  Operators(const Operators&) = delete;
  Operators& operator=(const Operators&) = delete;
  ~Operators() = default;  // after Stop

  // Others add theirs before Start.
  http::Listener& pages() { return pages_; }
  void Start();
  void Stop() { pages_.Stop(); }
  Status Reload() { return pages_.Reload(); }
  void Apply(const Config& config);

  // Without the volumes, which only the pages show.
  metrics::Families Gather() const;
  // Why no client should be sent here, a sentence each; none: it serves.
  std::vector<std::string> WhyNotReady() const;
  // Waits for the engine's loop, but not for long.
  bool IsAlive() const;

 private:
  void AddPages();
  bool MayRead(const rpc::Identity& peer) const;

  const Parts parts_;
  http::Listener pages_;
  mutable Mutex mutex_;
  std::set<std::string, std::less<>> clients_ GUARDED_BY(mutex_);  // that may read, by name
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_STATUS_OPERATORS_H_
