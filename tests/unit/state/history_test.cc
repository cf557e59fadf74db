// SPDX-License-Identifier: Apache-2.0
#include <fmt/format.h>

#include <string>
#include <utility>
#include <vector>

#include "kvnode/base/random.h"
#include "kvnode/state/history_read.h"
#include "tests/unit/state/machine_fixture.h"

namespace metaring::state {
namespace {

class HistoryTest : public MachineFixture {
 protected:
  // Unlike Apply, it commits what a failed command has written, as the engine does.
  template <typename Body>
  Result<Applied> Log(const Body& body) {
    const Result<Command> command = DecodeCommand(EncodeCommand(kScope, now_, body));
    EXPECT_TRUE(command);
    const auto txn = store_->Begin();
    auto reply = machine_.Apply(**txn, ++version_, *command);
    (*txn)->Commit(version_);
    return reply;
  }
  Transaction Of(std::vector<Op> ops, std::vector<Compare> compares = {}) const {
    Transaction transaction;
    transaction.then_ops = std::move(ops);
    transaction.compares = std::move(compares);
    transaction.terms = terms_;
    return transaction;
  }
  uint64_t Set(const Bytes& key, const Bytes& value, int64_t ttl_ms = 0) {
    Op op = MakePut(key, value);
    op.ttl_ms = ttl_ms;
    return Log(Of({op}))->version;
  }
  uint64_t Erase(const Bytes& key) { return Log(Of({MakeOp(Op::Kind::kDelete, key)}))->version; }
  ChunkedHead Stage(const Bytes& value) {
    const uint64_t upload = version_ + 1;
    EXPECT_TRUE(Log(StageChunk{upload, 0, value}));
    return {upload, 1, static_cast<uint32_t>(value.size())};
  }
  uint64_t SetChunked(const Bytes& key, const Bytes& value) {
    return Log(Publish{key, Codec::kNone, Stage(value), std::nullopt, 0, terms_})->version;
  }
  void Keep(uint32_t versions, int64_t for_ms = 0) {
    terms_.history = {versions, for_ms, terms_.history.epoch + 1};
  }
  // What a leader does.
  void DoDueWork() {
    for (int round = 0; round < 100; ++round) {
      const Result<DueWork> work = FindDueWork(**store_->NewView(), kScope, terms_);
      ASSERT_TRUE(work);
      if (!work->expire && !work->trim) return;
      ASSERT_TRUE(!work->expire || Log(*work->expire));
      ASSERT_TRUE(!work->trim || Log(*work->trim));
    }
    FAIL() << "the work does not end";
  }

  Result<HistoryPage> Page(const HistoryRequest& request) {
    return ReadHistory(**store_->NewView(), kScope, request, terms_, version_);
  }
  static std::string Shown(const std::vector<KeyVersion>& versions) {
    std::string text;
    for (const KeyVersion& each : versions) {
      if (!text.empty()) text += ' ';
      if (!each.key.empty()) text += each.key + '=';
      text += each.kind == ChangeKind::kPut      ? each.value
              : each.kind == ChangeKind::kDelete ? "-"
                                                 : "x";
    }
    return text;
  }
  std::string Versions(const Bytes& key) { return Shown(Page({.key = key})->versions); }
  std::string At(const Bytes& key, uint64_t version) {
    const auto page = Page({key, version, 1, false});
    return page ? Shown(page->versions) : std::string(ErrorCodeName(page.error().code));
  }
  std::vector<KeyVersion> Exported(std::optional<CheckpointId> at = std::nullopt) {
    return ExportVersions(**store_->NewView(), kScope, {}, terms_, at)->versions;
  }
  // It also verifies them.
  size_t Rows(KeyKind kind) {
    size_t rows = 0;
    const auto view = store_->NewView();
    const auto cursor = (*view)->NewCursor();
    for (cursor->SeekPrefix(StoreKey(kScope, kind, "")); cursor->Valid(); cursor->Next(), ++rows) {
      EXPECT_TRUE(Verify(cursor->key(), cursor->value()));
    }
    return rows;
  }
  Bytes Row(const Bytes& key) { return Bytes((*store_->NewView())->Get(key)->value_or("")); }
  void Damage(const Bytes& key) {
    Bytes raw = Row(key);
    raw[1] = static_cast<char>(raw[1] ^ 0x10);
    const auto txn = store_->Begin();
    (*txn)->Put(key, raw);
    (*txn)->Commit(++version_);
  }

  WriteTerms terms_{100, {}};
};

TEST_F(HistoryTest, IsOffByDefaultAndLeavesNoRows) {
  const uint64_t first = Set("k", "1");
  const uint64_t second = Set("k", "2");
  EXPECT_EQ(Versions("k"), "2");
  EXPECT_EQ(At("k", first), "trimmed");
  EXPECT_EQ(At("k", second), "2");
  EXPECT_EQ(Rows(KeyKind::kRetention) + Rows(KeyKind::kHistory) + Rows(KeyKind::kTimer), 0U);
  EXPECT_TRUE(machine_.TakeDue().empty());
}

TEST_F(HistoryTest, KeepsTheNewestVersionsWithDeletes) {
  Keep(3);
  const uint64_t other = Set("other", "o");
  const uint64_t first = Set("k", "1");
  EXPECT_EQ(At("k", other), "");
  const uint64_t second = Set("k", "2");
  const uint64_t between = Set("other", "p");
  const uint64_t deleted = Erase("k");
  Erase("k");
  EXPECT_EQ(Versions("k"), "- 2 1");
  Set("k", "3");
  EXPECT_EQ(Versions("k"), "3 - 2");
  EXPECT_EQ(At("k", first), "trimmed");
  EXPECT_EQ(At("k", second), "2");
  EXPECT_EQ(At("k", between), "2");
  EXPECT_EQ(At("k", deleted), "-");
  EXPECT_EQ(At("k", version_ + 1), "not_found");
  EXPECT_EQ(Page({.key = "k", .limit = 2})->next_version, second);
  EXPECT_EQ(Rows(KeyKind::kOldVersion), 2U);
}

TEST_F(HistoryTest, RowsAndCommandsHaveTheirDocumentedBytes) {
  Keep(2);
  version_ = 4;
  Set("a", "v", 50);
  EXPECT_EQ(Row(StoreKey(kScope, KeyKind::kData, "a")).substr(0, 4), "\x20\x05\x96\x01");
  EXPECT_FALSE(Row(StoreKey(kScope, KeyKind::kTimer,
                            Bytes("\0\0\0\0\0\0\0\x96\x01"
                                  "a",
                                  10)))
                   .empty());
  version_ = 6;
  terms_.now_ms = 120;
  Erase("a");
  const auto sealed = [&](const Bytes& key) { return Bytes(*Unseal(key, Row(key))); };
  EXPECT_EQ(sealed(StoreKey(kScope, KeyKind::kHistory, "a")),
            Bytes("\0\x02\x07\x78\x01\x05\x64", 7));
  EXPECT_EQ(sealed(StoreKey(kScope, KeyKind::kRetention, "")), Bytes("\0\1\2\0\1", 5));
  EXPECT_TRUE(
      Row(StoreKey(kScope, KeyKind::kOldVersion, Bytes("\0\0\0\0\0\0\0\5a", 9))).ends_with('v'));
  EXPECT_EQ(EncodeCommand(kScope, 0, Expire{terms_, {"a"}}),
            Bytes("\1\14\0\1\0\0\0\0\0\0\0\0\x78\1\2\0\1\1a", 19));
}

TEST_F(HistoryTest, ATransactionThatWritesAKeyTwiceMakesOneVersion) {
  Keep(5);
  Set("k", "1");
  ASSERT_TRUE(Log(Of({MakePut("k", "2"), MakeOp(Op::Kind::kDelete, "k"), MakePut("k", "3")})));
  EXPECT_EQ(Versions("k"), "3 1");
}

TEST_F(HistoryTest, ASettledTransactionIsRecordedUnderTheNewestPolicy) {
  Set("k", "1");
  ASSERT_TRUE(Log(Prepare{{1, 1}, SlotId(9), Of({MakePut("k", "2")})})->succeeded);
  Keep(5);
  Set("other", "o");
  EXPECT_EQ(Versions("k"), "1");
  ASSERT_TRUE(Log(Settle{{1, 1}, true}));
  EXPECT_EQ(Versions("k"), "2 1");
}

TEST_F(HistoryTest, AgeDropsReplacedVersionsAndDeletionsButNoCurrentValue) {
  Keep(10, 1000);
  const uint64_t first = Set("k", "1");
  Set("gone", "1");
  terms_.now_ms = 5000;
  Set("k", "2");
  Erase("gone");
  terms_.now_ms = 5999;
  DoDueWork();
  EXPECT_EQ(Versions("k"), "2 1");
  terms_.now_ms = 6000;
  EXPECT_EQ(At("k", first), "trimmed");
  DoDueWork();
  EXPECT_EQ(Versions("k"), "2");
  EXPECT_EQ(Versions("gone"), "");
  EXPECT_EQ(Rows(KeyKind::kHistory), 1U);
  EXPECT_EQ(Rows(KeyKind::kOldVersion) + Rows(KeyKind::kTimer), 0U);
}

TEST_F(HistoryTest, ANarrowerPolicySweepsKeysThatNobodyWrites) {
  Keep(3);
  for (int i = 0; i < 3 * 600; ++i) Set(fmt::format("k{}", i % 600), "v");
  Keep(2);
  DoDueWork();
  EXPECT_EQ(Rows(KeyKind::kOldVersion), 600U);
  Keep(0);
  Set("k599", "unrecorded");
  Keep(3);
  Set("k599", "last");
  EXPECT_EQ(Versions("k599"), "last unrecorded");
  Keep(0);
  DoDueWork();
  EXPECT_EQ(Rows(KeyKind::kHistory) + Rows(KeyKind::kOldVersion), 0U);
  EXPECT_EQ(Rows(KeyKind::kData), 600U);
}

TEST_F(HistoryTest, ChunksGoWithTheLastOfHistoryAndCheckpoint) {
  const CheckpointId id(7);
  Keep(2);
  SetChunked("k", "1");
  ASSERT_TRUE(Log(BeginCheckpoint{id, 60}));
  SetChunked("k", "2");
  SetChunked("k", "3");
  EXPECT_EQ(Read(**store_->NewView(), kScope, "k", id)->value().value, "1");
  EXPECT_EQ(Shown(Exported(id)), "k=1");
  ASSERT_TRUE(Log(EndCheckpoint{id}));
  EXPECT_EQ(Rows(KeyKind::kChunk), 2U);

  ASSERT_TRUE(Log(BeginCheckpoint{id, 60}));
  Set("k", "4");
  ASSERT_TRUE(Log(EndCheckpoint{id}));
  EXPECT_EQ(Versions("k"), "4 3");
  Set("k", "5");
  EXPECT_EQ(Rows(KeyKind::kChunk), 0U);
}

TEST_F(HistoryTest, AnExportShowsTheHistoryAsOfItsCheckpoint) {
  Keep(5);
  Set("a", "1");
  Set("a", "2");
  Set("b", "1");
  Erase("b");
  ASSERT_TRUE(Log(BeginCheckpoint{CheckpointId(7), 60}));
  Erase("a");
  Set("b", "2");
  Set("c", "1");
  EXPECT_EQ(Shown(Exported(CheckpointId(7))), "a=2 a=1 b=- b=1");
}

TEST_F(HistoryTest, ARestoreInAnyOrderKeepsNumbersAndLaterVersionsAreHigher) {
  Keep(4);
  version_ = 1000;
  Random random(1);
  for (int i = 0; i < 60; ++i) {
    const Bytes key = fmt::format("k{}", random.Below(5));
    terms_.now_ms += 10;
    if (random.OneIn(3)) {
      Erase(key);
    } else {
      Set(key, std::to_string(i), random.OneIn(2) ? 90'000 : 0);
    }
  }
  const std::vector<KeyVersion> saved = Exported();
  const size_t timers = Rows(KeyKind::kTimer);
  store_ = store::NewMemoryStore();
  machine_ = Machine();
  version_ = 0;
  for (size_t i = 0; i < 12 * saved.size(); ++i) {
    Restore restore{terms_,
                    {saved[i < 11 * saved.size() ? random.Below(saved.size()) : i % saved.size()]},
                    std::nullopt};
    KeyVersion& only = restore.versions.front();
    if (only.kind == ChangeKind::kPut) restore.staged = Stage(std::exchange(only.value, {}));
    ASSERT_TRUE(Log(restore));
  }
  EXPECT_EQ(Exported(), saved);
  EXPECT_EQ(Rows(KeyKind::kTimer), timers);
  EXPECT_EQ(Rows(KeyKind::kChunk), Rows(KeyKind::kData) + Rows(KeyKind::kOldVersion));
  EXPECT_GT(Set("k0", "later"), 1060U);
}

TEST_F(HistoryTest, ADamagedListFailsItsKeyAloneUntilHistoryIsTurnedOff) {
  Keep(3);
  Set("k", "1");
  Set("k", "2");
  Damage(StoreKey(kScope, KeyKind::kHistory, "k"));
  EXPECT_EQ(Log(Of({MakePut("other", "o"), MakePut("k", "3")})).error().code, ErrorCode::kCorrupt);
  EXPECT_FALSE(Get("other"));
  Keep(0);
  DoDueWork();
  Set("k", "3");
  EXPECT_EQ(Versions("k"), "3");
  EXPECT_EQ(Rows(KeyKind::kHistory) + Rows(KeyKind::kOldVersion), 0U);
}

TEST_F(HistoryTest, OneCommandMovesABoundedAmountIntoTheHistory) {
  Keep(2);
  const Bytes value(1 << 20, 'v');
  std::vector<Op> deletes;
  for (int i = 0; i < 129; ++i) {
    Set(std::to_string(i), value, 50);
    deletes.push_back(MakeOp(Op::Kind::kDelete, std::to_string(i)));
  }
  for (const auto& reply : {Log(Of(deletes)), Log(Prepare{{1, 1}, SlotId(9), Of(deletes)})}) {
    ASSERT_FALSE(reply);
    EXPECT_EQ(reply.error().code, ErrorCode::kTooBig);
  }
  EXPECT_EQ(Rows(KeyKind::kOldVersion), 0U);
  deletes.resize(2);
  EXPECT_TRUE(Log(Of(deletes)));
  terms_.now_ms = 150;
  EXPECT_EQ(FindDueWork(**store_->NewView(), kScope, terms_)->expire->keys.size(), 16U);
}

TEST_F(HistoryTest, ADamagedOldVersionIsFound) {
  Keep(3);
  const Bytes row = OldVersionKey(kScope, Set("k", "1"), "k");
  Set("k", "2");
  Damage(row);
  EXPECT_FALSE(Verify(row, Row(row)));
  EXPECT_EQ(Page({.key = "k"}).error().code, ErrorCode::kCorrupt);
  EXPECT_EQ(Get("k")->value, "2");
}

// --- expiry --------------------------------------------------------------------------------------

TEST_F(HistoryTest, AKeyExpiresAtItsDeadlineAndNotBefore) {
  Keep(3);
  Set("k", "1", 50);
  EXPECT_EQ(machine_.TakeDue().at(0).due_ms, 150);
  terms_.now_ms = 149;
  ASSERT_TRUE(Log(Expire{terms_, {"k", "missing"}}));
  EXPECT_EQ(Get("k")->expires_at_ms, 150);
  terms_.now_ms = 150;
  DoDueWork();
  EXPECT_FALSE(Get("k"));
  EXPECT_EQ(Versions("k"), "x 1");
  EXPECT_EQ(Rows(KeyKind::kTimer), 0U);
}

TEST_F(HistoryTest, APutClearsTheDeadlineAndAnAddKeepsIt) {
  Set("k", "1", 50);
  Set("k", "2");
  Set("n", EncodeI64(1), 50);
  ASSERT_TRUE(Log(Of({MakeOp(Op::Kind::kAdd, "n", 1)})));
  EXPECT_EQ(Rows(KeyKind::kTimer), 1U);
  terms_.now_ms = 1000;
  ASSERT_TRUE(Log(Expire{terms_, {"k", "n"}}));
  EXPECT_EQ(Get("k")->value, "2");
  EXPECT_FALSE(Get("n"));
}

TEST_F(HistoryTest, OverwritingADamagedRecordRemovesItsTimer) {
  Set("k", "1", 50);
  Damage(StoreKey(kScope, KeyKind::kData, "k"));
  Set("k", "2");
  EXPECT_EQ(Rows(KeyKind::kTimer), 0U);
}

TEST_F(HistoryTest, ATimerWhoseRecordWasLostIsDropped) {
  Set("k", "1", 50);
  {
    const auto txn = store_->Begin();
    (*txn)->Delete(StoreKey(kScope, KeyKind::kData, "k"));
    (*txn)->Commit(++version_);
  }
  terms_.now_ms = 150;
  DoDueWork();
  EXPECT_EQ(Rows(KeyKind::kTimer), 0U);
}

TEST_F(HistoryTest, NoCommandReadsAKeyPastItsDeadline) {
  Set("k", EncodeI64(1), 50);
  terms_.now_ms = 150;
  const Transaction compares = Of({MakePut("other", "o")}, {MakeCompare(kExists, "k")});
  EXPECT_TRUE(IsPastDeadline(Log(compares).error()));
  EXPECT_TRUE(IsPastDeadline(Log(Prepare{{1, 1}, SlotId(9), compares}).error()));
  EXPECT_TRUE(IsPastDeadline(Log(Of({}, {MakeCompare(Compare::Kind::kRangeEmpty, "")})).error()));
  EXPECT_TRUE(IsPastDeadline(Log(Of({MakeOp(Op::Kind::kAdd, "k", 1)})).error()));
  EXPECT_FALSE(Get("other"));
}

TEST_F(HistoryTest, ExpiryWaitsForAPreparedTransactionThatComparedTheKey) {
  Set("locked", "1", 50);
  Set("free", "1", 50);
  ASSERT_TRUE(Log(Prepare{{1, 1}, SlotId(9), Of({}, {MakeCompare(kExists, "locked")})})->succeeded);
  terms_.now_ms = 1000;
  EXPECT_EQ(Log(Expire{terms_, {"locked", "free"}})->held_by.size(), 1U);
  EXPECT_TRUE(Get("locked"));
  EXPECT_FALSE(Get("free"));
  ASSERT_TRUE(Log(Settle{{1, 1}, true}));
  DoDueWork();
  EXPECT_FALSE(Get("locked"));
}

}  // namespace
}  // namespace metaring::state
