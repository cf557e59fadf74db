// SPDX-License-Identifier: Apache-2.0
//
// Bytes that rot, in the log and in the store of one replica: noticed, repaired from the others,
// never spread.
#include <gtest/gtest.h>

#include <algorithm>

#include "kvnode/state/layout.h"
#include "kvnode/strong/snapshot/snapshot_format.h"
#include "tests/unit/strong/cluster.h"

namespace metaring::strong {
namespace {

using raft::LogIndex;

constexpr int kKeys = 40;

Bytes KeyOf(int number) {
  return "key-" + std::to_string(100 + number);
}

class Damage : public testing::Test {
 protected:
  explicit Damage(const EngineOptions& options = {}) : cluster(3, options) {
    cluster.Create({1, 2, 3});
    leader = cluster.Leader();
    follower = leader % 3 + 1;
    for (int i = 0; i < kKeys; ++i) EXPECT_TRUE(cluster.Put(leader, KeyOf(i), "value"));
    cluster.Run(1'000);
  }

  // A bit of the first record of the log that has these bytes.
  void DamageLog(uint64_t id, const Bytes& marker) {
    const std::vector<std::string> names = *cluster.node(id).disk().List();
    for (const std::string& name : names) {
      if (!name.ends_with(".log")) continue;
      const auto file = cluster.node(id).disk().Open(name);
      const size_t at = (*file)->ReadAt(0, *(*file)->Size())->find(marker);
      if (at == Bytes::npos) continue;
      return cluster.node(id).disk().Damage(name, at, 0x04);
    }
    FAIL() << "the log of " << id << " does not have " << marker;
  }

  // A bit of the stored value, while the node is down; then it starts.
  void DamageStore(uint64_t id, const Bytes& key) {
    FlipBit(id, state::StoreKey(kScope, state::KeyKind::kData, key), "value");
  }
  // Of the first byte of `text` in what is stored.
  void FlipBit(uint64_t id, const Bytes& store_key, ByteView text) {
    store::Store& store = cluster.node(id).store();
    ASSERT_TRUE(store.Flush());
    cluster.node(id).Crash();
    const auto txn = store.Begin();
    Bytes raw(**(*txn)->Get(store_key));
    raw.at(raw.find(text)) ^= 0x04;
    (*txn)->Put(store_key, raw);
    (*txn)->Commit(store.applied() + 1);
    ASSERT_TRUE(store.Flush());
    cluster.node(id).Start();
  }
  // What a read would bring.
  Result<std::optional<state::Record>> Look(uint64_t id, const Bytes& key) {
    return state::Read(**cluster.node(id).store().NewView(), kScope, key);
  }

  template <typename Body>
  void Do(const Body& body) {
    cluster.engine(cluster.Leader())
        .Propose(
            kGroup, state::EncodeCommand(kScope, 1, body), log::SpaceUse::kNormal,
            [](const Result<state::Applied>& reply) { EXPECT_TRUE(reply && reply->succeeded); });
    cluster.Run(1'000);
  }

  bool IsRenewed() { return cluster.engine(follower).counters().snapshots_installed == 1; }
  bool IsWhole(uint64_t id) {
    LogIndex last;
    for (const uint64_t any : {1u, 2u, 3u}) {
      if (const auto status = cluster.engine(any).Look(kGroup)) {
        last = std::max(last, status->last_index);
      }
    }
    const auto status = cluster.engine(id).Look(kGroup);
    return status && !status->damaged && status->applied_index == last;
  }
  void ExpectEqualData() {
    EXPECT_TRUE(cluster.RunUntil([&] { return IsWhole(1) && IsWhole(2) && IsWhole(3); }));
    const auto first = SnapshotSource::Open(cluster.node(1).store(), kGroup);
    const Bytes expected = *(*first)->Next(UINT64_MAX);
    for (const uint64_t id : {2u, 3u}) {
      const auto other = SnapshotSource::Open(cluster.node(id).store(), kGroup);
      const auto data = (*other)->Next(UINT64_MAX);
      ASSERT_TRUE(data) << data.error().message;
      EXPECT_TRUE(*data == expected) << id;
    }
  }

  Cluster cluster;
  uint64_t leader = 0;
  uint64_t follower = 0;
};

TEST_F(Damage, ALogThatRottedIsRepairedByTheLeader) {
  cluster.node(follower).Crash();  // nothing was flushed: all of it is in the log alone
  DamageLog(follower, KeyOf(20));
  cluster.node(follower).Start();
  ASSERT_EQ(cluster.node(follower).fatal(), "");
  EXPECT_TRUE(cluster.engine(follower).Look(kGroup)->damaged);
  ExpectEqualData();
  EXPECT_EQ(cluster.engine(follower).counters().repairs, 1u);
  // And it is remembered as repaired.
  cluster.node(follower).Crash();
  cluster.node(follower).Start();
  ASSERT_EQ(cluster.node(follower).fatal(), "");
  EXPECT_FALSE(cluster.engine(follower).Look(kGroup)->damaged);
}

TEST_F(Damage, AReplicaThatLostAPartOfItsLogCountsForNoMajority) {
  const uint64_t third = 6 - leader - follower;
  cluster.node(follower).Crash();
  DamageLog(follower, KeyOf(20));
  cluster.node(leader).Crash();
  cluster.node(follower).Start();
  cluster.Run(20'000);
  EXPECT_NE(cluster.engine(third).Look(kGroup)->role, raft::Role::kLeader);
  EXPECT_TRUE(cluster.engine(follower).Look(kGroup)->damaged);
  cluster.node(leader).Start();
  ExpectEqualData();
}

TEST_F(Damage, AFollowerThatReadsADamagedRecordTakesItsStateAnew) {
  DamageStore(follower, KeyOf(7));
  cluster.Run(2'000);
  const auto read = Look(follower, KeyOf(7));
  ASSERT_FALSE(read);
  cluster.engine(follower).Distrust(kGroup, read.error());
  EXPECT_TRUE(cluster.RunUntil([&] { return IsRenewed(); }));
  EXPECT_TRUE(Look(follower, KeyOf(7)));
  ExpectEqualData();
  // The log below which the state was replaced is whole.
  ASSERT_TRUE(cluster.Put(cluster.Leader(), "more", "1"));
  cluster.Run(1'000);
  cluster.node(follower).Crash();
  cluster.node(follower).Start();
  ASSERT_EQ(cluster.node(follower).fatal(), "");
  EXPECT_FALSE(cluster.engine(follower).Look(kGroup)->damaged);
  ExpectEqualData();
}

TEST_F(Damage, TheStateIsRenewedWhileTheGroupIsBusy) {
  DamageStore(follower, KeyOf(7));
  cluster.Run(2'000);
  cluster.engine(follower).Distrust(kGroup, Look(follower, KeyOf(7)).error());
  for (int i = 0; i < 500 && !Look(follower, KeyOf(7)); ++i) {
    ASSERT_TRUE(cluster.Put(leader, "busy", std::to_string(i)));
  }
  EXPECT_TRUE(Look(follower, KeyOf(7)));
  ExpectEqualData();
}

TEST_F(Damage, ALeaderHandsOverFirst) {
  DamageStore(follower, KeyOf(7));
  cluster.Run(2'000);
  ASSERT_TRUE(cluster.engine(leader).TransferLeadership(kGroup, NodeId(follower)));
  ASSERT_TRUE(cluster.RunUntil([&] { return cluster.Leader() == follower; }));
  cluster.engine(follower).Distrust(kGroup, Look(follower, KeyOf(7)).error());
  EXPECT_TRUE(cluster.RunUntil([&] { return Look(follower, KeyOf(7)).has_value(); }));
  EXPECT_NE(cluster.Leader(), follower);
  ExpectEqualData();
}

TEST_F(Damage, WhatCannotBeReadIsNotApplied) {
  DamageStore(follower, KeyOf(7));
  cluster.Run(2'000);
  state::Transaction swap;
  state::Compare& compare = swap.compares.emplace_back();
  compare.kind = state::Compare::Kind::kValue;
  compare.key = KeyOf(7);
  compare.value = "value";
  swap.then_ops.push_back({.key = "swapped", .value = "yes"});
  bool done = false;
  cluster.engine(cluster.Leader())
      .Propose(
          kGroup, state::EncodeCommand(kScope, 1, swap), log::SpaceUse::kNormal,
          [&](const Result<state::TransactReply>& reply) { done = reply && reply->succeeded; });
  EXPECT_TRUE(cluster.RunUntil([&] { return done; }));
  EXPECT_TRUE(cluster.RunUntil([&] { return IsRenewed(); }));
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.Stored(follower, "swapped") == "yes"; }));
  ExpectEqualData();
}

TEST_F(Damage, AListOfVersionsIsRepairedAndItsKeyStaysWritable) {
  state::Transaction put;
  put.terms = {'!', {.keep_versions = 3, .epoch = 2}};  // the time is one byte of the list
  put.then_ops.push_back({.key = KeyOf(7), .value = "second"});
  Do(put);
  FlipBit(follower, state::StoreKey(kScope, state::KeyKind::kHistory, KeyOf(7)), "!");
  put.then_ops.front().value = "third";
  Do(put);
  EXPECT_TRUE(cluster.RunUntil([&] { return IsRenewed(); }));
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.Stored(follower, KeyOf(7)) == "third"; }));
  ExpectEqualData();
}

TEST_F(Damage, AnOverwrittenHeadOfALargeValueLeavesNoChunks) {
  constexpr uint64_t kUpload = 0x2121212121212121;
  Do(state::StageChunk{kUpload, 0, "chunk"});
  Do(state::Publish{KeyOf(7), state::Codec::kNone, {kUpload, 1, 5}, std::nullopt});
  FlipBit(follower, state::StoreKey(kScope, state::KeyKind::kData, KeyOf(7)), "!!!!");
  EXPECT_TRUE(cluster.Put(cluster.Leader(), KeyOf(7), "value"));
  EXPECT_TRUE(cluster.RunUntil([&] { return IsRenewed(); }));
  const auto view = cluster.node(follower).store().NewView();
  EXPECT_FALSE(*(*view)->Contains(state::ChunkKey(kScope, kUpload, 0)));
}

TEST_F(Damage, OfWhatIsPreparedDoesNotBecomeAValue) {
  state::Prepare prepare{{1, 1}, SlotId(1), {}};
  prepare.part.then_ops.push_back({.key = "new", .value = "prepared"});
  Do(prepare);
  FlipBit(follower, state::TxnKey(kScope, state::KeyKind::kPrepared, prepare.id), "prepared");
  EXPECT_FALSE((*SnapshotSource::Open(cluster.node(follower).store(), kGroup))->Next(UINT64_MAX));
  Do(state::Settle{prepare.id, true});
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.Stored(follower, "new") == "prepared"; }));
  ExpectEqualData();
}

TEST(Seal, LetsNoFlippedBitChangeTheValue) {
  const auto store = store::NewMemoryStore();
  const auto txn = store->Begin();
  state::PutSealed(**txn, "key", "value");
  const Bytes sealed(**(*txn)->Get("key"));
  EXPECT_EQ(*state::Unseal("key", sealed), "value");
  EXPECT_FALSE(state::Unseal("kez", sealed));
  for (size_t bit = 0; bit < 8 * sealed.size(); ++bit) {
    Bytes raw = sealed;
    raw[bit / 8] = static_cast<char>(raw[bit / 8] ^ 1 << bit % 8);
    const auto value = state::Unseal("key", raw);
    EXPECT_TRUE(value ? *value == "value" : state::DamagedKey(value.error()) == "key") << bit;
  }
  EXPECT_EQ(*state::Unseal("key", "written before seals"), "written before seals");
}

TEST(DamageAlone, IsAnOutcomeWhereNobodyElseHasTheRecord) {
  Cluster cluster(1);
  cluster.Create({1});
  cluster.Leader();
  const Error damage{ErrorCode::kCorrupt, "damaged", "a key"};
  cluster.engine(1).Distrust(kGroup, damage);
  EXPECT_TRUE(cluster.Put(1, "a", "1"));
  EXPECT_EQ(cluster.engine(1).counters().damages, 0u);
}

class DamageAndSmallLog : public Damage {
 protected:
  static EngineOptions Options() {
    EngineOptions options;
    options.log_keep_bytes = 200'000;
    options.install_bytes_max = 100'000;
    return options;
  }
  DamageAndSmallLog() : Damage(Options()) {}
};

TEST_F(DamageAndSmallLog, NoSnapshotHasADamagedRecord) {
  DamageStore(leader, KeyOf(7));
  cluster.Run(3'000);
  const uint64_t now = cluster.Leader();
  if (now != leader) {
    ASSERT_TRUE(cluster.engine(now).TransferLeadership(kGroup, NodeId(leader)));
    ASSERT_TRUE(cluster.RunUntil([&] { return cluster.Leader() == leader; }));
  }
  cluster.node(follower).Crash();
  for (int i = 0; i < 300; ++i) {
    // It hands over when it has to make a snapshot.
    const Bytes key = "large" + std::to_string(i % 50);
    ASSERT_TRUE(cluster.RunUntil(
        [&] { return cluster.Put(cluster.Leader(), key, Bytes(20'000, 'x')).has_value(); }));
    if (i % 50 == 0) {
      ASSERT_TRUE(cluster.node(cluster.Leader()).store().Flush());
    }
  }
  cluster.node(follower).Start();
  EXPECT_TRUE(cluster.RunUntil([&] { return IsWhole(follower) && Look(leader, KeyOf(7)); }));
  ASSERT_TRUE(Look(follower, KeyOf(7)));
  EXPECT_EQ((**Look(follower, KeyOf(7))).value, "value");
  ExpectEqualData();
}

}  // namespace
}  // namespace metaring::strong
