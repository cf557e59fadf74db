// SPDX-License-Identifier: Apache-2.0
#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <utility>

#include "tests/sim/lease_client.h"
#include "tests/sim/lease_outage.h"
#include "tests/sim/load.h"
#include "tests/sim/true_time.h"

namespace metaring::sim {
namespace {

constexpr uint64_t kFirstLeaseClient = 101;
constexpr NodeId kOutageClient{121};

std::string Described(const CounterSeen& seen) {
  return fmt::format("{} of {} by client {} at {}..{} us", seen.how, seen.value,
                     seen.client.value(), seen.begin_ns / 1000, seen.end_ns / 1000);
}

// Empty if the counter never went back and no increment was lost.
std::string ContradictionOfCounter(std::vector<CounterSeen> all) {
  std::ranges::stable_sort(all, {}, &CounterSeen::end_ns);
  std::vector<const CounterSeen*> highest;  // of those that have ended up to each index
  std::set<int64_t> produced;
  for (const CounterSeen& seen : all) {
    if (seen.increments && !produced.insert(seen.value).second) {
      return Described(seen) + " repeats another increment";
    }
    const auto ended = std::ranges::lower_bound(all, seen.begin_ns, {}, &CounterSeen::end_ns);
    if (ended != all.begin()) {
      const CounterSeen& before = *highest.at(static_cast<size_t>(ended - all.begin()) - 1);
      if (before.value > seen.value) return Described(seen) + " follows " + Described(before);
    }
    highest.push_back(highest.empty() || highest.back()->value < seen.value ? &seen
                                                                            : highest.back());
  }
  return {};
}

class LeaseLoad : public Load {
 public:
  LeaseLoad(LoadParts parts, Random& random)
      : parts_(std::move(parts)),
        random_(random.Next()),
        time_(parts_.cluster.time),
        fibers_({.time = &time_}),
        keyspace_({parts_.cluster, static_cast<uint32_t>(parts_.groups.size()), parts_.options,
                   parts_.lease_ns, nullptr, parts_.map},
                  random_.Next()),
        world_{parts_.invariants, keyspace_, fibers_,
               static_cast<int64_t>(800 + random_.Below(300)), parts_.crash},
        outage_(keyspace_, parts_.invariants, kOutageClient, random_.Next()),
        outage_is_due_(parts_.map == nullptr && random_.OneIn(2)) {
    using enum LeaseClient::Kind;
    time_.Attach(fibers_);
    MakeKeys();
    std::vector kinds{kWriter, kWriter, kReader};
    if (random_.OneIn(2)) kinds.push_back(kWriter);
    if (random_.OneIn(2)) kinds.push_back(kWithoutSession);
    for (const LeaseClient::Kind kind : kinds) {
      clients_.push_back(std::make_unique<LeaseClient>(
          world_, NodeId(kFirstLeaseClient + clients_.size()), kind, random_.Next()));
    }
  }
  ~LeaseLoad() override {
    LeaseLoad::Stop();
    outage_.Stop();
    for (const auto& client : clients_) client->Disconnect();
    keyspace_.End();
    while (fibers_.live() > 0 || !keyspace_.AllOver()) parts_.cluster.time.RunOne();
  }
  LeaseLoad(const LeaseLoad&) = delete;
  LeaseLoad& operator=(const LeaseLoad&) = delete;
  LeaseLoad(LeaseLoad&&) = delete;
  LeaseLoad& operator=(LeaseLoad&&) = delete;

  void Start() override {
    for (const auto& client : clients_) fibers_.Spawn([&each = *client] { each.Run(); });
  }
  void Heal() override {
    world_.healed_at_ns = parts_.cluster.time.now_ns();
    keyspace_.Heal();
    keyspace_.SweepLocksSoon();
    for (const auto& client : clients_) client->Heal();
  }
  bool GoesOn() const override { return world_.IsCalmAt(parts_.cluster.time.now_ns()); }
  int64_t longest_call_ns() const override { return world_.longest_ns; }
  void Stop() override {
    for (const auto& client : clients_) client->Stop();
  }
  // The clients then vanish without leaving, and every node has to forget their sessions.
  bool IsOver() override {
    if (fibers_.live() > 0) return false;
    for (const auto& client : clients_) client->Disconnect();
    if (std::exchange(outage_is_due_, false)) {
      fibers_.Spawn([this] { outage_.Run(); });
      return false;
    }
    return keyspace_.idle() && std::ranges::all_of(parts_.cluster.nodes, [&](const auto& node) {
             const std::shared_ptr<SimServer> server = keyspace_.At(node.first);
             return server == nullptr || server->lease_tables().usage().bytes == 0;
           });
  }
  void Judge() override {
    for (const auto& [key, seen] : world_.seen) {
      const std::string wrong = ContradictionOfCounter(seen);
      if (!wrong.empty()) return parts_.invariants.Fail(fmt::format("{}: {}", key, wrong));
    }
    if (world_.cache_hits == 0) parts_.invariants.Fail("no read was served under a lease");
  }
  uint64_t operations() const override {
    uint64_t count = 0;
    for (const auto& [key, seen] : world_.seen) count += seen.size();
    return count;
  }

 private:
  // One directory in each slot.
  void MakeKeys() {
    std::set<SlotId> slots;
    const uint64_t per_directory = 2 + random_.Below(4);
    for (int i = 0; slots.size() < parts_.groups.size(); ++i) {
      const Bytes directory = fmt::format("d{}/", i);
      if (!slots.insert(keyspace_.SlotOf(directory)).second) continue;
      for (uint64_t file = 0; file < per_directory; ++file) {
        world_.keys.push_back(fmt::format("{}{}", directory, file));
      }
    }
  }

  const LoadParts parts_;
  Random random_;
  TrueTime time_;
  fiber::Pool fibers_;
  SimKeyspace keyspace_;
  LeaseWorld world_;
  LeaseOutage outage_;
  bool outage_is_due_;
  std::vector<std::unique_ptr<LeaseClient>> clients_;
};

}  // namespace

std::unique_ptr<Load> NewLeaseLoad(LoadParts parts, Random& random) {
  return std::make_unique<LeaseLoad>(std::move(parts), random);
}

}  // namespace metaring::sim
