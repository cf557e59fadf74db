// SPDX-License-Identifier: Apache-2.0
//
// Clients put, delete and read a few keys of a keyspace with history, also with TTLs and across
// slots. At the end, each key's history must be exactly what they were told. The invariants check
// that the replicas hold the same bytes all along.
#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <utility>

#include "kvnode/state/history_rows.h"
#include "tests/sim/load.h"
#include "tests/sim/sim_kv.h"
#include "tests/sim/true_time.h"

namespace metaring::sim {
namespace {

using state::ChangeKind;
using state::KeyVersion;

struct HistoryPut {
  enum class Outcome : uint8_t { kUnknown, kDone, kRefused };
  std::vector<Bytes> keys;  // all get the same value
  int64_t ttl_ms = 0;
  int64_t begin_ns = 0;
  int64_t end_ns = 0;
  int64_t deadline_ms_max = 0;  // by the fastest wall clock when the put ended
  Outcome outcome = Outcome::kUnknown;
  uint64_t version = 0;  // kDone: of the first key
};

class HistoryLoad : public Load {
 public:
  HistoryLoad(LoadParts parts, Random& random)
      : parts_(std::move(parts)),
        random_(random.Next()),
        time_(parts_.cluster.time),
        fibers_({.time = &time_}),
        keyspace_({parts_.cluster, static_cast<uint32_t>(parts_.groups.size()), parts_.options,
                   parts_.lease_ns, nullptr, parts_.map},
                  random_.Next()) {
    time_.Attach(fibers_);
    std::vector<int> in_slot(parts_.groups.size());
    for (int i = 0; std::ranges::min(in_slot) < 2; ++i) {
      const Bytes key = fmt::format("{}/key", i);
      if (in_slot[keyspace_.SlotOf(key).value()]++ < 2) keys_.push_back(key);
    }
    for (uint64_t i = 0; i < 4; ++i) {
      clients_.push_back(std::make_unique<SimKv>(keyspace_, NodeId(100 + i), random_.Next()));
    }
  }
  ~HistoryLoad() override {
    stopped_ = true;
    keyspace_.End();
    while (fibers_.live() > 0 || !keyspace_.AllOver()) parts_.cluster.time.RunOne();
  }
  HistoryLoad(const HistoryLoad&) = delete;
  HistoryLoad& operator=(const HistoryLoad&) = delete;
  HistoryLoad(HistoryLoad&&) = delete;
  HistoryLoad& operator=(HistoryLoad&&) = delete;

  void Start() override {
    for (const auto& client : clients_) {
      fibers_.Spawn([this, kv = client.get()] {
        while (!stopped_) Act(*kv);
      });
    }
  }
  void Stop() override { stopped_ = true; }
  uint64_t operations() const override { return puts_.size() + deletes_.size() + reads_; }

  // The last keys have to expire without anybody reading them.
  bool IsOver() override {
    if (fibers_.live() > 0 || !keyspace_.idle()) return false;
    if (histories_.size() == keys_.size()) return true;
    if (!HasTimers()) fibers_.Spawn([this] { ReadHistories(); });
    return false;
  }
  void Judge() override;

 private:
  int64_t Now() const { return parts_.cluster.time.now_ns(); }
  // Clocks drift apart without limit, so a deadline is compared with what they really show.
  std::vector<int64_t> WallClocksMs() const {
    std::vector<int64_t> shown;
    shown.reserve(parts_.cluster.nodes.size());
    for (const auto& [id, node] : parts_.cluster.nodes) {
      shown.push_back(node->clock().WallNanos() / 1'000'000);
    }
    return shown;
  }
  void Act(SimKv& kv);
  void Put(SimKv& kv, std::vector<Bytes> keys);
  void Delete(SimKv& kv, const Bytes& key);
  void Read(SimKv& kv, const Bytes& key);
  bool HasTimers() const;
  void ReadHistories();
  std::string ContradictionOf(const Bytes& key) const;
  bool IsFull(const Bytes& key) const {
    return histories_.at(key).size() == parts_.options.history.keep_versions;
  }
  const KeyVersion* Find(const Bytes& key, const Bytes& value) const {
    const auto found = std::ranges::find(histories_.at(key), value, &KeyVersion::value);
    return found == histories_.at(key).end() ? nullptr : &*found;
  }

  const LoadParts parts_;
  Random random_;
  TrueTime time_;
  fiber::Pool fibers_;
  SimKeyspace keyspace_;
  std::vector<Bytes> keys_;
  std::vector<std::unique_ptr<SimKv>> clients_;
  bool stopped_ = false;
  uint64_t reads_ = 0;
  std::map<Bytes, HistoryPut> puts_;                    // by value
  std::vector<std::pair<Bytes, uint64_t>> deletes_;     // acknowledged, of keys that existed
  std::map<Bytes, std::vector<KeyVersion>> histories_;  // at the end
};

void HistoryLoad::Act(SimKv& kv) {
  fiber::SleepFor(std::chrono::nanoseconds(Lag{0, parts_.lease_ns}.Draw(random_)));
  const Bytes& key = keys_[random_.Below(keys_.size())];
  const Bytes& other = keys_[random_.Below(keys_.size())];
  const uint64_t choice = random_.Below(10);
  if (choice < 3) return Read(kv, key);
  if (choice == 3) return Delete(kv, key);
  if (choice < 6 && other != key) return Put(kv, {key, other});
  Put(kv, {key});
}

void HistoryLoad::Put(SimKv& kv, std::vector<Bytes> keys) {
  const Bytes value = fmt::format("v{}", puts_.size());
  HistoryPut& put = puts_[value];
  put.keys = std::move(keys);
  if (random_.OneIn(2)) put.ttl_ms = 1 + Lag{0, 3 * parts_.lease_ns}.Draw(random_) / 1'000'000;
  state::Transaction transaction;
  // A compare makes the transaction meet keys that are past their deadline.
  if (random_.OneIn(3)) {
    state::Compare& compare = transaction.compares.emplace_back();
    compare.kind = state::Compare::Kind::kAbsent;
    compare.key = put.keys.front();
    if (put.keys.size() > 1)
      transaction.compares.push_back({state::Compare::Kind::kExists, put.keys.back(), 0, {}, {}});
  }
  for (const Bytes& key : put.keys) {
    transaction.then_ops.push_back({.key = key, .value = value, .ttl_ms = put.ttl_ms});
  }
  put.begin_ns = Now();
  const auto reply = kv.Transact(std::move(transaction));
  put.end_ns = Now();
  put.deadline_ms_max = std::ranges::max(WallClocksMs()) + put.ttl_ms + 1;
  if (!reply && reply.error().code == ErrorCode::kUnknownOutcome) return;
  put.outcome =
      reply && reply->succeeded ? HistoryPut::Outcome::kDone : HistoryPut::Outcome::kRefused;
  if (put.outcome != HistoryPut::Outcome::kDone) return;
  put.version = reply->version;
  parts_.invariants.Acknowledged(keyspace_.GroupOf(put.keys.front()), raft::LogIndex(put.version));
}

void HistoryLoad::Delete(SimKv& kv, const Bytes& key) {
  state::Transaction transaction;
  transaction.compares.emplace_back().key = key;
  transaction.then_ops.push_back({.kind = state::Op::Kind::kDelete, .key = key, .value = {}});
  const auto reply = kv.Transact(std::move(transaction));
  if (reply && reply->succeeded) deletes_.emplace_back(key, reply->version);
}

void HistoryLoad::Read(SimKv& kv, const Bytes& key) {
  const int64_t begin_ms_min = std::ranges::min(WallClocksMs());
  const auto record = kv.Get(key, strong::ReadMode::kLease);
  ++reads_;
  if (!record || !*record) return;
  const HistoryPut& put = puts_.at((*record)->value);
  if ((put.ttl_ms != 0) != ((*record)->expires_at_ms != 0)) {
    parts_.invariants.Fail(fmt::format("{} of {} has the wrong TTL", (*record)->value, key));
  }
  if (put.ttl_ms != 0 && put.outcome == HistoryPut::Outcome::kDone &&
      begin_ms_min > put.deadline_ms_max) {
    parts_.invariants.Fail(fmt::format("{} of {} is served after its TTL", (*record)->value, key));
  }
}

bool HistoryLoad::HasTimers() const {
  for (const auto& [id, node] : parts_.cluster.nodes) {
    for (const GroupId first : parts_.groups) {
      const GroupId group = keyspace_.GroupOf(strong::SlotOf(first));
      if (!node->up() || node->engine().reads().Leader(group) != id) continue;
      const state::Scope scope{strong::SlotOf(group), keyspace_.info().id};
      if (state::ReadDueTimers(**node->store().NewView(), scope, 0)->next_ms != 0) return true;
    }
  }
  return false;
}

void HistoryLoad::ReadHistories() {
  for (const Bytes& key : keys_) {
    auto page = clients_.front()->History({.key = key});
    if (!page) return histories_.clear();
    histories_[key] = std::move(page->versions);
  }
  // A read may have settled a transaction that nobody had finished.
  if (HasTimers()) histories_.clear();
}

std::string HistoryLoad::ContradictionOf(const Bytes& key) const {
  const std::vector<KeyVersion>& history = histories_.at(key);
  int64_t later_end_ns = INT64_MAX;  // the earliest end of the acknowledged puts that follow
  for (size_t i = 0; i < history.size(); ++i) {
    const KeyVersion& each = history[i];
    const KeyVersion* const before = i + 1 < history.size() ? &history[i + 1] : nullptr;
    if (before != nullptr && before->version >= each.version) return "versions are out of order";
    if (each.kind != ChangeKind::kPut) {
      if (before == nullptr ? !IsFull(key) : before->kind != ChangeKind::kPut)
        return "a missing key was removed";
      if (each.kind == ChangeKind::kExpire && before != nullptr && before->expires_at_ms == 0) {
        return before->value + " expired without a TTL";
      }
      continue;
    }
    const HistoryPut& put = puts_.at(each.value);
    if (Find(key, each.value) != &each) return each.value + " is there twice";
    if (put.outcome == HistoryPut::Outcome::kRefused) return each.value + " was refused";
    if (put.begin_ns > later_end_ns)
      return each.value + " precedes a put that ended before it began";
    if (put.outcome == HistoryPut::Outcome::kDone)
      later_end_ns = std::min(later_end_ns, put.end_ns);
    for (const Bytes& other : put.keys) {
      if (Find(other, each.value) == nullptr && !IsFull(other))
        return each.value + " is not in " + other;
    }
  }
  const auto is_there = [&](uint64_t version, const Bytes& value) {
    const auto found = std::ranges::find(history, version, &KeyVersion::version);
    return found != history.end() ? found->value == value
                                  : IsFull(key) && version < history.back().version;
  };
  for (const auto& [value, put] : puts_) {
    if (put.outcome != HistoryPut::Outcome::kDone || put.keys.front() != key) continue;
    if (!is_there(put.version, value)) return value + " was acknowledged and is missing";
  }
  for (const auto& [deleted, version] : deletes_) {
    if (deleted == key && !is_there(version, "")) return "an acknowledged delete is missing";
  }
  return {};
}

void HistoryLoad::Judge() {
  for (const Bytes& key : keys_) {
    const std::string wrong = ContradictionOf(key);
    if (!wrong.empty()) parts_.invariants.Fail(fmt::format("the history of {}: {}", key, wrong));
  }
}

}  // namespace

std::unique_ptr<Load> NewHistoryLoad(LoadParts parts, Random& random) {
  return std::make_unique<HistoryLoad>(std::move(parts), random);
}

}  // namespace metaring::sim
