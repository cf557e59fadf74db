// SPDX-License-Identifier: Apache-2.0
#include "kvnode/state/checkpoint.h"

#include <map>

#include "kvnode/base/random.h"
#include "tests/unit/state/machine_fixture.h"

namespace metaring::state {
namespace {

constexpr CheckpointId kOlder{1};
constexpr CheckpointId kNewer{2};

using Content = std::map<Bytes, Bytes>;

class CheckpointTest : public MachineFixture {
 protected:
  uint64_t Begin(CheckpointId id) {
    const auto begun = Apply(BeginCheckpoint{id, 60});
    EXPECT_TRUE(begun && begun->succeeded);
    return begun ? begun->version : 0;
  }
  bool Pin(CheckpointId id, uint64_t mark) {
    return Apply(EditSnapshots{EditSnapshots::Action::kPin, id, mark}).value().succeeded;
  }
  CheckpointId Snapshot() {
    const CheckpointId id = SnapshotIdFrom(++snapshots_);
    EXPECT_TRUE(Pin(id, Begin(id)));
    return id;
  }
  Result<Applied> EndSome(CheckpointId id) {
    return IsSnapshot(id) ? Apply(EditSnapshots{EditSnapshots::Action::kErase, id})
                          : Apply(EndCheckpoint{id});
  }
  uint64_t HeldBy(CheckpointId id) {
    return FindCheckpoint(**store_->NewView(), kScope, id).value().value().kept_bytes;
  }
  void Do(std::vector<Op> ops, std::vector<Compare> compares = {}) {
    EXPECT_TRUE(MachineFixture::Do(std::move(ops), std::move(compares)));
  }
  // How many commands it took.
  int End(CheckpointId id) {
    for (int commands = 1;; ++commands) {
      const auto ended = EndSome(id);
      EXPECT_TRUE(ended);
      if (!ended || ended->succeeded) return commands;
    }
  }
  void PutLarge(const Bytes& key, const Bytes& value) {
    Publish publish;
    publish.key = key;
    publish.head.upload = ++upload_;
    publish.head.bytes = static_cast<uint32_t>(value.size());
    for (size_t at = 0; at < value.size(); at += 100) {
      ASSERT_TRUE(Apply(StageChunk{upload_, publish.head.chunks++, value.substr(at, 100)}));
    }
    ASSERT_TRUE(Apply(publish));
  }
  Content ScanAt(std::optional<CheckpointId> at, size_t limit = 3) {
    Content content;
    ScanRequest request;
    request.limit = limit;
    const auto view = store_->NewView();
    do {
      const auto page = ScanKeys(**view, kScope.keyspace, std::span(&kScope.slot, 1), request, at);
      EXPECT_TRUE(page) << page.error().message;
      if (!page) return content;
      for (const ScanItem& item : page->items) {
        EXPECT_TRUE(content.emplace(item.key, item.record.value).second);
      }
      request.cursor = page->cursor;
    } while (!request.cursor.empty());
    return content;
  }
  std::optional<Bytes> GetAt(ByteView key, CheckpointId at) {
    const auto record = Read(**store_->NewView(), kScope, key, at);
    EXPECT_TRUE(record);
    if (!record || !*record) return std::nullopt;
    return (*record)->value;
  }
  size_t KeysOf(KeyKind kind) {
    size_t count = 0;
    const Bytes range = StoreKey(kScope, kind, "");
    const auto view = store_->NewView();
    const auto cursor = (*view)->NewCursor();
    for (cursor->SeekPrefix(range); cursor->Valid(); cursor->Next()) {
      ++count;
    }
    return count;
  }

  uint64_t upload_ = 0;
  uint64_t snapshots_ = 1000;
};

TEST_F(CheckpointTest, SeesWhatWasThereAndNothingLater) {
  Do({MakePut("a", "old"), MakePut("b", "gone"), MakePut("c", "same")});
  Begin(kOlder);
  Do({MakePut("a", "new"), MakeOp(Op::Kind::kDelete, "b"), MakePut("d", "late")});
  EXPECT_EQ(ScanAt(kOlder), (Content{{"a", "old"}, {"b", "gone"}, {"c", "same"}}));
  EXPECT_EQ(GetAt("a", kOlder), "old");
  EXPECT_EQ(GetAt("d", kOlder), std::nullopt);
  EXPECT_EQ(ScanAt(std::nullopt), (Content{{"a", "new"}, {"c", "same"}, {"d", "late"}}));
}

TEST_F(CheckpointTest, EachOfSeveralSeesItsOwnTime) {
  Do({MakePut("a", "1")});
  Begin(kOlder);
  Do({MakePut("a", "2"), MakePut("b", "2")});
  Begin(kNewer);
  Do({MakePut("a", "3"), MakeOp(Op::Kind::kDelete, "b")});
  EXPECT_EQ(ScanAt(kOlder), (Content{{"a", "1"}}));
  EXPECT_EQ(ScanAt(kNewer), (Content{{"a", "2"}, {"b", "2"}}));
  End(kNewer);
  EXPECT_EQ(ScanAt(kOlder), (Content{{"a", "1"}}));
}

TEST_F(CheckpointTest, WhatTheOlderOneSeesIsHandedDown) {
  Do({MakePut("a", "1")});
  Begin(kOlder);
  Begin(kNewer);
  Do({MakePut("a", "2")});
  End(kNewer);
  EXPECT_EQ(GetAt("a", kOlder), "1");
  End(kOlder);
  EXPECT_EQ(KeysOf(KeyKind::kKept), 0U);
}

TEST_F(CheckpointTest, IsStillUntilSomethingIsWritten) {
  Do({MakePut("a", "1")});
  Begin(kOlder);
  EXPECT_TRUE(*IsStill(**store_->NewView(), kScope, kOlder));
  Do({MakePut("a", "2")}, {MakeCompare(kAbsent, "a")});  // it is not done
  EXPECT_TRUE(*IsStill(**store_->NewView(), kScope, kOlder));
  Do({MakePut("b", "2")});
  EXPECT_FALSE(*IsStill(**store_->NewView(), kScope, kOlder));
  Begin(kNewer);
  EXPECT_TRUE(*IsStill(**store_->NewView(), kScope, kNewer));
}

TEST_F(CheckpointTest, IsNotStillWhileATransactionIsPrepared) {
  Begin(kOlder);
  Prepare prepare{{1, 1}, SlotId(7), {}};
  prepare.part.then_ops = {MakePut("a", "1")};
  ASSERT_TRUE(Apply(prepare));
  EXPECT_FALSE(*IsStill(**store_->NewView(), kScope, kOlder));
  ASSERT_TRUE(Apply(Settle{{1, 1}, false}));
  EXPECT_TRUE(*IsStill(**store_->NewView(), kScope, kOlder));
}

TEST_F(CheckpointTest, BegunAgainItStaysWhereItWas) {
  const uint64_t mark = Begin(kOlder);
  Do({MakePut("a", "late")});
  EXPECT_EQ(Begin(kOlder), mark);
  EXPECT_EQ(GetAt("a", kOlder), std::nullopt);
}

TEST_F(CheckpointTest, ThereAreFewAtATime) {
  for (uint64_t i = 0; i < kCheckpointsMax; ++i) Begin(CheckpointId(10 + i));
  const auto more = Apply(BeginCheckpoint{kOlder, 60});
  ASSERT_FALSE(more);
  EXPECT_EQ(more.error().code, ErrorCode::kTooBig);
  End(CheckpointId(10));
  Begin(kOlder);
}

TEST_F(CheckpointTest, ClientsCannotUseUpThoseOfOthers) {
  using Pool = CheckpointOwner::Pool;
  uint64_t ids = 10;
  const auto take_all = [&](const CheckpointOwner& owner) {
    size_t count = 0;
    while (Apply(BeginCheckpoint{CheckpointId(++ids), 60, owner})) ++count;
    return count;
  };
  EXPECT_EQ(take_all({Pool::kReaders, "a"}), kClientCheckpointsMax);
  EXPECT_EQ(take_all({Pool::kReaders, "b"}), kClientCheckpointsMax);
  EXPECT_EQ(take_all({Pool::kReaders, "c"}), 0U);
  EXPECT_EQ(take_all({Pool::kWriters, "d"}), kClientCheckpointsMax);
  EXPECT_EQ(take_all({Pool::kWriters, "e"}), kClientCheckpointsMax);
  EXPECT_EQ(take_all({}), kCheckpointsMax);
}

TEST_F(CheckpointTest, WhatItKeepsIncludesTheChunksOfLargeValues) {
  PutLarge("large", Bytes(1000, 'x'));
  const Checkpoint checkpoint{kOlder, Begin(kOlder)};
  const auto keeps_more_than = [&](uint64_t bytes) {
    return KeepsMoreThan(**store_->NewView(), kScope, checkpoint, bytes).value();
  };
  Do({MakePut("new", "value")});
  EXPECT_FALSE(keeps_more_than(0));
  Do({MakeOp(Op::Kind::kDelete, "large")});
  EXPECT_TRUE(keeps_more_than(1000));
  EXPECT_FALSE(keeps_more_than(1100));
}

TEST_F(CheckpointTest, EndsInStepsAndIsNotReadMeanwhile) {
  constexpr size_t kKeys = 2 * kEndedItemsMax + 1;
  for (size_t i = 0; i < kKeys; ++i) Do({MakePut("k" + std::to_string(i), "old")});
  Begin(kOlder);
  Begin(kNewer);
  for (size_t i = 0; i < kKeys; ++i) Do({MakePut("k" + std::to_string(i), "new")});
  ASSERT_FALSE(Apply(EndCheckpoint{kNewer})->succeeded);
  const auto gone = Read(**store_->NewView(), kScope, "k0", kNewer);
  ASSERT_FALSE(gone);
  EXPECT_EQ(gone.error().code, ErrorCode::kNotFound);
  Do({MakePut("k0", "newer")});
  for (const auto& [key, value] : ScanAt(kOlder, 1000)) EXPECT_EQ(value, "old") << key;
  EXPECT_EQ(ScanAt(kOlder, 1000).size(), kKeys);
  EXPECT_EQ(End(kNewer), 2);
  EXPECT_EQ(End(kOlder), 3);
  EXPECT_EQ(KeysOf(KeyKind::kKept) + KeysOf(KeyKind::kCheckpoint), 0U);
}

TEST_F(CheckpointTest, ManyLaterRecordsEndAPageThatHasNone) {
  Begin(kOlder);
  for (size_t i = 0; i < kUnseenMax + 2; i += 1000) {
    std::vector<Op> ops;
    for (size_t j = i; j < i + 1000; ++j) ops.push_back(MakePut(std::to_string(1'000'000 + j), ""));
    Do(std::move(ops));
  }
  const auto view = store_->NewView();
  const auto page = ScanKeys(**view, kScope.keyspace, std::span(&kScope.slot, 1), {}, kOlder);
  ASSERT_TRUE(page);
  EXPECT_TRUE(page->items.empty());
  EXPECT_FALSE(page->cursor.empty());
  EXPECT_EQ(ScanAt(kOlder), Content());
}

TEST_F(CheckpointTest, OnlyErasingEndsASnapshot) {
  Do({MakePut("a", "1")});
  const CheckpointId id = Snapshot();
  Do({MakePut("a", "2")});
  ASSERT_TRUE(Apply(EndCheckpoint{id}));
  EXPECT_EQ(GetAt("a", id), "1");
}

TEST_F(CheckpointTest, LateCommandsDoNotBringBackASnapshot) {
  const CheckpointId id = SnapshotIdFrom(999);
  const uint64_t mark = Begin(id);
  EXPECT_TRUE(Pin(id, mark));
  End(id);
  Begin(id);
  EXPECT_FALSE(Pin(id, mark));
  EXPECT_EQ(Read(**store_->NewView(), kScope, "a", id).error().code, ErrorCode::kTrimmed);
}

TEST_F(CheckpointTest, HeldBytesMoveToTheOlderSnapshotInSteps) {
  constexpr size_t kKeys = 2 * kEndedItemsMax + 1;
  for (size_t i = 0; i < kKeys; ++i) Do({MakePut(std::to_string(i), "old")});
  const Content content = ScanAt(std::nullopt, 1000);
  const CheckpointId older = Snapshot();
  const CheckpointId newer = Snapshot();
  for (size_t i = 0; i < kKeys; ++i) Do({MakeOp(Op::Kind::kDelete, std::to_string(i))});
  const uint64_t held = HeldBy(newer);
  EXPECT_GT(held, 3 * kKeys);
  EXPECT_EQ(HeldBy(older), 0U);
  ASSERT_FALSE(EndSome(newer)->succeeded);
  EXPECT_EQ(HeldBy(older) + HeldBy(newer), held);
  EXPECT_EQ(ScanAt(older, 1000), content);
  End(newer);
  EXPECT_EQ(HeldBy(older), held);
}

TEST_F(CheckpointTest, HundredsOfSnapshotsEachKeepTheirValue) {
  std::vector<CheckpointId> ids;
  for (int i = 0; i < 300; ++i) {
    Do({MakePut("a", std::to_string(i))});
    ids.push_back(Snapshot());
  }
  for (size_t i = 0; i < ids.size(); ++i) EXPECT_EQ(GetAt("a", ids[i]), std::to_string(i));
}

TEST(KeptRecord, IsVerifiedByTheChecksumOfItsData) {
  const Scope scope{SlotId(1), KeyspaceId(2)};
  Bytes raw = EncodeStored(StoreKey(scope, KeyKind::kData, "a"), 5, Codec::kNone, "value");
  EXPECT_TRUE(Verify(KeptKey(scope, 7, "a"), raw));
  raw.back() = 'x';
  EXPECT_FALSE(Verify(KeptKey(scope, 7, "a"), raw));
}

// Random writes of every kind with checkpoints that come and go, against maps that were copied.
class CheckpointModel : public CheckpointTest, public testing::WithParamInterface<uint64_t> {
 protected:
  void Write() {
    const Bytes key = "k" + std::to_string(random_.Below(12));
    const Bytes value = std::to_string(random_.Next());
    switch (random_.Below(5)) {
      case 0:
        Do({MakeOp(Op::Kind::kDelete, key)});
        now_has_.erase(key);
        return;
      case 1:
        PutLarge(key, Bytes(250, 'x') + value);
        now_has_[key] = Bytes(250, 'x') + value;
        return;
      case 2: {  // of several slots
        const TxnId id{++unique_, unique_};
        Prepare prepare{id, SlotId(9), {}};
        prepare.part.then_ops = {MakePut(key, value)};
        ASSERT_TRUE(Apply(prepare));
        const bool commit = random_.OneIn(2);
        ASSERT_TRUE(Apply(Settle{id, commit}));
        if (commit) now_has_[key] = value;
        return;
      }
      case 3: {  // twice in one command
        Do({MakePut(key, "first"), MakeOp(Op::Kind::kDelete, key), MakePut(key, value)});
        now_has_[key] = value;
        return;
      }
      default:
        Do({MakeOp(Op::Kind::kMax, "n", static_cast<int64_t>(++unique_))});
        now_has_["n"] = EncodeI64(static_cast<int64_t>(unique_));
    }
  }
  void BeginOrEnd() {
    if (GetParam() >= 20 && random_.OneIn(3)) {
      had_[Snapshot()] = now_has_;
    } else if (had_.size() < kCheckpointsMax && random_.OneIn(2)) {
      const CheckpointId id(random_.Next() | 1);
      Begin(id);
      had_[id] = now_has_;
    } else if (!had_.empty()) {
      const auto one = std::next(had_.begin(), static_cast<ptrdiff_t>(random_.Below(had_.size())));
      End(one->first);
      had_.erase(one);
    }
  }
  void Compare() {
    EXPECT_EQ(ScanAt(std::nullopt), now_has_);
    for (const auto& [id, content] : had_) {
      EXPECT_EQ(ScanAt(id), content);
      for (int i = 0; i < 12; ++i) {
        const Bytes key = "k" + std::to_string(i);
        const auto known = content.find(key);
        EXPECT_EQ(GetAt(key, id),
                  known == content.end() ? std::nullopt : std::optional<Bytes>(known->second));
      }
    }
  }

  Random random_{GetParam()};
  uint64_t unique_ = 0;
  Content now_has_;
  std::map<CheckpointId, Content> had_;
};

TEST_P(CheckpointModel, ReadsAreThoseOfTheRememberedMaps) {
  for (int i = 0; i < 400; ++i) {
    Write();
    if (random_.OneIn(8)) BeginOrEnd();
    if (random_.OneIn(8)) Compare();
    if (random_.OneIn(50)) machine_ = Machine();  // what it knows it may forget
    if (HasFailure()) return;
  }
  Compare();
  while (!had_.empty()) {
    End(had_.begin()->first);
    had_.erase(had_.begin());
    Compare();
  }
  EXPECT_EQ(KeysOf(KeyKind::kKept) + KeysOf(KeyKind::kCheckpoint), 0U);
  EXPECT_EQ(KeysOf(KeyKind::kKeptIndex) + KeysOf(KeyKind::kPinned), 0U);
  size_t chunks = 0;
  for (const auto& [key, value] : now_has_)
    chunks += value.size() > 250 ? (value.size() + 99) / 100 : 0;
  EXPECT_EQ(KeysOf(KeyKind::kChunk), chunks);
}
INSTANTIATE_TEST_SUITE_P(Seeds, CheckpointModel, testing::Range<uint64_t>(0, 20));
INSTANTIATE_TEST_SUITE_P(WithSnapshots, CheckpointModel, testing::Range<uint64_t>(20, 60));

TEST_F(CheckpointTest, ADamagedRecordDoesNotReplaceTheOneThatWasKept) {
  const Op put{.kind = Op::Kind::kPut, .key = "k", .value = "first"};
  Do({put});
  Begin(CheckpointId(1));
  Do({put});
  {
    const auto txn = store_->Begin().value();
    txn->Put(StoreKey(kScope, KeyKind::kData, "k"), "damaged");
    txn->Commit(++version_);
  }
  Do({put});
  EXPECT_EQ(ScanAt(CheckpointId(1)), (Content{{"k", "first"}}));
}

}  // namespace
}  // namespace metaring::state
