// SPDX-License-Identifier: Apache-2.0
//
// LeaseClient: increments and reads counters as a mount treats files. It caches under read leases,
// buffers increments under write leases, and flushes them with a fence but without a compare, so
// that only the leases protect them. Some clients have no session, and some are paused for longer
// than their term.
#ifndef METARING_TESTS_SIM_LEASE_CLIENT_H_
#define METARING_TESTS_SIM_LEASE_CLIENT_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "tests/sim/invariants.h"
#include "tests/sim/sim_kv.h"
#include "tests/sim/sim_lease_link.h"

namespace metaring::sim {

// A counter had `value` at some time between these two. No later operation may see less.
struct CounterSeen {
  int64_t begin_ns = 0;
  int64_t end_ns = 0;
  int64_t value = 0;
  const char* how = "";
  bool increments = false;  // only one operation may produce each value
  NodeId client = {};
};

struct LeaseWorld {
  Invariants& invariants;
  SimKeyspace& keyspace;
  fiber::Pool& fibers;
  int64_t term_ms = 0;
  std::function<void(SimNode&)> crash = nullptr;
  std::vector<Bytes> keys = {};
  std::map<Bytes, std::vector<CounterSeen>> seen = {};
  std::optional<int64_t> healed_at_ns = std::nullopt;
  int64_t longest_ns = 0;  // of the operations that began when all pauses were over
  uint64_t cache_hits = 0;

  int64_t term_ns() const { return term_ms * lease::kNanosPerMs; }
  // From then on no session has a reason to expire.
  bool IsCalmAt(int64_t at_ns) const {
    return healed_at_ns && at_ns > *healed_at_ns + 4 * term_ns();
  }
};

// One thread; Run is on a fiber.
class LeaseClient {
 public:
  enum class Kind : uint8_t { kWithoutSession, kReader, kWriter };

  LeaseClient(LeaseWorld& world, NodeId address, Kind kind, uint64_t seed);

  void Run();
  void Heal() { link_->Heal(); }
  void Stop() { stops_ = true; }
  // After Stop, when no fiber is left.
  void Disconnect() { link_->Stop(); }

 private:
  struct Counter {
    int64_t value = 0;
    uint64_t version = 0;  // 0: the key is missing
    lease::LeasePtr lease = nullptr;
  };
  struct Buffer {
    lease::LeasePtr lease = nullptr;
    int64_t value = 0;
    std::vector<CounterSeen> increments = {};  // they count once they are flushed
    bool flushing = false;
  };

  int64_t Now() const { return world_.keyspace.parts().cluster.time.now_ns(); }
  const Bytes& AnyKey() { return world_.keys[random_.Below(world_.keys.size())]; }
  void Step();
  // `key`: its leader may be replaced at the same moment.
  void Pause(const Bytes& key);
  void AwaitResume() const;
  void Saw(const Bytes& key, int64_t begin_ns, int64_t value, const char* how, bool increments);

  lease::Holder::Ticket Begin(const Bytes& key, const std::vector<lease::Want>& wants,
                              lease::Holder::Request request, lease::Claim& claim);
  lease::LeasePtr End(const lease::Holder::Ticket& ticket, std::optional<uint64_t> granted);
  std::vector<lease::Want> ReadWants(const Bytes& key);
  std::optional<Counter> Fetch(const Bytes& key, const std::vector<lease::Want>& wants);
  std::optional<Counter> Read(const Bytes& key);
  void List(const Bytes& key);
  Result<SimKv::Granted<state::TransactReply>> Commit(const state::Transaction& transaction,
                                                      const lease::Claim& claim);
  void Increment(const std::vector<Bytes>& keys);
  void IncrementInBuffer(const Bytes& key);
  void Flush(const Bytes& key);
  void Recalled(const lease::LeasePtr& lease);

  LeaseWorld& world_;
  const NodeId address_;
  const Kind kind_;
  Random random_;
  SimKv kv_;
  std::shared_ptr<SimLeaseLink> link_;
  std::map<Bytes, Counter> cache_;
  std::map<Bytes, Buffer> buffers_;
  int64_t paused_until_ns_ = 0;
  bool stops_ = false;
};

}  // namespace metaring::sim

#endif  // METARING_TESTS_SIM_LEASE_CLIENT_H_
