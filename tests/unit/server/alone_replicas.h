// SPDX-License-Identifier: Apache-2.0
//
// AloneReplicas: the replicas of a node that is alone in its cluster, on real threads over a store
// in memory and a simulated disk: an engine that leads all groups of one class.
#ifndef METARING_TESTS_UNIT_SERVER_ALONE_REPLICAS_H_
#define METARING_TESTS_UNIT_SERVER_ALONE_REPLICAS_H_

#include <memory>
#include <string>
#include <vector>

#include "kvnode/server/replicated/engine_loop.h"
#include "kvnode/server/replicated/keyspace_table.h"
#include "tests/sim/sim_disk.h"

namespace metaring::server {

// Keyspaces of it have one replica.
class AloneReplicas {
 public:
  explicit AloneReplicas(uint32_t ring_size, uint64_t segment_bytes = 1 << 20);
  ~AloneReplicas();
  AloneReplicas(const AloneReplicas&) = delete;
  AloneReplicas& operator=(const AloneReplicas&) = delete;

  static placement::KeyspaceInfo KeyspaceOf(const std::string& name, uint32_t id,
                                            placement::Placement placement);
  ReplicatedParts& parts() { return *parts_; }
  EngineLoop& loop() { return *loop_; }

 private:
  // Nobody else is there.
  class NoPeers : public strong::Peers {
   public:
    void Send(NodeId, strong::PeerMessage&&) override {}
    uint64_t Room(NodeId) const override { return 0; }
  };
  void CreateGroups(uint32_t ring_size);

  SystemClock clock_;
  sim::SimDisk log_disk_;
  sim::SimDisk spool_;
  NoPeers peers_;
  std::unique_ptr<log::Log> log_;
  std::unique_ptr<store::Store> store_;
  cluster::CurrentMap map_;
  std::unique_ptr<EngineLoop> loop_;
  fiber::Pool fibers_;
  std::unique_ptr<ReplicatedParts> parts_;
};

}  // namespace metaring::server

#endif  // METARING_TESTS_UNIT_SERVER_ALONE_REPLICAS_H_
