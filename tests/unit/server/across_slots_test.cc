// SPDX-License-Identifier: Apache-2.0
//
// Transactions over several slots of a node that leads them all: what their callers and readers
// see, with many at a time.
#include <gtest/gtest.h>

#include <atomic>
#include <map>
#include <thread>
#include <vector>

#include "kvnode/base/random.h"
#include "kvnode/cluster/groups.h"
#include "kvnode/server/replicated/leftovers.h"
#include "kvnode/server/replicated/replicated_kv.h"
#include "tests/unit/server/alone_replicas.h"

namespace metaring::server {
namespace {

using state::Compare;
using state::Op;
using state::Transaction;

constexpr uint32_t kSlotsOfRing = 256;
constexpr int kAccounts = 8;
constexpr int64_t kBalance = 1'000;

Op NumberOp(Op::Kind kind, Bytes key, int64_t number) {
  Op op;
  op.kind = kind;
  op.key = std::move(key);
  op.delta = number;
  if (kind == Op::Kind::kPut) op.value = state::EncodeI64(number);
  return op;
}

class AcrossSlotsTest : public testing::Test {
 protected:
  static Bytes Account(uint64_t number) { return "account-" + std::to_string(number); }
  void Open() {
    Transaction open;
    for (int i = 0; i < kAccounts; ++i) {
      open.then_ops.push_back(NumberOp(Op::Kind::kPut, Account(i), kBalance));
    }
    const auto opened = kv_.Transact(open);
    ASSERT_TRUE(opened) << opened.error().message;
  }
  // What all accounts have, as one reader sees them.
  int64_t Sum() const {
    std::vector<Bytes> keys;
    for (int i = 0; i < kAccounts; ++i) keys.push_back(Account(i));
    auto records = kv_.MultiGet(keys, ReadMode::kReadIndex);
    // As a client does: writes may go by a read of many slots again and again.
    while (!records && (records.error().code == ErrorCode::kUnavailable ||
                        records.error().code == ErrorCode::kBusy)) {
      records = kv_.MultiGet(keys, ReadMode::kReadIndex);
    }
    EXPECT_TRUE(records) << records.error().message;
    if (!records) return -1;
    int64_t sum = 0;
    for (const auto& record : *records) sum += state::DecodeI64(record->value).value_or(-1);
    return sum;
  }
  int64_t Number(const Bytes& key) const {
    const auto record = kv_.Get(key, ReadMode::kReadIndex);
    EXPECT_TRUE(record) << record.error().message;
    return record && *record ? state::DecodeI64((*record)->value).value_or(-1) : -1;
  }

  AloneReplicas replicas_{kSlotsOfRing};
  const ReplicatedKv kv_{replicas_.parts(),
                         AloneReplicas::KeyspaceOf("ks", 5, placement::Placement::kKey)};
};

TEST_F(AcrossSlotsTest, WhatIsAnsweredIsSeenByTheNextRead) {
  for (int i = 1; i <= 50; ++i) {
    Transaction puts;
    for (const char* key : {"a", "b", "c"}) {
      puts.then_ops.push_back(NumberOp(Op::Kind::kPut, key, i));
    }
    const auto done = kv_.Transact(puts);
    ASSERT_TRUE(done) << done.error().message;
    EXPECT_GT(done->version, 0U);
    EXPECT_EQ(Number("c"), i);
    EXPECT_EQ(Number("a"), i);
    // Nor does a write of one slot go by it.
    Transaction next;
    Compare& compare = next.compares.emplace_back();
    compare.kind = Compare::Kind::kValue;
    compare.key = "b";
    compare.value = state::EncodeI64(i);
    next.then_ops.push_back(NumberOp(Op::Kind::kAdd, "b", 0));
    EXPECT_TRUE(kv_.Transact(next)->succeeded) << i;
  }
}

TEST_F(AcrossSlotsTest, AFailedCompareReadsWhatWasAskedFor) {
  Open();
  Transaction transaction;
  for (int i = 0; i < 4; ++i) {
    Compare& compare = transaction.compares.emplace_back();
    compare.kind = i < 2 ? Compare::Kind::kExists : Compare::Kind::kAbsent;
    compare.key = Account(i);
    transaction.then_ops.push_back(NumberOp(Op::Kind::kAdd, Account(i), 1));
  }
  transaction.else_reads = {Account(3), "none", Account(7)};
  const auto reply = kv_.Transact(transaction);
  ASSERT_TRUE(reply) << reply.error().message;
  EXPECT_FALSE(reply->succeeded);
  EXPECT_EQ(reply->failed_compare, 2U);
  ASSERT_EQ(reply->reads.size(), 3U);
  EXPECT_EQ(reply->reads[0]->value, state::EncodeI64(kBalance));
  EXPECT_FALSE(reply->reads[1]);
  EXPECT_TRUE(reply->reads[2]);
  EXPECT_EQ(Sum(), kAccounts * kBalance);
}

TEST_F(AcrossSlotsTest, ARequestIsDoneOnce) {
  Open();
  Transaction transaction;
  transaction.request_id = state::RequestId{77, 1, 1};
  transaction.then_ops = {NumberOp(Op::Kind::kAdd, Account(0), 5),
                          NumberOp(Op::Kind::kAdd, Account(1), 5)};
  const auto first = kv_.Transact(transaction);
  const auto again = kv_.Transact(transaction);
  ASSERT_TRUE(first && again);
  EXPECT_EQ(first->version, again->version);
  EXPECT_EQ(Sum(), kAccounts * kBalance + 10);
}

// Else clients that lose patience multiply what stands in their way, and it goes on long after its
// cause (`simulate transactions 322` has found it).
TEST_F(AcrossSlotsTest, ARetryWaitsForItsRequestThatIsStillUnderWay) {
  constexpr uint64_t kCopies = 16;
  const auto log_index = [&] { return *kv_.Put(Account(0), {}, std::nullopt); };
  const uint64_t before = log_index();
  Transaction transaction;
  transaction.request_id = state::RequestId{77, 1, 1};
  transaction.then_ops = {NumberOp(Op::Kind::kPut, Account(0), 5),
                          NumberOp(Op::Kind::kAdd, Account(1), 5)};
  const auto all_have_come = std::make_shared<fiber::Baton>();
  replicas_.parts().loop.Post([all_have_come](strong::Engine&) { all_have_come->Wait(); });
  fiber::Pool clients;
  clients.Start("clients");
  for (uint64_t i = 0; i < kCopies; ++i) {
    clients.Spawn([&] { EXPECT_TRUE(kv_.Transact(transaction)); });
  }
  all_have_come->Post();
  clients.Stop();
  EXPECT_EQ(Number(Account(1)), 5);
  EXPECT_LE(log_index() - before, 3U) << "one decision, that it is forgotten, and this put";
}

TEST_F(AcrossSlotsTest, KeysIn128DifferentSlotsCommitTogether) {
  std::map<SlotId, Bytes> keys;
  for (int i = 0; keys.size() < 128; ++i) {
    const Bytes key = "k" + std::to_string(i);
    keys.emplace(*kv_.SlotOf(key), key);
  }
  Transaction wide;
  for (const auto& [slot, key] : keys) wide.then_ops.push_back(NumberOp(Op::Kind::kPut, key, 7));
  const auto reply = kv_.Transact(wide);
  ASSERT_TRUE(reply) << reply.error().message;
  EXPECT_TRUE(reply->succeeded);
  for (const auto& [slot, key] : keys) EXPECT_EQ(Number(key), 7);
}

TEST_F(AcrossSlotsTest, LimitsAreNamed) {
  Transaction wide;
  for (int i = 0; i < 400; ++i) {
    wide.then_ops.push_back(NumberOp(Op::Kind::kPut, "k" + std::to_string(i), i));
  }
  const auto refused = kv_.Transact(wide);
  ASSERT_FALSE(refused);
  EXPECT_EQ(refused.error().code, ErrorCode::kInvalidArgument);
  EXPECT_NE(refused.error().message.find("128 slots"), std::string::npos);
  Transaction text;
  text.then_ops = {NumberOp(Op::Kind::kPut, "n", 1), NumberOp(Op::Kind::kPut, "text", 1)};
  text.then_ops[1].value = "no number";
  ASSERT_TRUE(kv_.Transact(text));
  text.then_ops = {NumberOp(Op::Kind::kAdd, "n", 1), NumberOp(Op::Kind::kAdd, "text", 1)};
  EXPECT_EQ(kv_.Transact(text).error().code, ErrorCode::kInvalidArgument);
  EXPECT_EQ(Number("n"), 1);
}

// Its coordinator is gone, and nobody asks for its keys.
TEST_F(AcrossSlotsTest, WhatIsLeftBehindIsSettled) {
  Open();
  const TransactionGround ground{cluster::ClassIdOf(1, placement::WriteAck::kMajority),
                                 kv_.info().id};
  const SlotId here = *kv_.SlotOf(Account(0));
  const SlotId home = *kv_.SlotOf(Account(1));
  const auto step = [&](SlotId slot, const auto& body) {
    cluster::SlotStep each;
    each.group = ground.GroupOf(slot);
    each.keyspace = ground.keyspace;
    each.command = state::EncodeCommand(ground.In(slot), 1, body);
    const auto done = replicas_.parts().steps.DoOne(std::move(each));
    EXPECT_TRUE(done && done->succeeded);
  };
  Transaction part;
  part.then_ops = {NumberOp(Op::Kind::kAdd, Account(0), 1)};
  const state::TxnId undecided{1, 1};
  const state::TxnId committed{1, 2};
  step(here, state::Prepare{undecided, home, part});
  step(here, state::Prepare{committed, home, part});
  state::Decide decide;
  decide.id = committed;
  decide.others = {here};
  step(home, decide);
  LeftoverSweep& sweep = replicas_.parts().leftovers;
  const auto locked = [&] {
    return *state::HasLocks(**replicas_.parts().store.NewView(), ground.In(here));
  };
  EXPECT_TRUE(locked());
  while (locked()) {
    sweep.Look(0);
    std::this_thread::yield();
  }
  EXPECT_EQ(Number(Account(0)), kBalance + 1);
}

TEST_F(AcrossSlotsTest, StagedValuesArePutAtHomeOrSweptAway) {
  ASSERT_NE(kv_.SlotOf("a").value(), kv_.SlotOf("b").value());
  const uint64_t first = kv_.StageValues({"a", {{state::EncodeI64(1)}, {"unused"}}}).value();
  Transaction puts;
  puts.then_ops = {NumberOp(Op::Kind::kPut, "b", 2), {.key = "a", .value = "", .staged = first}};
  EXPECT_EQ(kv_.Transact(puts).error().code, ErrorCode::kInvalidArgument);
  std::swap(puts.then_ops[0], puts.then_ops[1]);
  ASSERT_TRUE(kv_.Transact(puts));

  const state::Scope scope{kv_.SlotOf("a").value(), kv_.info().id};
  while (!state::ListStaged(**replicas_.parts().store.NewView(), scope)->empty()) {
    replicas_.parts().leftovers.Look(0);
    std::this_thread::yield();
  }
  puts.then_ops = {{.key = "a", .value = "", .staged = first + 1},
                   NumberOp(Op::Kind::kPut, "b", 3)};
  EXPECT_EQ(kv_.Transact(puts).error().code, ErrorCode::kConflict);
  EXPECT_EQ(Number("a"), 1);
  EXPECT_EQ(Number("b"), 2);
}

// Transfers with a compare of both balances, and a reader to whom the sum never changes.
TEST_F(AcrossSlotsTest, TheSumOfABankIsAlwaysTheSame) {
  Open();
  constexpr int kThreads = 6;
  std::atomic<int> transfers{0};
  std::atomic<int> running{kThreads};
  std::vector<std::thread> threads;
  for (int t = 0; t < kThreads; ++t) {
    threads.emplace_back([&, t] {
      Random random(static_cast<uint64_t>(t) + 1);
      for (int i = 0; i < 60; ++i) {
        const Bytes from = Account(random.Below(kAccounts));
        const Bytes to = Account(random.Below(kAccounts));
        if (from == to) continue;
        const int64_t left = Number(from);
        Transaction transfer;
        Compare& compare = transfer.compares.emplace_back();
        compare.kind = Compare::Kind::kValue;
        compare.key = from;
        compare.value = state::EncodeI64(left);
        transfer.then_ops = {NumberOp(Op::Kind::kPut, from, left - 7),
                             NumberOp(Op::Kind::kAdd, to, 7)};
        const auto done = kv_.Transact(transfer);
        if (done && done->succeeded) ++transfers;
        if (!done) {
          EXPECT_EQ(done.error().code, ErrorCode::kBusy) << done.error().message;
        }
      }
      --running;
    });
  }
  while (running > 0 && !HasFailure()) EXPECT_EQ(Sum(), kAccounts * kBalance);
  for (std::thread& thread : threads) thread.join();
  EXPECT_EQ(Sum(), kAccounts * kBalance);
  EXPECT_GT(transfers, 0);
}

TEST_F(AcrossSlotsTest, CountersNeverConflict) {
  Open();
  constexpr int kThreads = 8;
  constexpr int kAdds = 40;
  std::vector<std::thread> threads;
  for (int t = 0; t < kThreads; ++t) {
    threads.emplace_back([&] {
      for (int i = 0; i < kAdds; ++i) {
        Transaction adds;
        adds.then_ops = {NumberOp(Op::Kind::kAdd, Account(0), 1),
                         NumberOp(Op::Kind::kAdd, Account(1), -1)};
        const auto done = kv_.Transact(adds);
        EXPECT_TRUE(done) << done.error().message;
      }
    });
  }
  for (std::thread& thread : threads) thread.join();
  EXPECT_EQ(Number(Account(0)), kBalance + kThreads * kAdds);
  EXPECT_EQ(Number(Account(1)), kBalance - kThreads * kAdds);
}

}  // namespace
}  // namespace metaring::server
