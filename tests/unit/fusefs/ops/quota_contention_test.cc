// SPDX-License-Identifier: Apache-2.0
//
// A slow client at quota and usage counters: another one commits between its read and its commit.
#include <gtest/gtest.h>

#include <functional>
#include <utility>

#include "fusefs/meta/codec.h"
#include "fusefs/meta/quota_ledger.h"
#include "kvnode/client/passing_kv.h"
#include "tests/unit/fusefs/ops/test_volume.h"

namespace metaring::fusefs {
namespace {

class OvertakenKv : public client::PassingKv {
 public:
  OvertakenKv(client::Kv& kv, std::function<void()> overtake)
      : PassingKv(kv), overtake_(std::move(overtake)) {}

  Result<client::TransactReply> Transact(const client::Transaction& transaction) override {
    overtake_();
    return PassingKv::Transact(transaction);
  }

 private:
  const std::function<void()> overtake_;
};

class QuotaContentionTest : public testing::Test {
 protected:
  static constexpr int64_t kLimit = 10'000'000'000;
  static constexpr int64_t kWrite = kLimit / 100;

  void SetUp() override {
    ASSERT_TRUE(volume_.kv().Put(keys::QuotaOf(kRootIno), EncodeQuota({.bytes_max = kLimit})));
    ASSERT_FALSE(SlowWrite([&] { EXPECT_TRUE(FastWrite()); }));
  }

  bool Write(QuotaLedger& ledger, client::Kv& kv) {
    volume_.clock().Advance(1);
    Inode inode;
    inode.quotas = {kRootIno};
    Batch batch;
    batch.RequireAbsent("/conflict");
    batch.Put("/content", "x");
    batch.Charge(inode, {.bytes = kWrite});
    const auto reply = ledger.Commit(kv, batch);
    EXPECT_TRUE(reply || reply.error().code == ErrorCode::kNoSpace);
    return reply && reply->succeeded;
  }
  bool FastWrite() { return Write(fast_, volume_.kv()); }
  bool SlowWrite(std::function<void()> meanwhile) {
    OvertakenKv kv(volume_.kv(), std::move(meanwhile));
    return Write(slow_, kv);
  }
  int64_t Fill() {
    for (int i = 0; i < 200; ++i) FastWrite();
    return Used();
  }
  int64_t Used() { return fast_.Load(kRootIno)->used.bytes; }

  TestVolume volume_;
  QuotaLedger fast_{volume_.kv(), volume_.clock(), Counting::kInVolume};
  QuotaLedger slow_{volume_.kv(), volume_.clock(), Counting::kInVolume};
};

TEST_F(QuotaContentionTest, TheSecondAttemptWinsAndTheLimitHolds) {
  EXPECT_TRUE(SlowWrite([&] { EXPECT_EQ(Fill(), kLimit - kWrite); }));
  EXPECT_EQ(Used(), kLimit);
  EXPECT_EQ(*LoadHeldBytes(volume_.kv(), kRootIno, kHoldMarker), 0);
}

TEST_F(QuotaContentionTest, AWriteThatLosesAnotherCompareReturnsItsHold) {
  EXPECT_FALSE(SlowWrite([&] { EXPECT_TRUE(volume_.kv().Put("/conflict", "")); }));
  ASSERT_TRUE(volume_.kv().Delete("/conflict"));
  EXPECT_EQ(Fill(), kLimit);
}

TEST_F(QuotaContentionTest, AWriteWhoseHoldHasExpiredIsNotStored) {
  EXPECT_FALSE(SlowWrite([&] {
    volume_.clock().Advance(31'000'000'000);
    EXPECT_EQ(Fill(), kLimit);
  }));
  EXPECT_EQ(Used(), kLimit);
}

TEST_F(QuotaContentionTest, ARepeatedRequestReturnsItsHold) {
  struct RememberingKv : client::PassingKv {
    using PassingKv::PassingKv;
    Result<client::TransactReply> Transact(const client::Transaction& /*unused*/) override {
      return client::TransactReply{true, 1, 0, {}};
    }
  } remembering(volume_.kv());
  EXPECT_TRUE(Write(slow_, remembering));
  EXPECT_EQ(Fill(), kLimit);
}

// Before each of a client's commits the counter grows, and before the `nth` another client settles.
TEST(UsageContentionTest, ClientsThatSettleTogetherMoveEachValueOnce) {
  for (int nth = 1; nth <= 4; ++nth) {
    TestVolume volume;
    const auto total = [&] {
      return *DecodeQuotaCounter(*volume.kv().Get(keys::UsedInVolume(keys::Used::kBytes)));
    };
    int64_t added = total();
    const auto add = [&](int64_t bytes) {
      Batch batch;
      batch.Add(keys::UsedInDirectory(kRootIno, keys::Used::kBytes), bytes);
      EXPECT_TRUE(batch.Commit(volume.kv()));
      added += bytes;
    };
    const std::function<void(int)> settle = [&](int others) {
      int commits = 0;
      OvertakenKv kv(volume.kv(), [&] {
        if (++commits == nth && others > 0) settle(others - 1);
        add(1);
      });
      const int64_t before = added;
      UsageLedger ledger(Counting::kBesideDirectories);
      ledger.Note(kRootIno, {});
      EXPECT_TRUE(ledger.Settle(kv));
      EXPECT_GE(total(), before);
      EXPECT_LE(total(), added);
    };
    add(1000);
    settle(3);
    EXPECT_EQ(volume.CountKeys("/~/0/g"), 0U);
  }
}

}  // namespace
}  // namespace metaring::fusefs
