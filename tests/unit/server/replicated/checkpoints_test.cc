// SPDX-License-Identifier: Apache-2.0
//
// Checkpoints of a keyspace over many slots of a node that leads them all, while many threads write
// to it.
#include "kvnode/server/replicated/checkpoints.h"

#include <gtest/gtest.h>

#include <atomic>
#include <thread>
#include <vector>

#include "kvnode/base/random.h"
#include "kvnode/server/replicated/replicated_kv.h"
#include "tests/unit/server/alone_replicas.h"

namespace metaring::server {
namespace {

using state::CheckpointId;
using state::Op;

constexpr uint32_t kCheckpointRing = 64;
constexpr int kPurses = 10;
constexpr int64_t kPurse = 1'000;
constexpr std::chrono::seconds kIdle{600};

Op AddOf(const Bytes& key, int64_t delta) {
  Op op;
  op.kind = Op::Kind::kAdd;
  op.key = key;
  op.delta = delta;
  return op;
}

class CheckpointsTest : public testing::Test {
 protected:
  static Bytes Purse(uint64_t number) { return "purse-" + std::to_string(number); }
  void Put(const Bytes& key, const Bytes& value) {
    const auto put = kv_.Put(key, {value, state::Codec::kNone}, std::nullopt);
    ASSERT_TRUE(put) << put.error().message;
  }
  CheckpointId Begin(std::chrono::seconds idle = kIdle) {
    const auto id = kv_.BeginCheckpoint(idle);
    EXPECT_TRUE(id) << id.error().message;
    return id.value_or(CheckpointId());
  }
  std::map<Bytes, Bytes> ContentAt(std::optional<CheckpointId> at) {
    std::map<Bytes, Bytes> content;
    state::ScanRequest request;
    do {
      const auto page = kv_.Scan(request, std::nullopt, {ReadMode::kReadIndex, at});
      EXPECT_TRUE(page) << page.error().message;
      if (!page) break;
      for (const auto& item : page->items) content[item.key] = item.record.value;
      request.cursor = page->cursor;
    } while (!request.cursor.empty());
    return content;
  }
  ErrorCode CodeAt(CheckpointId at) {
    const auto read = kv_.Get("a", {ReadMode::kReadIndex, at});
    return read ? ErrorCode::kInternal : read.error().code;
  }

  // Money goes from purse to purse in any slots; and of two writes the second waits for the first.
  void Spend(uint64_t seed) {
    Random random(seed);
    for (uint64_t i = 0; !stop_; ++i) {
      const Bytes from = Purse(random.Below(kPurses));
      const Bytes to = Purse(random.Below(kPurses));
      if (from == to) continue;
      state::Transaction transfer;
      const auto sum = static_cast<int64_t>(random.Below(100));
      transfer.then_ops = {AddOf(from, -sum), AddOf(to, sum)};
      (void)kv_.Transact(transfer);
      const Bytes name = std::to_string(seed) + "-" + std::to_string(i);
      Put("first-" + name, "");
      Put("second-" + name, "");
    }
  }

  AloneReplicas replicas_{kCheckpointRing};
  const ReplicatedKv kv_{replicas_.parts(),
                         AloneReplicas::KeyspaceOf("ks", 5, placement::Placement::kKey)};
  std::atomic<bool> stop_{false};
};

TEST_F(CheckpointsTest, ReadsAreOfThatMoment) {
  for (int i = 0; i < 100; ++i) Put(std::to_string(i), "old");
  const auto before = ContentAt(std::nullopt);
  const CheckpointId id = Begin();
  for (int i = 50; i < 150; ++i) Put(std::to_string(i), "new");
  EXPECT_EQ(ContentAt(id), before);
  const std::vector<Bytes> keys{"0", "99", "100"};
  const auto records = kv_.MultiGet(keys, {ReadMode::kLease, id});
  ASSERT_TRUE(records) << records.error().message;
  EXPECT_EQ((*records)[1]->value, "old");
  EXPECT_FALSE((*records)[2]);
  ASSERT_TRUE(kv_.RenewCheckpoint(id));
  ASSERT_TRUE(kv_.EndCheckpoint(id));
  EXPECT_EQ(CodeAt(id), ErrorCode::kNotFound);
  EXPECT_FALSE(kv_.RenewCheckpoint(id));
}

TEST_F(CheckpointsTest, NothingIsInItByHalf) {
  for (int i = 0; i < kPurses; ++i) Put(Purse(i), state::EncodeI64(kPurse));
  std::vector<std::jthread> spenders;
  for (uint64_t i = 0; i < 4; ++i) spenders.emplace_back([this, i] { Spend(i); });
  for (int round = 0; round < 10; ++round) {
    const Bytes answered = "answered-" + std::to_string(round);
    Put(answered, "");
    const CheckpointId id = Begin();
    std::map<Bytes, Bytes> content = ContentAt(id);
    EXPECT_TRUE(content.contains(answered));
    int64_t sum = 0;
    for (int i = 0; i < kPurses; ++i) {
      sum += state::DecodeI64(content[Purse(i)]).value_or(-1);
    }
    EXPECT_EQ(sum, kPurses * kPurse);
    for (const auto& [key, value] : content) {
      if (!key.starts_with("second-")) continue;
      EXPECT_TRUE(content.contains("first-" + key.substr(7))) << key;
    }
    EXPECT_TRUE(kv_.EndCheckpoint(id));
  }
  stop_ = true;
}

TEST_F(CheckpointsTest, OneThatNobodyUsesIsEnded) {
  Put("a", "1");
  const CheckpointId used = Begin();
  const CheckpointId left = Begin(std::chrono::seconds(0));
  // One look is for all slots.
  while (CodeAt(left) != ErrorCode::kNotFound) {
    replicas_.parts().leftovers.Look(0);
    std::this_thread::yield();
  }
  const auto read = kv_.Get("a", {ReadMode::kReadIndex, used});
  EXPECT_TRUE(read) << read.error().message;
}

TEST(WriteGate, HoldsAKeyspaceAndLetsItGo) {
  const SystemClock clock;
  WriteGate gate(clock);
  const KeyspaceId keyspace(1);
  auto pass = std::make_unique<WriteGate::Pass>(gate.Enter(keyspace));
  std::atomic<bool> is_held{false};
  std::atomic<bool> is_in{false};
  std::jthread holder([&] {
    gate.Hold(keyspace, CheckpointId(1), std::chrono::hours(1));  // waits for `pass`
    is_held = true;
  });
  (void)gate.Enter(KeyspaceId(2));  // of another one nobody waits
  pass.reset();
  holder.join();
  EXPECT_TRUE(is_held);
  std::jthread writer([&] {
    const WriteGate::Pass late = gate.Enter(keyspace);
    is_in = true;
  });
  EXPECT_FALSE(is_in);
  gate.Hold(keyspace, CheckpointId(1), std::chrono::nanoseconds(0));
  writer.join();
  EXPECT_TRUE(is_in);
}

TEST(WriteGate, ACheckpointEndsOnlyItsOwnHold) {
  constexpr std::chrono::nanoseconds kTime = std::chrono::milliseconds(50);
  const SystemClock clock;
  WriteGate gate(clock);
  const int64_t began_ns = clock.MonotonicNanos();
  gate.Hold(KeyspaceId(1), CheckpointId(1), kTime);
  gate.Hold(KeyspaceId(1), CheckpointId(2), std::chrono::hours(1));
  gate.Hold(KeyspaceId(1), CheckpointId(2), {});
  (void)gate.Enter(KeyspaceId(1));
  EXPECT_GE(clock.MonotonicNanos() - began_ns, kTime.count());
}

TEST(WriteGate, StaysOpenForAsLongAsItWasHeld) {
  constexpr std::chrono::nanoseconds kTime = std::chrono::milliseconds(50);
  const SystemClock clock;
  WriteGate gate(clock);
  const int64_t began_ns = clock.MonotonicNanos();
  gate.Hold(KeyspaceId(1), CheckpointId(1), kTime);
  gate.Hold(KeyspaceId(2), CheckpointId(2), std::chrono::hours(1));
  gate.AwaitTurn(KeyspaceId(1));
  EXPECT_GE(clock.MonotonicNanos() - began_ns, 2 * kTime.count());
}

TEST(CheckpointPauses, OverlappingPausesDelayAWriteByTheLongestAtMost) {
  CheckpointPauses pauses;
  pauses.Set(CheckpointId(1), 100, std::chrono::nanoseconds(10));
  EXPECT_EQ(pauses.EndFor(102), 110);
  pauses.Set(CheckpointId(2), 108, std::chrono::nanoseconds(40));
  pauses.Set(CheckpointId(3), 140, std::chrono::nanoseconds(20));
  EXPECT_EQ(pauses.EndFor(102), 142);
  EXPECT_TRUE(pauses.IsPaused(159));
  EXPECT_FALSE(pauses.IsPaused(160));
}

TEST(WriteGate, OpensByItself) {
  const SystemClock clock;
  WriteGate gate(clock);
  gate.Hold(KeyspaceId(1), CheckpointId(1), std::chrono::milliseconds(1));
  (void)gate.Enter(KeyspaceId(1));
}

}  // namespace
}  // namespace metaring::server
