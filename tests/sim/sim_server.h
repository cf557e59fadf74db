// SPDX-License-Identifier: Apache-2.0
//
// SimServer: what serves a keyspace on a simulated node, in one life of its process: production's
// own classes (kvnode/server/replicated/replicated_parts.h), on fibers that go by the node's clock,
// and steps of transactions that go over the simulated network. It is the thread "tend" of a node,
// too.
//
// A crash lets nothing out any more. What was under way is told that it failed and comes to its
// end in the dark, so that its stacks are free.
#ifndef METARING_TESTS_SIM_SIM_SERVER_H_
#define METARING_TESTS_SIM_SIM_SERVER_H_

#include <functional>
#include <map>
#include <memory>

#include "kvnode/server/replicated/replicated_kv.h"
#include "tests/sim/sim_cluster.h"

namespace metaring::sim {

class SimKeyspace;

// One caller.
class SimServer : public server::EngineQueue,
                  private fiber::PoolTime,
                  public std::enable_shared_from_this<SimServer> {
 public:
  // The node is up.
  SimServer(SimKeyspace& keyspace, SimNode& node, uint64_t seed);
  ~SimServer() override = default;  // it is over
  SimServer(const SimServer&) = delete;
  SimServer& operator=(const SimServer&) = delete;

  void Start() { Tend(); }
  // The process is about to be gone.
  void End();
  bool ended() const { return ended_; }
  bool over() const { return ended_ && fibers_.live() == 0; }
  // Nothing is under way.
  bool idle() const { return fibers_.live() == 0; }

  // Runs it on a fiber, as a request of a client or of another node. What it answers behind End is
  // not sent.
  void Serve(std::function<void()> request);
  // For the keyspace's class in the present map.
  const server::ReplicatedKv& kv();
  const server::SlotSteps& steps() const { return parts_.steps; }
  server::LeaseTables& lease_tables() { return parts_.lease_tables; }
  server::ChangeLists& change_lists() { return parts_.change_lists; }
  SimNode& node() { return node_; }

  bool Post(Task task) override;
  const strong::ReadTable& reads() const override;

 private:
  using Done = server::SlotSteps::Done;
  using SharedStep = std::shared_ptr<const cluster::SlotStep>;

  TimePoint Now() const override;
  void WakeAt(TimePoint at) override;
  void Tend();
  void Ask(NodeId to, const SharedStep& step, Done done);
  void DoStep(const wire::SlotStepRequest& request, const Done& done);
  void Answered(uint64_t question, Result<state::Applied> answer);

  SimKeyspace& keyspace_;
  SimNode& node_;
  Random random_;
  bool ended_ = false;
  const strong::ReadTable nothing_;  // of who has ended
  uint64_t posted_ = 0;              // the last
  std::map<uint64_t, Task> tasks_;   // that the engine has not got yet
  uint64_t asked_ = 0;               // the last
  std::map<uint64_t, Done> questions_;
  fiber::Pool fibers_;
  server::ReplicatedParts parts_;
  std::map<GroupId, server::ReplicatedKv> kvs_;  // by the group of slot 0
};

// The servers of all nodes, and the map that they go by. It makes each anew when its node starts.
class SimKeyspace {
 public:
  struct Parts {
    SimCluster& cluster;
    uint32_t slots = 1;
    placement::KeyspaceOptions options;
    int64_t lease_ns = 0;  // answers are waited for in proportion
    // A node is about to send or to do a step of a transaction: what may go wrong then.
    std::function<void(SimNode&)> on_step;
    // With the keyspace "ks" of those options. Null: a fixed map of all nodes.
    const cluster::CurrentMap* map = nullptr;
    server::ChangeListLimits change_lists = {};
  };
  SimKeyspace(Parts parts, uint64_t seed);
  ~SimKeyspace();  // AllOver
  SimKeyspace(const SimKeyspace&) = delete;
  SimKeyspace& operator=(const SimKeyspace&) = delete;

  const Parts& parts() const { return parts_; }
  const cluster::CurrentMap& map() const { return parts_.map != nullptr ? *parts_.map : map_; }
  const placement::KeyspaceInfo& info() const { return info_; }
  SlotId SlotOf(ByteView key) const { return map_.Get()->ring().SlotOf(info_, key); }
  GroupId GroupOf(ByteView key) const { return GroupOf(SlotOf(key)); }
  GroupId GroupOf(SlotId slot) const;
  // Null: it is down.
  std::shared_ptr<SimServer> At(NodeId node) const;
  // Zero: it is nobody's.
  NodeId NodeAt(const std::string& address) const;
  bool idle() const;

  // No step of a transaction is delivered again late. A late Prepare leaves an orphan lock, which
  // can outlast a simulated lease term.
  void Heal() { is_healed_ = true; }
  bool is_healed() const { return is_healed_; }
  // From now on, abandoned locks are swept after one second instead of ten. The first writer of a
  // locked key waits for a second, which is longer than simulated leases and timeouts.
  void SweepLocksSoon() { sweeps_locks_soon_ = true; }
  bool sweeps_locks_soon() const { return sweeps_locks_soon_; }

  // No process starts any more, and those that run end now.
  void End();
  // After End: nothing is left of them.
  bool AllOver();

 private:
  void Begin(SimNode& node);

  const Parts parts_;
  Random random_;
  cluster::CurrentMap map_;
  placement::KeyspaceInfo info_;
  std::map<NodeId, std::shared_ptr<SimServer>> servers_;
  std::vector<std::shared_ptr<SimServer>> ended_;
  bool is_healed_ = false;
  bool sweeps_locks_soon_ = false;
};

}  // namespace metaring::sim

#endif  // METARING_TESTS_SIM_SIM_SERVER_H_
