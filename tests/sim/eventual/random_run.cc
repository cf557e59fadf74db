// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/eventual/random_run.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <memory>
#include <set>
#include <utility>

#include "kvnode/placement/eventual_move.h"
#include "kvnode/placement/fence.h"
#include "kvnode/placement/node_changes.h"
#include "tests/sim/eventual/key_history.h"
#include "tests/sim/eventual/world.h"

namespace metaring::sim::eventual_world {
namespace {

constexpr int64_t kFaultyMillis = 12'000;
constexpr int64_t kKeyLifeMillis = 300;  // then clients turn to the next key and only read this one
constexpr uint64_t kStampWindowMicros = 400'000;

Settings SettingsFor(uint64_t seed) {
  Random random(seed ^ 0x5e7);
  Settings setup{.seed = seed, .nodes = 3 + static_cast<uint32_t>(random.Below(3)), .ring_size = 6};
  if (seed % 2 == 0) setup.conflict = placement::Conflict::kSiblings;
  setup.options.read_repair = !random.OneIn(3);
  if (random.OneIn(3)) setup.options.hint_bytes_max = random.Below(60);  // hints are lost
  if (random.OneIn(5)) setup.version = placement::kClusterVersion2;
  return setup;
}

class RandomRun {
 public:
  explicit RandomRun(uint64_t seed) : world_(SettingsFor(seed)), random_(world_.random()) {}

  RunReport Run() {
    world_.on_failure = [this](const Error& error) { Report("a node stops: " + error.message); };
    world_.on_dead_node_removed = [this] { last_wipe_ = ++ticks_; };
    world_.map_delay_ms_max = random_.OneIn(2) ? 50 : 600;
    const uint64_t fault_odds = random_.OneIn(2) ? 25 : 60;
    // Tombstones are purged only between moves, so some runs have few.
    const uint64_t churn_odds = random_.OneIn(2) ? 70 : 500;
    while (world_.now_ms() < kFaultyMillis && report_.failure.empty()) {
      if (random_.OneIn(fault_odds)) InjectFault();
      if (random_.OneIn(churn_odds)) ChangeMembers();
      if (random_.OneIn(2 * churn_odds)) LoseReplicas();
      if (random_.OneIn(150)) GiveUpLostSlots();
      StartRequest();
      world_.Run(static_cast<int64_t>(random_.Below(25)));
    }
    for (const NodeId id : world_.Members()) {
      if (!world_.node(id).is_up()) continue;
      report_.tombstones_purged += world_.node(id).driver().status().counters.tombstones_purged;
    }
    if (report_.failure.empty()) Recover();
    if (report_.failure.empty()) CheckFinalState();
    report_.trace = world_.trace();
    report_.map_epochs = static_cast<uint64_t>(world_.map().epoch % placement::kFenceEpochSkip);
    return report_;
  }

 private:
  bool HasSiblings() const { return world_.setup().conflict == placement::Conflict::kSiblings; }
  Level AnyLevel() { return random_.OneIn(2) ? Level::kQuorum : Level(1 + random_.Below(3)); }
  NodeId AnyMember() {
    const std::vector<NodeId> members = world_.Members();
    return members[random_.Below(members.size())];
  }
  void Report(const std::string& failure) {
    if (report_.failure.empty())
      report_.failure = fmt::format("{} ms: {}", world_.now_ms(), failure);
  }

  void InjectFault() {
    const NodeId id = AnyMember();
    const auto duration = static_cast<int64_t>(random_.Below(random_.OneIn(3) ? 2'500 : 300));
    switch (random_.Below(8)) {
      case 0:
      case 1:
        return CrashFor(id, duration);
      case 2:
        if (!random_.OneIn(3)) return;
        for (const NodeId each : world_.Members()) CrashFor(each, 20);
        return;
      case 3:
        random_.OneIn(2) ? world_.Isolate(id) : world_.Cut(id, AnyMember());
        return world_.After(duration, [this] { world_.Heal(); });
      case 4:
        world_.node(id).clock_offset_ms = static_cast<int64_t>(random_.Below(180)) - 90;
        return;
      case 5:
        world_.node(id).sync_ms_max = random_.OneIn(2) ? 4 : 80;
        return;
      default:
        world_.route = [this, odds = 8 + random_.Below(150)](NodeId, NodeId) {
          if (random_.OneIn(2 * odds)) return std::optional<int64_t>();
          return std::optional<int64_t>(1 + random_.Below(random_.OneIn(odds) ? 4'000 : 6));
        };
    }
  }

  void CrashFor(NodeId id, int64_t millis) {
    world_.node(id).Crash();
    world_.After(millis, [this, id] {
      if (placement::FindNode(world_.map(), id)->state != placement::NodeState::kRemoved) {
        world_.node(id).Start();
      }
    });
  }

  bool IsActive(NodeId id) const { return placement::FindNode(world_.map(), id)->IsActive(); }
  // Whether three active nodes are left if one more goes.
  bool HasSpareNode() const {
    return std::ranges::count_if(world_.map().nodes, &placement::ClusterNode::IsActive) > 3;
  }

  // A node that gives up slots would hide a further loss, so none happens until it is done.
  void Wipe(NodeId id) {
    if (gives_up_ && world_.IsSettled()) gives_up_ = false;
    if (gives_up_) return;
    world_.Wipe(id);
    last_wipe_ = ++ticks_;
  }

  void TakeOut(NodeId id) {
    if (!HasSpareNode() || !IsActive(id)) return;
    CrashFor(id, static_cast<int64_t>(random_.Below(4'000)));
    world_.EditMap([id](placement::ClusterMap& map) { placement::MarkOut(map, {id}); });
  }

  // One node misses some writes, and then two others are lost in one way or another.
  void LoseReplicas() {
    CrashFor(AnyMember(), 400);
    world_.After(390, [this] {
      if (is_over_) return;
      Wipe(AnyMember());
      const NodeId id = AnyMember();
      const uint64_t choice = random_.Below(6);
      if (choice == 0) {
        Wipe(id);
      } else if (choice == 1 && HasSpareNode()) {
        world_.Fence(id);
        AcceptLoss();
      } else {
        TakeOut(id);
      }
    });
  }

  void GiveUpLostSlots() {
    const std::set<NodeId> emptied = world_.Health().front().emptied;
    if (emptied.empty()) return;
    world_.GiveUpLostSlots(*std::next(emptied.begin(), random_.Below(emptied.size())));
    gives_up_ = true;
    AcceptLoss();
  }

  void AcceptLoss() {
    excused_before_ = last_wipe_ = ++ticks_;
    for (auto& [key, events] : keys_) {
      for (WriteEvent& event : events) event.binding = kNever;
    }
  }

  void ChangeMembers() {
    const NodeId id = AnyMember();
    const uint64_t choice = random_.Below(6);
    if (choice == 0 && world_.Members().size() < 6) {
      world_.Join();
    } else if (choice == 1 && HasSpareNode() && IsActive(id)) {
      world_.EditMap([id](placement::ClusterMap& map) {
        static_cast<void>(placement::BeginRemoval(map, id, placement::Force::kYes));
      });
    } else if (choice == 2) {
      world_.EditMap([this](placement::ClusterMap& map) {
        map.keyspaces.front().options.replicas =
            random_.OneIn(8) ? 1 : 2 + static_cast<uint32_t>(random_.Below(4));
      });
    } else if (choice == 3) {
      Wipe(id);
    } else if (placement::FindNode(world_.map(), id)->out) {
      world_.EditMap([id](placement::ClusterMap& map) { placement::MarkIn(map, {id}); });
    } else {
      TakeOut(id);
    }
  }

  void StartRequest() {
    const NodeId via = AnyMember();
    if (!world_.node(via).is_up()) return;
    const auto newest = static_cast<uint64_t>(world_.now_ms() / kKeyLifeMillis);
    const Bytes key = fmt::format("key{}", newest - random_.Below(2));
    const uint64_t choice = random_.Below(40);
    if (choice < 10) {
      StartWrite(via, key, nullptr);
    } else if (choice < 24) {
      StartRead(via, key, choice < 18);
    } else if (choice < 39) {
      StartRead(via, fmt::format("key{}", newest - random_.Below(std::min<uint64_t>(newest, 12))),
                false);
    } else {
      StartScan(via);
    }
    world_.node(via).Wake();
  }

  void Check(const Bytes& key, uint64_t called, const state::Record* record) {
    ReadEvent read{.called = called};
    if (record != nullptr) read = {called, ValuesOf(*record), record->version};
    const std::string wrong =
        HasSiblings() ? CheckSiblings(keys_[key], read) : CheckLastWriterWins(keys_[key], read);
    if (!wrong.empty()) Report(fmt::format("{}: {}", key, wrong));
    ++report_.reads_checked;
  }

  void StartRead(NodeId via, const Bytes& key, bool then_writes) {
    const Level level = AnyLevel();
    const auto on_read = [this, key, level, then_writes,
                          called = ++ticks_](Result<std::vector<state::Record>> records) {
      if (!records) return;
      if (level != Level::kOne) Check(key, called, &records->front());
      if (!then_writes || is_over_) return;
      world_.After(1,
                   [this, key, seen = records->front()] { StartWrite(AnyMember(), key, &seen); });
    };
    world_.node(via).driver().Read({kKeyspace, level}, {key}, on_read);
  }

  void StartScan(NodeId via) {
    const auto on_page = [this, called = ++ticks_](Result<state::ScanPage> page) {
      if (!page) return;
      for (const auto& each : keys_) {
        const auto item = std::ranges::find(page->items, each.first, &state::ScanItem::key);
        Check(each.first, called, item == page->items.end() ? nullptr : &item->record);
      }
    };
    world_.node(via).driver().Scan({kKeyspace, Level::kQuorum}, {}, {}, on_page);
  }

  void StartWrite(NodeId via, const Bytes& key, const state::Record* seen) {
    if (!world_.node(via).is_up()) return;
    WriteEvent& event = keys_[key].emplace_back();
    event.called = ++ticks_;
    if (random_.Below(5) < (seen != nullptr ? 2U : 4U)) event.value = fmt::format("v{}", ticks_);
    eventual::WriteRequest request{
        .target = {kKeyspace, AnyLevel()}, .key = key, .value = event.value};
    if (!HasSiblings() || event.value) {
      request.order.stamp_min = world_.node(via).stamp();
      event.stamp_max = request.order.stamp_min + kStampWindowMicros;
      request.order.stamp_max = event.stamp_max;
    }
    if (HasSiblings() && seen != nullptr) {
      request.order.context = seen->versions->context;
      event.replaces = ValuesOf(*seen);
    }
    event.replaces_any = !event.value && request.order.context.empty();
    Send(via, request, event);
  }

  void Send(NodeId via, const eventual::WriteRequest& request, WriteEvent& event) {
    if (!world_.node(via).is_up()) return;
    world_.node(via).driver().Write(request, [this, request, &event](Result<state::Written> done) {
      event.ended = ++ticks_;
      if (done) {
        ++report_.writes_acknowledged;
        event.stamp = done->stamp;
        if (!request.order.replay) event.stamp_max = done->stamp;
        if (request.target.level != Level::kOne && event.called > excused_before_) {
          event.binding = ticks_;
        }
        if (request.target.level == Level::kOne) written_at_one_.push_back(&event);
      } else if (done.error().code != ErrorCode::kUnknownOutcome) {
        // It was surely not applied, so no read may return it.
        if (!request.order.replay) event = {.value = "refused"};
      } else if (request.order.stamp_max && !request.order.replay && !is_over_) {
        eventual::WriteRequest retry = request;
        retry.order.replay = true;
        world_.After(static_cast<int64_t>(random_.Below(1'500)),
                     [this, retry, &event] { Send(AnyMember(), retry, event); });
      }
    });
    world_.node(via).Wake();
  }

  void Recover() {
    is_over_ = true;
    world_.route = nullptr;
    world_.Heal();
    world_.Run(4'000);  // for the delayed packets and the restarts
    for (int seconds = 0; seconds < 40; ++seconds) {
      const eventual::KeyspaceStatus totals = world_.Totals();
      const bool all_are_in =
          std::ranges::none_of(world_.map().nodes, &placement::ClusterNode::out);
      if (all_are_in && world_.IsSettled() && totals.tombstones == 0 && totals.hints == 0) {
        return world_.Run(2 * world_.setup().options.anti_entropy_interval_ms);
      }
      if (seconds % 4 == 3) GiveUpLostSlots();
      world_.Run(1'000);
    }
    const eventual::KeyspaceStatus totals = world_.Totals();
    Report(fmt::format("no rest: settled {}, moving {}, {} filling, {} tombstones, {} hints",
                       world_.IsSettled(), world_.map().eventual.next.has_value(),
                       totals.slots_filling, totals.tombstones, totals.hints));
  }

  void CheckFinalState() {
    // A write at ONE may have been on a disk that was lost.
    for (WriteEvent* event : written_at_one_) {
      if (event->called > last_wipe_) event->binding = event->ended;
    }
    for (const auto& each : keys_) {
      const Bytes& key = each.first;
      if (!world_.Agree(AnyMember(), key)) Report(fmt::format("{}: the replicas differ", key));
      const Result<state::Record> record = world_.Get(AnyMember(), key, Level::kOne);
      if (!record) return Report(record.error().message);
      Check(key, ++ticks_, &*record);
    }
  }

  std::map<Bytes, std::deque<WriteEvent>> keys_;
  World world_;
  Random& random_;
  RunReport report_;
  uint64_t ticks_ = 0;
  std::vector<WriteEvent*> written_at_one_;
  bool gives_up_ = false;        // some node may still be giving up slots
  uint64_t excused_before_ = 0;  // an operator has accepted the loss of earlier writes
  uint64_t last_wipe_ = 0;
  bool is_over_ = false;
};

}  // namespace

RunReport RunRandomly(uint64_t seed) {
  return RandomRun(seed).Run();
}

}  // namespace metaring::sim::eventual_world
