// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/eventual/world.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdio>

#include "kvnode/base/check.h"
#include "kvnode/placement/allocation.h"
#include "kvnode/placement/eventual_move.h"
#include "kvnode/placement/eventual_ring.h"
#include "kvnode/placement/fence.h"
#include "tests/sim/eventual/map_leader.h"
#include "tests/sim/store_medium.h"

namespace metaring::sim::eventual_world {
namespace {

constexpr int64_t kSuspectAfterMillis = 100;
constexpr int64_t kControlMillis = 100;
constexpr int64_t kWallAtStartMillis = 1'800'000'000'000;

template <typename T>
T Must(Result<T> result) {
  if (!result) std::fprintf(stderr, "%s\n", result.error().message.c_str());
  CHECK(result);
  return std::move(*result);
}

}  // namespace

class CrashableStore final : public store::Store {
 public:
  Result<std::unique_ptr<store::View>> NewView() const override {
    return medium->store().NewView();
  }
  Result<std::unique_ptr<store::Txn>> Begin() override { return medium->store().Begin(); }
  uint64_t applied() const override { return medium->store().applied(); }
  uint64_t flushed() const override { return medium->flushed(); }
  Status Flush() override {
    medium->BeginFlush();
    medium->EndFlush();
    return {};
  }
  store::Usage usage() const override { return {.disk_full = full}; }

  std::unique_ptr<StoreMedium> medium = NewMemoryMedium();
  bool full = false;
};

eventual::Options QuickOptions() {
  return {.skew_max_ms = 200,
          .request_timeout_ms = 1'000,
          .resend_ms = 100,
          .replay_age_max_ms = 3'000,
          .tombstone_age_min_ms = 100,
          .anti_entropy_interval_ms = 600};
}

Node::Node(World& world, NodeId id) : world_(world), id_(id) {
  ReplaceDisk();
}

Node::~Node() = default;

void Node::ReplaceDisk() {
  disk_ = std::make_unique<SimDisk>();
  store_ = std::make_unique<CrashableStore>();
  gives_up_lost_slots = false;
}

store::Store& Node::store() {
  return *store_;
}

void Node::SetFull(bool full) {
  store_->full = full;
}

StoreCopy Node::CopyStore() {
  StoreCopy copy{store_->applied()};
  const auto view = Must(store_->NewView());
  const auto cursor = view->NewCursor();
  for (cursor->Seek("", {}); cursor->Valid(); cursor->Next()) {
    copy.rows.emplace_back(cursor->key(), cursor->value());
  }
  return copy;
}

void Node::StartFrom(const StoreCopy& copy) {
  Crash();
  ReplaceDisk();
  if (copy.applied > 0) {
    const auto txn = Must(store_->Begin());
    for (const auto& [key, value] : copy.rows) txn->Put(key, value);
    txn->Commit(copy.applied);
  }
  CHECK(store_->Flush());
  Start();
}

void Node::Send(NodeId to, Bytes packet) {
  CHECK(packet.size() <= eventual::kPacketBytesMax);
  world_.Transmit(id_, to, std::move(packet));
}

bool Node::IsReachable(NodeId node) const {
  return !world_.Suspects(id_, node);
}

void Node::StartSync(log::Lsn end) {
  const auto delay = static_cast<int64_t>(world_.random().Below(sync_ms_max));
  world_.After(1 + sync_ms_max / 2 + delay / 2, [this, end, life = life_] {
    if (life != life_) return;
    CHECK(log_->Sync(end));
    Wake();
  });
}

Error Node::LevelUnmet(Level, uint32_t needed, uint32_t alive, bool maybe_applied) const {
  return {maybe_applied ? ErrorCode::kUnknownOutcome : ErrorCode::kUnavailable,
          fmt::format("needed {}, alive {}", needed, alive)};
}

int64_t Node::WallNanos() const {
  return (kWallAtStartMillis + world_.now_ms() + clock_offset_ms) * 1'000'000;
}

int64_t Node::MonotonicNanos() const {
  return world_.now_ms() * 1'000'000;
}

void Node::Start() {
  if (is_up()) return;
  log_ = Must(log::OpenLog(*disk_, {.segment_bytes = 2 << 20, .mends_damage = true}));
  eventual::Options options = world_.setup().options;
  options.gives_up_lost_slots = gives_up_lost_slots;
  driver_ = Must(
      eventual::Driver::Open({id_, *this, *this, *log_, *store_, world_.random().Next()}, options));
  driver_->SetMap(map_);
  Wake();
  TickAfter(life_);
}

void Node::TickAfter(uint64_t life) {
  world_.After(eventual::kPollIntervalMillis, [this, life] {
    if (life != life_) return;
    Poll();
    if (life != life_) return;
    if (flushes && world_.random().OneIn(50)) CHECK(store_->Flush());
    TickAfter(life);
  });
}

void Node::Crash() {
  if (!is_up()) return;
  ++life_;
  is_woken_ = false;
  down_since_ms_ = world_.now_ms();
  driver_.reset();
  disk_->Crash(world_.random());
  log_.reset();
  store_->medium->Crash();
}

void Node::Wake() {
  if (!is_up() || std::exchange(is_woken_, true)) return;
  world_.After(0, [this, life = life_] {
    if (life != life_) return;
    is_woken_ = false;
    Poll();
  });
}

void Node::Poll() {
  const Result<bool> has_more = driver_->Poll();
  if (!has_more && world_.on_failure) {
    Crash();
    return world_.on_failure(has_more.error());
  }
  if (Must(has_more)) world_.After(1, [this] { Wake(); });
}

void Node::Tell(std::shared_ptr<const placement::ClusterMap> map) {
  if (map_ && map->epoch <= map_->epoch) return;
  map_ = std::move(map);
  if (is_up()) driver_->SetMap(map_);
  Wake();
}

World::World(const Settings& setup)
    : setup_(setup), random_(setup.seed), leader_(std::make_unique<MapLeader>()) {
  placement::ClusterMap first;
  first.cluster_id = std::string(32, 'a');
  first.ring_size = setup.ring_size;
  first.version = setup.version;
  for (uint32_t i = 0; i < setup.nodes; ++i) AddNode(first);
  first.tokens = placement::AllocateTokens(first);
  placement::KeyspaceInfo& keyspace = first.keyspaces.emplace_back();
  keyspace.name = "data";
  keyspace.id = kKeyspace;
  keyspace.options.mode = placement::Mode::kEventual;
  keyspace.options.replicas = setup.replicas;
  keyspace.options.conflict = setup.conflict;
  first.keyspace_id_next = KeyspaceId(kKeyspace.value() + 1);
  placement::PlaceEventualKeyspaces(first);
  first.epoch = 1;
  map_ = std::make_shared<placement::ClusterMap>(std::move(first));
  for (const auto& [id, each] : nodes_) {
    each->Tell(map_);
    each->Start();
  }
  Control();
  // Until the nodes have accepted each other's marks (rollback.h).
  if (setup.version >= placement::kClusterVersion3) Run(2 * eventual::kPollIntervalMillis + 10);
}

World::~World() = default;

void World::AddNode(placement::ClusterMap& map) {
  placement::ClusterNode& added = map.nodes.emplace_back();
  added.id = NodeId(map.nodes.size());
  added.name = added.address = added.peer_address = fmt::format("node{}", added.id.value());
  nodes_[added.id] = std::make_unique<Node>(*this, added.id);
}

void World::After(int64_t millis, std::function<void()> event) {
  events_.emplace(now_ms_ + millis, std::move(event));
}

void World::Run(int64_t millis) {
  RunUntil([] { return false; }, millis);
}

bool World::RunUntil(const std::function<bool()>& condition, int64_t millis_max) {
  const int64_t end = now_ms_ + millis_max;
  while (!condition()) {
    if (events_.begin()->first > end) {
      now_ms_ = end;
      return false;
    }
    const auto event = events_.extract(events_.begin());
    now_ms_ = event.key();
    event.mapped()();
  }
  return true;
}

std::vector<NodeId> World::Members() const {
  std::vector<NodeId> members;
  for (const placement::ClusterNode& each : map_->nodes) {
    if (each.state != placement::NodeState::kRemoved) members.push_back(each.id);
  }
  return members;
}

std::vector<NodeId> World::ReplicasOf(ByteView key) const {
  const SlotId slot = placement::SlotOf(map_->keyspaces.front(), key, map_->ring_size);
  return placement::EventualRing(*map_).Of(kKeyspace, slot).All();
}

void World::Transmit(NodeId from, NodeId to, Bytes packet) {
  trace_ = Xxh3(packet, trace_ + static_cast<uint64_t>(now_ms_));
  bytes_sent_ += packet.size();
  const std::optional<int64_t> delay = route ? route(from, to) : 2;
  if (!delay || cuts_.contains({from, to})) return;
  After(*delay, [this, from, to, bytes = std::move(packet)] {
    if (!node(to).is_up()) return;
    node(to).driver().Receive(from, bytes, queued_ms);
    node(to).Wake();
  });
}

bool World::Suspects(NodeId from, NodeId to) const {
  const Node& other = *nodes_.at(to);
  if (!other.is_up() && now_ms_ >= other.down_since_ms() + kSuspectAfterMillis) return true;
  const auto cut = cuts_.find({from, to});
  return cut != cuts_.end() && now_ms_ >= cut->second + kSuspectAfterMillis;
}

void World::Cut(NodeId a, NodeId b) {
  cuts_.try_emplace({a, b}, now_ms_);
  cuts_.try_emplace({b, a}, now_ms_);
}

void World::Isolate(NodeId id) {
  for (const NodeId other : Members()) Cut(id, other);
}

void World::EditMap(const std::function<void(placement::ClusterMap&)>& edit) {
  placement::ClusterMap edited = *map_;
  edit(edited);
  ++edited.epoch;
  map_ = std::make_shared<placement::ClusterMap>(std::move(edited));
  for (const NodeId id : Members()) {
    After(static_cast<int64_t>(random_.Below(map_delay_ms_max)), [this, id, told = map_] {
      if (node(id).is_up()) node(id).Tell(told);
    });
  }
}

NodeId World::Join() {
  EditMap([this](placement::ClusterMap& edited) {
    AddNode(edited);
    edited.tokens = placement::AllocateTokens(edited);
  });
  const NodeId id = map_->nodes.back().id;
  node(id).Tell(map_);
  node(id).Start();
  return id;
}

void World::Wipe(NodeId id) {
  node(id).Crash();
  node(id).ReplaceDisk();
  EditMap([id](placement::ClusterMap& edited) {
    edited.nodes[id.value() - 1].directory_since = edited.epoch + 1;
  });
  node(id).Tell(map_);
  node(id).Start();
}

void World::Fence(NodeId id) {
  node(id).Crash();
  EditMap([id](placement::ClusterMap& edited) { Must(placement::FenceLost(edited, {id})); });
}

void World::GiveUpLostSlots(NodeId id) {
  node(id).Crash();
  node(id).gives_up_lost_slots = true;
  node(id).Start();
}

void World::Control() {
  After(kControlMillis, [this] { Control(); });
  const std::vector<NodeId> members = Members();
  for (const NodeId id : members) {
    if (node(id).is_up() && node(id).map_epoch() < map_->epoch &&
        random_.Below(map_delay_ms_max) < kControlMillis) {
      node(id).Tell(map_);
    }
  }
  const std::optional<placement::ClusterMap> changed = leader_->Step(*this);
  if (!changed) return;
  EditMap([&changed](placement::ClusterMap& edited) { edited = *changed; });
  for (const NodeId id : members) {
    if (placement::FindNode(*map_, id)->state != placement::NodeState::kRemoved) continue;
    if (!node(id).is_up() && on_dead_node_removed) on_dead_node_removed();
    node(id).Crash();
  }
}

std::vector<placement::EventualHealth> World::Health() {
  placement::EventualNodes states;
  for (const NodeId id : Members()) {
    if (!node(id).is_up()) continue;
    placement::EventualNodeState& state = states[id];
    for (const eventual::KeyspaceStatus& each : node(id).driver().status().keyspaces) {
      state.unfilled.Add(each.keyspace, each.unfilled);
    }
  }
  return placement::AssessEventual(*map_, states);
}

bool World::IsSettled() {
  return placement::IsEventualSettled(*map_) && std::ranges::all_of(Members(), [this](NodeId id) {
           if (!node(id).is_up() || node(id).map_epoch() != map_->epoch) return false;
           const eventual::DriverStatus status = node(id).driver().status();
           return !status.holds_stray_data && status.keyspaces.front().slots_filling == 0 &&
                  placement::FindNode(*map_, id)->state != placement::NodeState::kLeaving;
         });
}

eventual::KeyspaceStatus World::Totals() {
  eventual::KeyspaceStatus totals;
  for (const NodeId id : Members()) {
    if (!node(id).is_up()) continue;
    for (const eventual::KeyspaceStatus& each : node(id).driver().status().keyspaces) {
      totals.records += each.records;
      totals.tombstones += each.tombstones;
      totals.hints += each.hints;
      totals.slots_filling += each.slots_filling;
    }
  }
  return totals;
}

template <typename T>
Result<T> World::Await(NodeId via, const std::function<void(eventual::Done<T>)>& start) {
  const auto result = std::make_shared<std::optional<Result<T>>>();
  start([result](Result<T> answer) { *result = std::move(answer); });
  node(via).Wake();
  CHECK(RunUntil([&result] { return result->has_value(); }));
  return std::move(**result);
}

Result<state::Written> World::Write(NodeId via, eventual::WriteRequest request) {
  return Await<state::Written>(via, [&](eventual::Done<state::Written> done) {
    node(via).driver().Write(std::move(request), std::move(done));
  });
}

Result<state::Written> World::Put(NodeId via, Bytes key, Bytes value, Level level, Bytes context) {
  return Write(via, {.target = {kKeyspace, level},
                     .key = std::move(key),
                     .value = std::move(value),
                     .order = {.context = std::move(context)}});
}

Result<state::Written> World::Delete(NodeId via, Bytes key, Level level, Bytes context) {
  return Write(via, {.target = {kKeyspace, level},
                     .key = std::move(key),
                     .order = {.context = std::move(context)}});
}

Result<std::vector<state::Record>> World::MultiGet(NodeId via, std::vector<Bytes> keys,
                                                   Level level) {
  using Records = std::vector<state::Record>;
  return Await<Records>(via, [&](eventual::Done<Records> done) {
    node(via).driver().Read({kKeyspace, level}, std::move(keys), std::move(done));
  });
}

Result<state::Record> World::Get(NodeId via, const Bytes& key, Level level) {
  ASSIGN_OR_RETURN(auto records, MultiGet(via, {key}, level));
  return std::move(records.front());
}

Result<state::ScanPage> World::Scan(NodeId via, state::ScanRequest request, Level level) {
  return Await<state::ScanPage>(via, [&](eventual::Done<state::ScanPage> done) {
    node(via).driver().Scan({kKeyspace, level}, {}, std::move(request), std::move(done));
  });
}

std::vector<eventual::ReplicaVersion> World::Inspect(NodeId via, const Bytes& key) {
  using Versions = std::vector<eventual::ReplicaVersion>;
  return Must(Await<Versions>(via, [&](eventual::Done<Versions> done) {
    node(via).driver().Inspect(kKeyspace, key, std::move(done));
  }));
}

bool World::Agree(NodeId via, const Bytes& key) {
  const std::vector<eventual::ReplicaVersion> versions = Inspect(via, key);
  return std::ranges::all_of(versions, [&versions](const eventual::ReplicaVersion& each) {
    return each.answered && !each.damaged && each.digest == versions.front().digest;
  });
}

std::vector<Bytes> ValuesOf(const state::Record& record) {
  if (record.versions->deleted) return {};
  std::vector<Bytes> values{record.value};
  for (const state::Record& other : record.versions->others) values.push_back(other.value);
  std::ranges::sort(values);
  return values;
}

}  // namespace metaring::sim::eventual_world
