// SPDX-License-Identifier: Apache-2.0
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "kvnode/base/check.h"
#include "tests/sim/load.h"
#include "tests/sim/true_time.h"
#include "tests/sim/txn_client.h"

namespace metaring::sim {
namespace {

constexpr size_t kAccounts = 4;
constexpr size_t kLeftoversShown = 10;  // of each slot
constexpr NodeId kFirstClient{101};
constexpr NodeId kLastLooker{100};

class TxnLoad : public Load {
 public:
  TxnLoad(LoadParts parts, Random& random)
      : parts_(std::move(parts)),
        random_(random.Next()),
        crash_one_in_(50 + random_.Below(1000)),
        time_(parts_.cluster.time),
        fibers_({.time = &time_}),
        keyspace_({parts_.cluster, static_cast<uint32_t>(parts_.groups.size()), parts_.options,
                   parts_.lease_ns, [this](SimNode& node) { StepOf(node); }, parts_.map},
                  random_.Next()),
        world_{.invariants = parts_.invariants, .keyspace = keyspace_} {
    time_.Attach(fibers_);
    MakeKeys();
    const uint64_t clients = 2 + random_.Below(5);
    for (uint64_t i = 0; i < clients; ++i) {
      const NodeId address(kFirstClient.value() + i);
      clients_.push_back(std::make_unique<TxnClient>(world_, address, random_.Next()));
    }
  }
  ~TxnLoad() override {
    Stop();
    keyspace_.End();
    while (fibers_.live() > 0 || !keyspace_.AllOver()) parts_.cluster.time.RunOne();
  }
  TxnLoad(const TxnLoad&) = delete;
  TxnLoad& operator=(const TxnLoad&) = delete;

  void Start() override {
    for (const auto& client : clients_) fibers_.Spawn([&client = *client] { client.Run(); });
  }
  void Stop() override {
    for (const auto& client : clients_) client->Stop();
  }
  void Heal() override { healed_at_ns_ = world_.healed_at_ns = parts_.cluster.time.now_ns(); }
  bool GoesOn() const override {
    return std::ranges::all_of(world_.lists, [this](const Bytes& key) {
      const auto last = world_.last_appends.find(key);
      return last != world_.last_appends.end() && last->second > *healed_at_ns_;
    });
  }
  int64_t longest_call_ns() const override { return world_.longest_ns; }
  uint64_t operations() const override { return world_.seen.size(); }

  // Whoever coordinates has ended, too, so nothing changes any more when everything is read.
  bool IsOver() override {
    if (fibers_.live() > 0 || !keyspace_.idle()) return false;
    if (!knows_) fibers_.Spawn([this] { knows_ = Look(); });
    return knows_;
  }
  void Judge() override;
  std::string Picture() const override;

 private:
  void MakeKeys();
  void StepOf(SimNode& node);
  bool Look();

  const LoadParts parts_;
  Random random_;
  const uint64_t crash_one_in_;  // of the steps of transactions
  TrueTime time_;
  fiber::Pool fibers_;
  SimKeyspace keyspace_;
  TxnWorld world_;
  std::vector<std::unique_ptr<TxnClient>> clients_;
  std::optional<int64_t> healed_at_ns_;
  bool knows_ = false;
  // What there is at last.
  Lists last_;
  std::map<Bytes, int64_t> numbers_;
};

// At least one list is in each slot.
void TxnLoad::MakeKeys() {
  std::vector<bool> has(parts_.groups.size());
  for (int i = 0; std::ranges::count(has, false) > 0; ++i) {
    world_.lists.push_back(fmt::format("list-{}", i));
    has[keyspace_.SlotOf(world_.lists.back()).value()] = true;
  }
  for (size_t i = 0; i < kAccounts; ++i) world_.accounts.push_back(fmt::format("account-{}", i));
}

// Who sends a step, or is to do one, dies: before it, behind it, or before its answer.
void TxnLoad::StepOf(SimNode& node) {
  if (healed_at_ns_ || !random_.OneIn(crash_one_in_)) return;
  parts_.cluster.time.In(Lag{0, 3'000'000}.Draw(random_), [this, &node] {
    if (!healed_at_ns_) parts_.crash(node);
  });
}

// Reads everything that there can be, as any client does. False: something cannot be had yet.
bool TxnLoad::Look() {
  SimKv kv(keyspace_, kLastLooker, random_.Next());
  const auto get = [&](const Bytes& key, const auto& take) {
    const auto record = kv.Get(key, strong::ReadMode::kLease);
    if (record) take(*record);
    return record.has_value();
  };
  const auto get_list = [&](const Bytes& key) {
    return get(key, [&](const auto& record) {
      if (record) last_[key] = ListOf(record);
    });
  };
  const auto get_number = [&](const Bytes& key) {
    return get(key, [&](const auto& record) { numbers_[key] = NumberOf(record); });
  };
  return std::ranges::all_of(world_.lists, get_list) &&
         std::ranges::all_of(world_.accounts, get_number) && get_number(kHighestKey) &&
         std::ranges::all_of(world_.moved,
                             [&](const auto& each) { return get_list(MarkOf(each.first)); });
}

void TxnLoad::Judge() {
  if (const std::string wrong = ContradictionIn(world_.seen, last_); !wrong.empty()) {
    return parts_.invariants.Fail(wrong);
  }
  std::map<Bytes, int64_t> wanted;
  for (const auto& [id, moved] : world_.moved) {
    if (!last_.contains(MarkOf(id))) continue;
    for (const auto& [key, delta] : moved.adds) wanted[key] += delta;
    wanted[kHighestKey] = std::max(wanted[kHighestKey], moved.highest);
  }
  for (const auto& [key, number] : numbers_) {
    if (number == wanted[key]) continue;
    parts_.invariants.Fail(
        fmt::format("{} is {}, and what was done makes it {}", key, number, wanted[key]));
  }
}

std::string TxnLoad::Picture() const {
  std::string picture;
  for (const auto& [id, node] : parts_.cluster.nodes) {
    for (const GroupId group : parts_.groups) {
      if (!node->up() || node->engine().reads().Leader(group) != id) continue;
      const state::Scope scope{strong::SlotOf(group), keyspace_.info().id};
      const auto view = node->store().NewView();
      const auto leftovers = state::ReadLeftovers(**view, scope, kLeftoversShown);
      for (const state::Leftover& each : *leftovers) {
        picture += fmt::format("\n  transaction {}.{:x} of slot {} is {} in slot {} on node {}",
                               each.txn.id.born, each.txn.id.unique, each.txn.home.value(),
                               each.others.empty() ? "prepared" : "committed", scope.slot.value(),
                               id.value());
      }
    }
  }
  return picture;
}

}  // namespace

std::unique_ptr<Load> NewTxnLoad(LoadParts parts, Random& random) {
  return std::make_unique<TxnLoad>(std::move(parts), random);
}

}  // namespace metaring::sim
