// SPDX-License-Identifier: Apache-2.0
//
// What the state machine lists, as a page reads it.
#include "kvnode/state/change_list.h"

#include <fmt/format.h>

#include <string>

#include "kvnode/watch/events.h"
#include "kvnode/watch/page.h"
#include "tests/unit/state/machine_fixture.h"

namespace metaring::state {
namespace {

using Action = EditChangeList::Action;

class ChangeListTest : public MachineFixture {
 protected:
  // As a replica applies it: decoded from the log.
  template <typename Body>
  bool Log(const Body& body) {
    const Result<Command> command = DecodeCommand(EncodeCommand(kScope, now_, body));
    EXPECT_TRUE(command);
    auto txn = store_->Begin();
    const Result<Applied> reply = machine_.Apply(**txn, ++version_, *command);
    (*txn)->Commit(version_);
    return reply && reply->succeeded;
  }
  static Transaction Of(std::vector<Op> ops) {
    Transaction transaction;
    transaction.then_ops = std::move(ops);
    return transaction;
  }
  bool Write(std::vector<Op> ops) { return Log(Of(std::move(ops))); }
  void Start(uint64_t bytes_max = 1 << 20) { Log(EditChangeList{Action::kStart, bytes_max}); }
  void Overwrite(const Bytes& key, const Bytes& raw) {
    auto txn = store_->Begin();
    (*txn)->Put(key, raw);
    (*txn)->Commit(++version_);
    machine_ = Machine();
  }
  ChangeList List() { return *ReadChangeList(**store_->NewView(), kScope); }
  size_t StoredCommits() {
    size_t count = 0;
    const Bytes range = StoreKey(kScope, KeyKind::kListedCommit, "");
    const auto view = store_->NewView();
    const auto cursor = (*view)->NewCursor();
    for (cursor->SeekPrefix(range); cursor->Valid(); cursor->Next()) ++count;
    return count;
  }
  Result<watch::SlotPage> Page(uint64_t position, const watch::Filter& filter = {},
                               watch::Room room = {1 << 20, 1 << 20, true}) {
    return watch::ReadSlotPage(**store_->NewView(), kScope, List(), position, filter, room);
  }
  // "put a=new<old" for each change, and "|" after each commit.
  std::string Story(uint64_t position = 0, watch::Filter filter = {}) {
    filter.previous_values = true;
    const auto page = Page(position, filter);
    if (!page) return std::string(ErrorCodeName(page.error().code));
    const auto shown = [](const std::optional<Encoded>& value) -> std::string {
      if (!value) return "";
      return value->value.size() > 9 ? fmt::format("({})", value->value.size()) : value->value;
    };
    std::string story;
    for (const watch::Commit& commit : page->commits) {
      for (const watch::Change& each : commit.changes) {
        story += fmt::format("{} {}={}<{} ", watch::ChangeTypeName(each.type), each.key,
                             shown(each.value), shown(each.previous_value));
      }
      story += "|";
    }
    return story;
  }
};

TEST_F(ChangeListTest, NothingIsStoredUntilItIsStarted) {
  Write({MakePut("a", "1")});
  EXPECT_FALSE(*(*store_->NewView())->Get(StoreKey(kScope, KeyKind::kChangeList, "")));
  EXPECT_EQ(StoredCommits(), 0U);
  Start();
  Write({MakePut("a", "2")});
  Write({MakeOp(Op::Kind::kDelete, "a")});
  EXPECT_EQ(Story(), "put a=2<1 |delete a=<2 |");
  EXPECT_EQ(Story(1), "delete a=<2 |");
}

TEST_F(ChangeListTest, RecordsHaveTheDocumentedBytes) {
  version_ = 5;
  Start(300);
  Write({MakePut("a", "hi")});
  const auto view = store_->NewView();
  const auto unsealed = [&](const Bytes& key) { return Bytes(*Unseal(key, **(*view)->Get(key))); };
  EXPECT_EQ(unsealed(Bytes("\0\0\0\0\0\1y\0\0\0\0\0\0\0\1", 15)),
            Bytes("\7\0\1\1\1a\7\1\2hi\0\0", 13));
  EXPECT_EQ(unsealed(Bytes("\0\0\0\0\0\1w", 7)), Bytes("\0\1\x28\xac\2", 5));
  EXPECT_EQ(EncodeCommand(kScope, 0, EditChangeList{Action::kTrim, 5}),
            Bytes("\1\x14\0\1\0\0\0\0\0\0\0\0\2\5", 14));
}

class HashedList : public ChangeListTest {
 public:
  void TestBody() override {}
  ChainHash After(ChainHash seed, const Bytes& first_value) {
    SetUp();
    Log(EditChangeList{Action::kStart, 1 << 20, seed});
    Write({MakePut("a", first_value)});
    Write({MakePut("b", "the same in every history")});
    return List().hash.value_or(0);
  }
};

TEST(ChangeListHashes, DependOnTheSeedAndOnEveryEarlierWrite) {
  const Bytes large(kListedValueBytesMax + 1, 'x');
  EXPECT_EQ(HashedList().After(1, "x"), HashedList().After(1, "x"));
  EXPECT_NE(HashedList().After(1, "x"), HashedList().After(2, "x"));
  EXPECT_NE(HashedList().After(1, "x"), HashedList().After(1, "y"));
  EXPECT_NE(HashedList().After(1, large + "x"), HashedList().After(1, large + "y"));
}

TEST_F(ChangeListTest, APositionKeepsItsHashThroughAnUpgradeAndTrims) {
  Start();
  Write({MakePut("a", "1")});
  std::vector<ChainHash> hashes = {0, Page(0)->hash};
  for (const char* value : {"2", "3"}) {
    Log(EditChangeList{Action::kStart, 1 << 20, 77});
    Write({MakePut("a", value)});
    hashes.push_back(Page(0)->hash);
  }
  EXPECT_EQ(hashes[1], 0U);
  EXPECT_NE(hashes[2], 0U);
  const watch::SlotPage page = *Page(0);
  for (const watch::Commit& commit : page.commits) {
    EXPECT_EQ(commit.previous_hash, hashes[commit.position - 1]);
    EXPECT_EQ(commit.hash, hashes[commit.position]);
  }
  for (uint64_t position = 0; position < hashes.size(); ++position) {
    Log(EditChangeList{Action::kTrim, position});
    EXPECT_EQ(Page(position, {}, {})->start_hash, hashes[position]);
  }
}

TEST_F(ChangeListTest, ACommandListsItsNetEffectOnEachKey) {
  Write({MakePut("old", "1")});
  Start();
  Write({MakePut("z", "1"), MakeOp(Op::Kind::kDelete, "old"), MakePut("brief", "1"),
         MakePut("z", "2"), MakePut("old", "2"), MakeOp(Op::Kind::kDelete, "brief")});
  EXPECT_EQ(Story(), "put z=2< put old=2<1 |");
}

TEST_F(ChangeListTest, WhatChangesNothingIsNotListed) {
  Start();
  Write({MakeOp(Op::Kind::kDelete, "missing")});
  Transaction failing = Of({MakePut("a", "1")});
  failing.compares.push_back(MakeCompare(kExists, "missing"));
  EXPECT_FALSE(Log(failing));
  Transaction retried = Of({MakePut("b", "1")});
  retried.request_id = RequestId{1, 1, 0};
  EXPECT_TRUE(Log(retried) && Log(retried));
  EXPECT_EQ(Story(), "put b=1< |");
}

TEST_F(ChangeListTest, ALargeValueComesFromItsRecordWhileThatIsCurrent) {
  Start();
  Write({MakePut("a", Bytes(kListedValueBytesMax, 'x'))});
  Write({MakePut("a", Bytes(9000, 'x'))});
  Write({MakePut("a", Bytes(9001, 'x'))});
  Log(StageChunk{1, 0, Bytes(20, 'x')});
  Publish publish;
  publish.key = "b";
  publish.head = {1, 1, 20};
  Log(publish);
  EXPECT_EQ(Story(), "put a=(8192)< |put a=<(8192) |put a=(9001)< |put b=(20)< |");
  EXPECT_EQ(Story(0, {.value_bytes_max = -1}), "put a=< |put a=< |put a=< |put b=< |");
}

TEST_F(ChangeListTest, EveryPartOfACommittedTransactionIsListedOnce) {
  Start();
  Log(Prepare{{1, 1}, SlotId(7), Of({MakePut("aborted", "1")})});
  Log(Settle{{1, 1}, false});
  Log(Prepare{{2, 1}, SlotId(7), Of({MakePut("a", "1")})});
  EXPECT_EQ(List().last, 0U);
  Log(Settle{{2, 1}, true});
  Log(Settle{{2, 1}, true});
  Decide decide;
  decide.id = {3, 1};
  decide.others = {SlotId(4), SlotId(5)};
  Log(decide);
  Log(decide);
  EXPECT_EQ(Story(), "put a=1< |");
  const std::vector<watch::Commit> parts = Page(0, {.all_parts = true})->commits;
  ASSERT_EQ(parts.size(), 2U);
  EXPECT_TRUE(parts[0].part->id == (TxnId{2, 1}) && parts[0].part->home == SlotId(7));
  EXPECT_TRUE(parts[1].part->home == kScope.slot && parts[1].part->others == decide.others);
}

TEST_F(ChangeListTest, AnExpiryIsListedAsSuch) {
  Start();
  Transaction expiring = Of({MakePut("a", "1")});
  expiring.then_ops.front().ttl_ms = 10;
  expiring.terms.now_ms = 1000;
  Log(expiring);
  Log(Expire{{.now_ms = 1005}, {"a"}});
  Log(Expire{{.now_ms = 1010}, {"a"}});
  EXPECT_EQ(Story(), "put a=1< |expire a=<1 |");
}

TEST_F(ChangeListTest, ItKeepsToItsSizeButAlwaysHasTheNewestCommit) {
  Start(500);
  for (int i = 0; i < 100; ++i) Write({MakePut("a", "1")});
  EXPECT_LE(List().bytes, 500U);
  EXPECT_GT(List().bytes, 400U);
  EXPECT_EQ(StoredCommits(), List().last - List().dropped);
  EXPECT_EQ(Story(List().dropped - 1), "trimmed");
  EXPECT_TRUE(Page(List().dropped));
  Write({MakePut("b", Bytes(1000, 'x'))});
  EXPECT_EQ(StoredCommits(), 1U);
  EXPECT_EQ(Story(100), "put b=(1000)< |");
}

TEST_F(ChangeListTest, NoCursorPassesTheTimeInWhichItWasStopped) {
  Start();
  for (uint64_t i = 0; i < kCommitsDroppedMax + 5; ++i) Write({MakePut("a", "1")});
  const uint64_t at_end = List().last;
  EXPECT_TRUE(Log(EditChangeList{Action::kTrim, 2}));
  EXPECT_EQ(List().dropped, 2U);
  EXPECT_FALSE(Log(EditChangeList{Action::kStop, 0}));
  EXPECT_TRUE(Log(EditChangeList{Action::kStop, 0}));
  Write({MakePut("unseen", "1")});
  EXPECT_EQ(StoredCommits(), 0U);
  Start();
  EXPECT_EQ(Story(at_end), "trimmed");
  EXPECT_EQ(Story(List().last), "");
}

TEST_F(ChangeListTest, APageBoundsItsSizeAndItsWork) {
  Start();
  for (int i = 0; i < 10; ++i) Write({MakePut("a", Bytes(1000, 'x'))});
  EXPECT_EQ(Page(0, {}, {2500, 1 << 20, true})->position, 2U);
  EXPECT_EQ(Page(0, {}, {1, 1 << 20, true})->position, 1U);
  EXPECT_EQ(Page(0, {}, {1, 1 << 20, false})->position, 0U);
  const auto skipped = Page(0, {.prefixes = {"b"}}, {1 << 20, 4000, true});
  EXPECT_TRUE(skipped->commits.empty());
  EXPECT_EQ(skipped->position, 3U);
}

TEST_F(ChangeListTest, DamageIsReportedAndFailsNoWrite) {
  Start();
  Overwrite(StoreKey(kScope, KeyKind::kData, "a"), "rotten");
  EXPECT_TRUE(Write({MakePut("a", "1")}));
  EXPECT_TRUE(machine_.changes().TakeDamage());
  EXPECT_EQ(Story(), "put a=1< |");

  Overwrite(ListedCommitKey(kScope, 1), "rotten");
  EXPECT_EQ(Story(), "corrupt");

  Overwrite(StoreKey(kScope, KeyKind::kChangeList, ""), "rotten");
  EXPECT_TRUE(Write({MakePut("a", "2")}));
  EXPECT_TRUE(machine_.changes().TakeDamage());
  EXPECT_EQ(StoredCommits(), 0U);
  Start();
  EXPECT_EQ(Story(1), "trimmed");
}

}  // namespace
}  // namespace metaring::state
