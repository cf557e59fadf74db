// SPDX-License-Identifier: Apache-2.0
//
// Who may change a volume, and who may answer from memory: each order of events that was thought
// of. In all of them nobody changes anything while another one believes to be alone.
#include "fusefs/session/writer.h"

#include <gtest/gtest.h>

#include <functional>
#include <memory>
#include <utility>

#include "fusefs/meta/codec.h"
#include "fusefs/meta/keys.h"
#include "fusefs/session/writer_kv.h"
#include "kvnode/client/passing_kv.h"
#include "tests/sim/released_writer.h"
#include "tests/unit/fusefs/ops/expect.h"
#include "tests/unit/fusefs/ops/test_volume.h"

namespace metaring::fusefs {
namespace {

constexpr int64_t kSecond = 1'000'000'000;
const WriterOptions kDefaults;

// Something happens before a transaction; or nothing comes through any more.
class EventfulKv final : public client::PassingKv {
 public:
  using PassingKv::PassingKv;

  std::function<void()> before_next_change;
  bool dead = false;
  bool loses_next_answer = false;

  Result<std::optional<client::Record>> Get(ByteView key) override {
    if (dead) return Fail(ErrorCode::kUnavailable, "dead");
    return PassingKv::Get(key);
  }
  Result<client::TransactReply> Transact(const client::Transaction& transaction) override {
    if (const auto happens = std::exchange(before_next_change, nullptr)) happens();
    if (dead) return Fail(ErrorCode::kUnavailable, "dead");
    auto reply = PassingKv::Transact(transaction);
    if (std::exchange(loses_next_answer, false)) return Fail(ErrorCode::kUnknownOutcome, "lost");
    return reply;
  }
};

enum class Wants { kDelegation, kNothing };

// One that changes the volume. Its clock is true unless it is said to be slow.
struct Party {
  Party(TestVolume& volume, uint64_t id, Wants wants = Wants::kDelegation)
      : kv(volume.kv()),
        writer(kv, volume.volume(), clock, WritersRecord::Id{id},
               wants == Wants::kDelegation ? &delegation : nullptr, Options()) {}

  WriterOptions Options() {
    WriterOptions options;
    options.wait = [this](std::chrono::nanoseconds time) {
      waited += time.count();
      if (waits) waits(time.count());
    };
    return options;
  }
  bool Holds() { return delegation.Since().has_value(); }

  EventfulKv kv;
  ManualClock clock;
  Delegation delegation{clock};
  std::function<void(int64_t nanos)> waits;  // what goes on meanwhile
  int64_t waited = 0;
  ReleasedWriter writer;
};

class WriterTest : public testing::Test {
 protected:
  WriterTest() {
    for (Party* const party : {&one_, &two_, &three_, &program_}) {
      party->waits = [this](int64_t nanos) { Pass(nanos); };
    }
  }
  void Pass(int64_t nanos) {
    for (Party* const party : {&one_, &two_, &three_, &program_}) party->clock.Advance(nanos);
  }
  // They look as often as idle mounts do.
  void PassLooking(int64_t nanos, const std::vector<Party*>& who) {
    const int64_t step = one_.writer.look_every(false).count();
    for (int64_t passed = 0; passed < nanos; passed += step) {
      Pass(step);
      for (Party* const party : who) ASSERT_OK(party->writer.Look());
    }
  }
  std::optional<WritersRecord> Record() {
    const auto record = fs_.kv().Get(keys::Writers());
    if (!record || !*record) return std::nullopt;
    return *DecodeWriters((*record)->value);
  }

  TestVolume fs_;
  Party one_{fs_, 1};
  Party two_{fs_, 2};
  Party three_{fs_, 3};
  Party program_{fs_, 4, Wants::kNothing};
  const int64_t silence_ = kDefaults.silence.count();
  // With the looks that ask for an objection, and see that there is none.
  const int64_t long_silence_ = silence_ + kDefaults.look_age_max.count();
};

TEST_F(WriterTest, TheOnlyOneKnowsItAtOnceAndAsLongAsItLooks) {
  EXPECT_FALSE(one_.Holds());
  ASSERT_OK(one_.writer.Enter());
  const int64_t since = one_.clock.MonotonicNanos();
  EXPECT_EQ(one_.delegation.Since(), since);
  for (int i = 0; i < 10; ++i) {
    Pass(one_.writer.look_every(true).count());
    EXPECT_TRUE(one_.Holds());
    ASSERT_OK(one_.writer.Look());
  }
  Pass(kSecond);
  EXPECT_FALSE(one_.Holds());
  ASSERT_OK(one_.writer.Look());  // it was idle
  EXPECT_EQ(one_.delegation.Since(), since);
  ASSERT_OK(one_.writer.Leave());
  EXPECT_FALSE(one_.Holds());
  EXPECT_FALSE(Record());
  EXPECT_EQ(one_.waited, 0);
}

TEST_F(WriterTest, TheSecondOneWaitsUntilTheFirstKnows) {
  ASSERT_OK(one_.writer.Enter());
  // The first one's clock is as slow as clocks may be, the other's as fast.
  two_.waits = [&](int64_t nanos) {
    ASSERT_TRUE(one_.Holds());
    one_.clock.Advance(nanos * 8 / 10);
  };
  ASSERT_OK(two_.writer.Enter());
  EXPECT_FALSE(one_.Holds());
  EXPECT_FALSE(two_.Holds());
  EXPECT_EQ(two_.waited, Writer::WaitFor(kDefaults.term).count());
  ASSERT_OK(one_.writer.Look());
  ASSERT_OK(two_.writer.Look());
  EXPECT_FALSE(one_.Holds() || two_.Holds());
  // The next one finds that nobody is alone.
  ASSERT_OK(three_.writer.Enter());
  EXPECT_EQ(three_.waited, 0);
}

TEST_F(WriterTest, ALookThatWasSentBeforeTheOtherCameIsWorthNoMore) {
  ASSERT_OK(one_.writer.Enter());
  two_.waits = [&](int64_t nanos) {
    Pass(nanos / 2);
    ASSERT_OK(one_.writer.Look());
    EXPECT_FALSE(one_.Holds());
    Pass(nanos / 2);
  };
  ASSERT_OK(two_.writer.Enter());
  EXPECT_FALSE(one_.Holds());
}

TEST_F(WriterTest, WhoIsLeftKnowsThatItIsAloneAgain) {
  ASSERT_OK(one_.writer.Enter());
  ASSERT_OK(two_.writer.Enter());
  ASSERT_OK(program_.writer.Enter());
  ASSERT_OK(one_.writer.Look());
  ASSERT_OK(two_.writer.Leave());
  ASSERT_OK(one_.writer.Look());
  EXPECT_FALSE(one_.Holds());
  Pass(kSecond);
  ASSERT_OK(program_.writer.Leave());
  const int64_t left_at = one_.clock.MonotonicNanos();
  ASSERT_OK(one_.writer.Look());
  EXPECT_EQ(one_.delegation.Since(), left_at);
}

TEST_F(WriterTest, OfTwoThatBeginAtOnceOneWaits) {
  one_.kv.before_next_change = [&] {
    ASSERT_OK(two_.writer.Enter());
    ASSERT_TRUE(two_.Holds());
  };
  ASSERT_OK(one_.writer.Enter());
  EXPECT_GT(one_.waited, 0);
  EXPECT_FALSE(one_.Holds() || two_.Holds());
}

TEST_F(WriterTest, AHolderThatWasFrozenGoesOnWithoutItsMemory) {
  ASSERT_OK(one_.writer.Enter());
  ASSERT_OK(two_.writer.Enter());
  ASSERT_OK(two_.writer.Leave());
  // Somebody was there: what it knew before is not so any more.
  const int64_t before = one_.clock.MonotonicNanos();
  EXPECT_FALSE(one_.Holds());
  EXPECT_OK(one_.writer.Enter());
  ASSERT_OK(one_.writer.Look());
  EXPECT_GE(one_.delegation.Since().value_or(0), before);
}

TEST_F(WriterTest, AHolderThatDiesIsTakenForGoneAfterALongSilence) {
  ASSERT_OK(one_.writer.Enter());
  one_.kv.dead = true;
  ASSERT_OK(two_.writer.Enter());
  EXPECT_GT(two_.waited, 0);
  PassLooking(silence_ - kSecond, {&two_});
  EXPECT_FALSE(two_.Holds());
  PassLooking(kDefaults.look_age_max.count(), {&two_});
  EXPECT_TRUE(two_.Holds());
  // It was not dead after all.
  one_.kv.dead = false;
  ASSERT_OK(one_.writer.Enter());
  EXPECT_GT(one_.waited, 0);
  EXPECT_FALSE(one_.Holds() || two_.Holds());
}

TEST_F(WriterTest, WhoeverIsThereObjects) {
  ASSERT_OK(one_.writer.Enter());
  ASSERT_OK(two_.writer.Enter());
  for (int i = 0; i < 5; ++i) {
    PassLooking(silence_, {&one_, &two_});
    EXPECT_FALSE(one_.Holds() || two_.Holds());
  }
  EXPECT_EQ(Record()->writers.size(), 2u);
}

TEST_F(WriterTest, NobodyIsTakenForGoneWhileNobodyCouldLook) {
  ASSERT_OK(one_.writer.Enter());
  ASSERT_OK(two_.writer.Enter());
  ASSERT_OK(one_.writer.Look());  // it doubts
  Pass(2 * silence_);
  ASSERT_OK(one_.writer.Look());
  EXPECT_FALSE(one_.Holds());
  ASSERT_OK(two_.writer.Enter());
  EXPECT_EQ(two_.waited, Writer::WaitFor(kDefaults.term).count());  // once, at first
}

TEST_F(WriterTest, AnIntruderThatDiesWhileItWaitsIsNotAnswerable) {
  ASSERT_OK(one_.writer.Enter());
  two_.waits = [&](int64_t) { two_.kv.dead = true; };
  EXPECT_CODE(two_.writer.Enter(), ErrorCode::kUnavailable);
  // Nobody has waited for a term yet.
  EXPECT_TRUE(one_.Holds());
  ASSERT_OK(program_.writer.Enter());
  EXPECT_GT(program_.waited, 0);
  EXPECT_FALSE(one_.Holds());
  ASSERT_OK(program_.writer.Leave());
  PassLooking(long_silence_, {&one_});
  EXPECT_TRUE(one_.Holds());
}

TEST_F(WriterTest, WhoComesWhenAnotherIsTakenForGoneIsSeen) {
  ASSERT_OK(one_.writer.Enter());
  ASSERT_OK(two_.writer.Enter());
  two_.kv.dead = true;
  PassLooking(silence_, {&one_});
  ASSERT_FALSE(one_.Holds());
  one_.kv.before_next_change = [&] { ASSERT_OK(three_.writer.Enter()); };
  PassLooking(kDefaults.look_age_max.count(), {&one_});
  EXPECT_FALSE(one_.kv.before_next_change);
  EXPECT_FALSE(one_.Holds());
}

TEST_F(WriterTest, AProgramThatWasIdleForLongWaitsAgain) {
  ASSERT_OK(program_.writer.Enter());
  ASSERT_OK(one_.writer.Enter());
  EXPECT_EQ(one_.waited, 0);  // programs have no memory
  PassLooking(long_silence_, {&one_});
  EXPECT_TRUE(one_.Holds());
  ASSERT_OK(program_.writer.Enter());
  EXPECT_GT(program_.waited, 0);
  EXPECT_FALSE(one_.Holds());
}

TEST_F(WriterTest, WhoComesBackWaitsAlsoWhenItsFirstAnswerIsLost) {
  ASSERT_OK(program_.writer.Enter());
  ASSERT_OK(one_.writer.Enter());
  PassLooking(long_silence_, {&one_});
  program_.kv.loses_next_answer = true;
  EXPECT_CODE(program_.writer.Enter(), ErrorCode::kUnavailable);
  EXPECT_TRUE(one_.Holds());
  ASSERT_OK(program_.writer.Enter());
  EXPECT_FALSE(one_.Holds());
}

TEST_F(WriterTest, MemoryIsNotTrustedAsLongAsAnOwnChangeMayBeOnItsWay) {
  ASSERT_OK(one_.writer.Enter());
  one_.writer.Doubt();
  PassLooking(silence_ - kDefaults.look_age_max.count(), {&one_});
  EXPECT_FALSE(one_.Holds());
  PassLooking(kDefaults.look_age_max.count(), {&one_});
  EXPECT_TRUE(one_.Holds());
}

TEST_F(WriterTest, AProgramThatChangesSomethingNowAndThenIsNeverTakenForGone) {
  ASSERT_OK(program_.writer.Enter());
  ASSERT_OK(one_.writer.Enter());
  for (int i = 0; i < 10; ++i) {
    PassLooking(silence_ / 2, {&one_});
    ASSERT_OK(program_.writer.Enter());
    EXPECT_FALSE(one_.Holds());
  }
  EXPECT_EQ(program_.waited, 0);
}

TEST_F(WriterTest, WhatMayBeOnItsWayIsWaitedForWhenItsWriterLeaves) {
  ASSERT_OK(program_.writer.Enter());
  program_.writer.Doubt();
  EXPECT_CODE(program_.writer.Leave(), ErrorCode::kBusy);
  ASSERT_OK(one_.writer.Enter());
  PassLooking(silence_ - kSecond, {&one_});
  EXPECT_FALSE(one_.Holds());
  PassLooking(kDefaults.look_age_max.count(), {&one_});
  EXPECT_TRUE(one_.Holds());
}

TEST_F(WriterTest, MoreThanCanBeNamedAreThereAllTheSame) {
  WritersRecord full;
  for (uint64_t id = 100; full.writers.size() < WritersRecord::kWritersMax; ++id) {
    full.writers.push_back({WritersRecord::Id{id}, 0});
  }
  ASSERT_OK(fs_.kv().Put(keys::Writers(), EncodeWriters(full)));
  ASSERT_OK(one_.writer.Enter());
  ASSERT_OK(two_.writer.Enter());
  EXPECT_EQ(Record()->writers.size(), WritersRecord::kWritersMax + 1);
  ASSERT_OK(one_.writer.Leave());
  EXPECT_EQ(Record()->writers.size(), WritersRecord::kWritersMax + 1);
  PassLooking(long_silence_, {&two_});
  EXPECT_EQ(Record()->writers.size(), 2u);  // it is named now, beside all who are not
  PassLooking(long_silence_, {&two_});
  EXPECT_TRUE(two_.Holds());
}

TEST_F(WriterTest, ARecordThatCannotBeReadIsOfSomebody) {
  ASSERT_OK(fs_.kv().Put(keys::Writers(), "garbage"));
  ASSERT_OK(one_.writer.Enter());
  EXPECT_GT(one_.waited, 0);
  EXPECT_FALSE(one_.Holds());
  PassLooking(long_silence_, {&one_});
  EXPECT_TRUE(one_.Holds());
}

TEST_F(WriterTest, OldVolumesNameNobody) {
  fs_.volume().names_writers = false;
  Party old(fs_, 5);
  ASSERT_OK(old.writer.Enter());
  ASSERT_OK(old.writer.Look());
  EXPECT_FALSE(old.Holds());
  ASSERT_OK(old.writer.Leave());
  EXPECT_FALSE(Record());
}

TEST_F(WriterTest, WhoeverChangesSomethingHasEntered) {
  WriterKv kv(program_.kv, program_.writer.production());
  ASSERT_OK(kv.Get("a"));
  EXPECT_FALSE(Record());
  ASSERT_OK(one_.writer.Enter());
  ASSERT_OK(kv.Put("a", "b"));
  EXPECT_FALSE(one_.Holds());
  program_.kv.dead = true;
  Pass(kDefaults.look_age_max.count());
  EXPECT_CODE(kv.Put("a", "c"), ErrorCode::kUnavailable);
  EXPECT_EQ((*fs_.kv().Get("a"))->value, "b");
}

}  // namespace
}  // namespace metaring::fusefs
