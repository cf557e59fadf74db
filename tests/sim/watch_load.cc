// SPDX-License-Identifier: Apache-2.0
#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <memory>
#include <utility>
#include <vector>

#include "kvnode/fiber/now.h"
#include "tests/sim/load.h"
#include "tests/sim/true_time.h"
#include "tests/sim/watch_replayer.h"

namespace metaring::sim {
namespace {

constexpr uint64_t kWatchedWriters = 3;
constexpr size_t kWatchedKeysMin = 12;
constexpr int64_t kCatchUpLeases = 80;  // within which every copy is exact, once nothing is written

// In every other run, the lists are so short and young that watchers fall behind them. In the
// rest, not even a full disk drops a change, so a watch must never fail.
server::ChangeListLimits SomeListLimits(Random& random) {
  if (random.OneIn(2)) return {.full_ns = INT64_MAX};
  return {uint64_t{512} << random.Below(5), int64_t{2'000'000'000} << random.Below(2), 0};
}

class WatchLoad : public Load {
 public:
  WatchLoad(LoadParts parts, Random& random)
      : parts_(std::move(parts)),
        random_(random.Next()),
        limits_(SomeListLimits(random_)),
        time_(parts_.cluster.time),
        fibers_({.time = &time_}),
        keyspace_({parts_.cluster, static_cast<uint32_t>(parts_.groups.size()), parts_.options,
                   parts_.lease_ns, nullptr, parts_.map, limits_},
                  random_.Next()) {
    time_.Attach(fibers_);
    std::vector<bool> has(parts_.groups.size());
    while (keys_.size() < kWatchedKeysMin || std::ranges::count(has, false) > 0) {
      keys_.push_back(fmt::format("{}{}", keys_.size() % 3 == 0 ? "a" : "b", keys_.size()));
      has[keyspace_.SlotOf(keys_.back()).value()] = true;
    }
    const bool is_short = limits_.bytes_max != server::ChangeListLimits().bytes_max;
    for (const char* prefix : {"", "", "a"}) {
      replayers_.push_back(std::make_unique<WatchReplayer>(keyspace_, parts_.invariants,
                                                           NodeId(111 + replayers_.size()), prefix,
                                                           is_short, random_.Next()));
    }
  }
  ~WatchLoad() override {
    Stop();
    StopReplayers();
    keyspace_.End();
    while (fibers_.live() > 0 || !keyspace_.AllOver()) parts_.cluster.time.RunOne();
  }
  WatchLoad(const WatchLoad&) = delete;
  WatchLoad& operator=(const WatchLoad&) = delete;

  void Start() override {
    for (uint64_t i = 0; i < kWatchedWriters; ++i) {
      fibers_.Spawn([this, i] { Write(NodeId(101 + i)); });
    }
    for (const auto& each : replayers_) fibers_.Spawn([&replayer = *each] { replayer.Run(); });
  }
  void Heal() override {
    for (const auto& each : replayers_) each->Hurry();
  }
  void Stop() override { stopped_ = true; }
  bool IsOver() override {
    if (writing_ > 0) return false;
    if (!std::exchange(compares_, true)) fibers_.Spawn([this] { Compare(); });
    return fibers_.live() == 0 && keyspace_.idle();
  }
  void Judge() override {
    if (!difference_.empty()) parts_.invariants.Fail(difference_);
    if (operations() == 0) parts_.invariants.Fail("no watch has had an event");
  }
  uint64_t operations() const override {
    uint64_t events = 0;
    for (const auto& each : replayers_) events += each->events();
    return events;
  }

 private:
  state::Op SomeOp();
  void Write(NodeId address);
  void Compare();
  void StopReplayers() {
    for (const auto& each : replayers_) each->Stop();
  }

  const LoadParts parts_;
  Random random_;
  const server::ChangeListLimits limits_;
  TrueTime time_;
  fiber::Pool fibers_;
  SimKeyspace keyspace_;
  std::vector<Bytes> keys_;
  std::vector<std::unique_ptr<WatchReplayer>> replayers_;
  bool stopped_ = false;
  int writing_ = 0;
  bool compares_ = false;
  std::string difference_ = "the keyspace cannot be scanned";
};

// All values are numbers, so that an add may meet any of them.
state::Op WatchLoad::SomeOp() {
  state::Op op;
  op.key = keys_[random_.Below(keys_.size())];
  const uint64_t choice = random_.Below(4);
  if (choice == 0) {
    op.kind = state::Op::Kind::kDelete;
  } else if (choice == 1) {
    op.kind = state::Op::Kind::kAdd;
    op.delta = 1;
  } else {
    op.value = state::EncodeI64(static_cast<int64_t>(random_.Next()));
  }
  return op;
}

void WatchLoad::Write(NodeId address) {
  ++writing_;
  SimKv kv(keyspace_, address, random_.Next());
  while (!stopped_) {
    state::Transaction transaction;
    for (uint64_t ops = random_.OneIn(2) ? 1 : 2 + random_.Below(4); ops > 0; --ops) {
      transaction.then_ops.push_back(SomeOp());
    }
    const GroupId home = keyspace_.GroupOf(transaction.then_ops.front().key);
    const auto reply = kv.Transact(std::move(transaction));
    if (reply) parts_.invariants.Acknowledged(home, raft::LogIndex(reply->version));
    fiber::SleepFor(std::chrono::nanoseconds(Lag{1, parts_.lease_ns / 3}.Draw(random_)));
  }
  --writing_;
}

// A write whose outcome was unknown may still land, so it scans anew each time.
void WatchLoad::Compare() {
  const std::chrono::nanoseconds lease(parts_.lease_ns);
  SimKv kv(keyspace_, NodeId(100), random_.Next());
  for (const auto end = fiber::Now() + kCatchUpLeases * lease; fiber::Now() < end;) {
    fiber::SleepFor(lease);
    const Result<KeyspaceCopy> all = ScanCopy(kv, "");
    if (!all) continue;
    difference_.clear();
    for (const auto& each : replayers_) difference_ += each->DifferenceTo(*all);
    if (difference_.empty()) break;
  }
  StopReplayers();
}

}  // namespace

std::unique_ptr<Load> NewWatchLoad(LoadParts parts, Random& random) {
  return std::make_unique<WatchLoad>(std::move(parts), random);
}

}  // namespace metaring::sim
