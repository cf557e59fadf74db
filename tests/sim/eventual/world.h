// SPDX-License-Identifier: Apache-2.0
//
// A cluster of production drivers in virtual time, with one eventual keyspace. Each node has the
// real log on a simulated disk, a store that loses what was not flushed, and a clock of its own.
// The production controller leads the map (map_leader.h). The seed decides everything.
#ifndef METARING_TESTS_SIM_EVENTUAL_WORLD_H_
#define METARING_TESTS_SIM_EVENTUAL_WORLD_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "kvnode/base/random.h"
#include "kvnode/eventual/driver.h"
#include "kvnode/placement/eventual_health.h"
#include "tests/sim/sim_disk.h"

namespace metaring::sim::eventual_world {

using Level = placement::Consistency;
inline constexpr KeyspaceId kKeyspace{1};

// Short enough for purges and retries to happen within seconds.
eventual::Options QuickOptions();

struct Settings {
  uint64_t seed = 1;
  uint32_t nodes = 3;
  uint32_t replicas = 3;
  uint32_t ring_size = 8;
  placement::Conflict conflict = placement::Conflict::kLww;
  eventual::Options options = QuickOptions();
  uint32_t version = placement::kClusterVersionMax;
};

struct StoreCopy {
  uint64_t applied = 0;
  std::vector<std::pair<Bytes, Bytes>> rows{};
};

class World;
class MapLeader;
class CrashableStore;

class Node final : public eventual::Host, public Clock {
 public:
  Node(World& world, NodeId id);
  Node(const Node&) = delete;
  Node& operator=(const Node&) = delete;
  ~Node() override;

  void Send(NodeId to, Bytes packet) override;
  bool IsReachable(NodeId node) const override;
  void StartSync(log::Lsn end) override;
  Error LevelUnmet(Level level, uint32_t needed, uint32_t alive, bool maybe_applied) const override;
  int64_t WallNanos() const override;
  int64_t MonotonicNanos() const override;

  void Start();
  void Crash();
  // Polls at the end of the present millisecond.
  void Wake();
  void Tell(std::shared_ptr<const placement::ClusterMap> map);

  bool is_up() const { return driver_ != nullptr; }
  eventual::Driver& driver() { return *driver_; }
  uint64_t stamp() const { return static_cast<uint64_t>(WallNanos() / 1'000); }
  const placement::ClusterMap& map() const { return *map_; }
  int64_t map_epoch() const { return map_->epoch; }
  int64_t down_since_ms() const { return down_since_ms_; }
  SimDisk& disk() { return *disk_; }
  log::Log& log() { return *log_; }
  store::Store& store();
  // While it is down.
  void ReplaceDisk();
  void SetFull(bool full);
  StoreCopy CopyStore();
  // Restarts it with that store and an empty log. The map does not learn of it.
  void StartFrom(const StoreCopy& copy);

  int64_t clock_offset_ms = 0;
  int64_t sync_ms_max = 4;
  bool flushes = true;
  bool gives_up_lost_slots = false;  // from its next start until its disk is replaced

 private:
  void Poll();
  void TickAfter(uint64_t life);

  World& world_;
  const NodeId id_;
  std::shared_ptr<const placement::ClusterMap> map_;
  std::unique_ptr<SimDisk> disk_;
  std::unique_ptr<CrashableStore> store_;
  std::unique_ptr<log::Log> log_;
  std::unique_ptr<eventual::Driver> driver_;
  uint64_t life_ = 0;
  bool is_woken_ = false;
  int64_t down_since_ms_ = 0;
};

class World {
 public:
  explicit World(const Settings& setup);
  ~World();
  World(const World&) = delete;
  World& operator=(const World&) = delete;

  const Settings& setup() const { return setup_; }
  Random& random() { return random_; }
  int64_t now_ms() const { return now_ms_; }
  // A hash of all packets and their times.
  uint64_t trace() const { return trace_; }
  uint64_t bytes_sent() const { return bytes_sent_; }
  void After(int64_t millis, std::function<void()> event);
  void Run(int64_t millis);
  // False if the condition, which is checked after each event, does not hold within the time.
  bool RunUntil(const std::function<bool()>& condition, int64_t millis_max = 60'000);

  Node& node(NodeId id) { return *nodes_.at(id); }
  // The nodes that are not removed.
  std::vector<NodeId> Members() const;
  const placement::ClusterMap& map() const { return *map_; }
  std::vector<NodeId> ReplicasOf(ByteView key) const;

  // The network. A node is suspected 100 ms after it crashed or was cut off.
  void Transmit(NodeId from, NodeId to, Bytes packet);
  bool Suspects(NodeId from, NodeId to) const;
  void Cut(NodeId a, NodeId b);
  void Isolate(NodeId id);
  void Heal() { cuts_.clear(); }
  // Returns the delay of a packet, or nothing to drop it. Null: 2 ms for all.
  std::function<std::optional<int64_t>(NodeId from, NodeId to)> route;
  int64_t queued_ms = 0;  // how long receivers are told that each packet has waited for them

  // The map. Nodes learn of an edit up to `map_delay_ms_max` later.
  void EditMap(const std::function<void(placement::ClusterMap&)>& edit);
  NodeId Join();
  // Restarts the node with an empty disk.
  void Wipe(NodeId id);
  // Stops the node for good and fences it, as `kvctl cluster recover` does.
  void Fence(NodeId id);
  // Restarts the node as with --give-up-lost-slots.
  void GiveUpLostSlots(NodeId id);
  // If set, it is called when the controller removes a node that is down.
  std::function<void()> on_dead_node_removed;
  int64_t map_delay_ms_max = 10;
  // If set, a driver that fails stops its node instead of the test.
  std::function<void(const Error&)> on_failure;
  bool ends_moves = true;

  // Whether every node is up and has the map, and no slot moves or waits to be refilled or erased.
  bool IsSettled();
  // What `kvctl status` would find, for each keyspace.
  std::vector<placement::EventualHealth> Health();
  // Sums over the members that are up.
  eventual::KeyspaceStatus Totals();

  // Requests that run the world until they are answered.
  Result<state::Written> Write(NodeId via, eventual::WriteRequest request);
  Result<state::Written> Put(NodeId via, Bytes key, Bytes value, Level level, Bytes context = {});
  Result<state::Written> Delete(NodeId via, Bytes key, Level level, Bytes context = {});
  Result<std::vector<state::Record>> MultiGet(NodeId via, std::vector<Bytes> keys, Level level);
  Result<state::Record> Get(NodeId via, const Bytes& key, Level level);
  Result<state::ScanPage> Scan(NodeId via, state::ScanRequest request, Level level);
  std::vector<eventual::ReplicaVersion> Inspect(NodeId via, const Bytes& key);
  // Whether all replicas answer and have the same record.
  bool Agree(NodeId via, const Bytes& key);

 private:
  template <typename T>
  Result<T> Await(NodeId via, const std::function<void(eventual::Done<T>)>& start);
  void AddNode(placement::ClusterMap& map);
  void Control();

  const Settings setup_;
  Random random_;
  int64_t now_ms_ = 1'000;
  uint64_t trace_ = 0;
  uint64_t bytes_sent_ = 0;
  std::shared_ptr<const placement::ClusterMap> map_;
  std::map<std::pair<NodeId, NodeId>, int64_t> cuts_;  // since when
  std::multimap<int64_t, std::function<void()>> events_;
  std::map<NodeId, std::unique_ptr<Node>> nodes_;
  std::unique_ptr<MapLeader> leader_;
};

// The live values of a record, sorted.
std::vector<Bytes> ValuesOf(const state::Record& record);

}  // namespace metaring::sim::eventual_world

#endif  // METARING_TESTS_SIM_EVENTUAL_WORLD_H_
