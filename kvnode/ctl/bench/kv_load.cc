// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/bench/kv_load.h"

#include <fmt/compile.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <deque>
#include <latch>
#include <map>
#include <utility>
#include <vector>

#include "kvnode/base/mutex.h"
#include "kvnode/base/random.h"
#include "kvnode/ctl/lanes.h"

namespace metaring::ctl {
namespace {

// 40 bytes.
Bytes KeyOf(uint64_t number) {
  return fmt::format(FMT_COMPILE("{}{:028}"), kKvLoadPrefix, number);
}

using KeyPairs = std::vector<std::pair<uint64_t, uint64_t>>;

// What transactions write in turn. No key is in two pairs, so that none waits for another.
Result<KeyPairs> PairKeys(client::RemoteKv& kv, KvPhase phase, uint64_t keys) {
  constexpr uint64_t kPairedKeysMax = 1 << 20;
  KeyPairs pairs;
  if (phase != KvPhase::kTxn && phase != KvPhase::kTxnAcross) return pairs;
  const client::KeySlots slots = kv.slots();
  if (slots.count == 0) return Fail(ErrorCode::kUnavailable, "no node returned the cluster map");
  const bool together = phase == KvPhase::kTxn;
  std::map<SlotId, uint64_t> single;
  for (uint64_t key = 0; key < std::min(keys, kPairedKeysMax); ++key) {
    const SlotId slot = slots.Of(KeyOf(key));
    const auto other = together ? single.find(slot) : single.begin();
    if (other == single.end() || (other->first == slot) != together) {
      single.emplace(slot, key);
      continue;
    }
    pairs.emplace_back(other->second, key);
    single.erase(other);
  }
  if (!pairs.empty()) return pairs;
  return Fail(ErrorCode::kInvalidArgument,
              fmt::format("--keys: no two of {} keys lie in {}", keys,
                          together ? "one slot" : "different slots; is the placement \"key\"?"));
}

// What all chains share. Thread-safe.
class Load {
 public:
  Load(client::RemoteKv& kv, KvPhase phase, const KvLoadOptions& options, KeyPairs pairs)
      : kv_(kv),
        phase_(phase),
        options_(options),
        pairs_(std::move(pairs)),
        began_(MonotonicNanosNow()) {}

  client::RemoteKv& kv() const { return kv_; }
  KvPhase phase() const { return phase_; }
  const KvLoadOptions& options() const { return options_; }
  const KeyPairs& pairs() const { return pairs_; }
  uint64_t began() const { return began_; }

  // The number of the next operation, if there is to be one.
  std::optional<uint64_t> Next(uint64_t now) {
    if (failed_.load(std::memory_order_relaxed)) return std::nullopt;
    const bool timed = options_.operations == 0;
    if (timed && now - began_ >= options_.seconds * 1'000'000'000ULL) {
      return std::nullopt;
    }
    const uint64_t number = next_.fetch_add(1, std::memory_order_relaxed);
    if (!timed && number >= options_.operations) return std::nullopt;
    return number;
  }

  void Fail(Error error) {
    const MutexLock lock(mutex_);
    if (!error_) error_ = std::move(error);
    failed_.store(true, std::memory_order_relaxed);
  }
  std::optional<Error> error() const {
    const MutexLock lock(mutex_);
    return error_;
  }

 private:
  client::RemoteKv& kv_;
  const KvPhase phase_;
  const KvLoadOptions options_;
  const KeyPairs pairs_;
  const uint64_t began_;

  std::atomic<uint64_t> next_{0};
  std::atomic<bool> failed_{false};

  mutable Mutex mutex_;
  std::optional<Error> error_ GUARDED_BY(mutex_);
};

// One operation after the other. Its callbacks follow each other, so it has one caller.
class Chain {
 public:
  Chain(Load& load, std::latch& ended, uint64_t seed) : load_(load), ended_(ended), random_(seed) {
    Bytes& value = value_.value;
    value.resize(load.options().value_bytes);
    for (char& c : value) c = static_cast<char>(random_.Next());
  }

  void Begin() { BeginAt(MonotonicNanosNow()); }

  const Histogram& reads() const { return reads_; }
  const Histogram& writes() const { return writes_; }

 private:
  void BeginAt(uint64_t now) {
    const auto number = load_.Next(now);
    if (!number) return ended_.count_down();
    began_ = now;
    const uint64_t keys = load_.options().keys;
    switch (load_.phase()) {
      case KvPhase::kPut:
        return Put(*number % keys);
      case KvPhase::kGet:
        return Get(random_.Below(keys));
      case KvPhase::kMix: {
        const bool read = random_.Below(100) < load_.options().read_percent;
        return read ? Get(random_.Below(keys)) : Put(random_.Below(keys));
      }
      case KvPhase::kCreate:
        return Create(keys + *number);
      case KvPhase::kTxn:
      case KvPhase::kTxnAcross: {
        const auto [first, second] = load_.pairs()[*number % load_.pairs().size()];
        return Transact(PutsOf({first, second}));
      }
      case KvPhase::kDelete:
        load_.kv().Delete(KeyOf(*number % keys), std::nullopt, Deadline(),
                          [this](const Result<bool>& existed) { End(existed, writes_); });
        return;
    }
  }

  void Put(uint64_t key) {
    load_.kv().Put(KeyOf(key), value_, std::nullopt, Deadline(),
                   [this](const Result<uint64_t>& version) { End(version, writes_); });
  }

  state::Transaction PutsOf(std::initializer_list<uint64_t> keys) const {
    state::Transaction transaction;
    for (const uint64_t key : keys) {
      state::Op& op = transaction.then_ops.emplace_back();
      op.key = KeyOf(key);
      op.value = value_.value;
    }
    return transaction;
  }

  void Create(uint64_t key) {
    state::Transaction transaction = PutsOf({key});
    state::Compare& absent = transaction.compares.emplace_back();
    absent.kind = state::Compare::Kind::kAbsent;
    absent.key = KeyOf(key);
    Transact(std::move(transaction));
  }

  void Transact(state::Transaction transaction) {
    load_.kv().Transact(
        std::move(transaction), Deadline(), [this](const Result<state::TransactReply>& reply) {
          if (reply && !reply->succeeded) {
            return End(
                Status(Fail(ErrorCode::kExists, "create: keys from an earlier run still exist")),
                writes_);
          }
          End(reply, writes_);
        });
  }

  void Get(uint64_t key) {
    load_.kv().Get(
        KeyOf(key), Deadline(), [this](const Result<std::optional<client::Record>>& record) {
          if (record && !*record) {
            return End(
                Status(Fail(ErrorCode::kNotFound, "a benchmark key was deleted during the run")),
                reads_);
          }
          End(record, reads_);
        });
  }

  client::RemoteKv::TimePoint Deadline() const { return load_.kv().cluster().DefaultDeadline(); }

  template <typename T>
  void End(const Result<T>& result, Histogram& latency) {
    const uint64_t now = MonotonicNanosNow();
    if (result) {
      latency.Record(now - began_);
    } else {
      load_.Fail(result.error());
    }
    BeginAt(now);
  }

  Load& load_;
  std::latch& ended_;
  Random random_;
  state::Encoded value_;
  uint64_t began_ = 0;
  Histogram reads_;
  Histogram writes_;
};

}  // namespace

Result<KvLoadResult> RunKvLoad(client::RemoteKv& kv, KvPhase phase, const KvLoadOptions& options) {
  ASSIGN_OR_RETURN(KeyPairs pairs, PairKeys(kv, phase, options.keys));
  Load load(kv, phase, options, std::move(pairs));
  std::latch ended(options.in_flight);
  std::deque<Chain> chains;
  for (uint32_t i = 0; i < options.in_flight; ++i) {
    chains.emplace_back(load, ended, options.seed + i);
  }
  for (Chain& chain : chains) chain.Begin();
  ended.wait();
  KvLoadResult result;
  result.seconds = static_cast<double>(MonotonicNanosNow() - load.began()) / 1e9;
  if (const auto error = load.error()) return Fail(*error);
  for (const Chain& chain : chains) {
    result.reads.Merge(chain.reads());
    result.writes.Merge(chain.writes());
  }
  result.ops = result.reads.count() + result.writes.count();
  return result;
}

}  // namespace metaring::ctl
