// SPDX-License-Identifier: Apache-2.0
#include "kvnode/cluster/map_record.h"

#include <gtest/gtest.h>

#include "kvnode/base/random.h"
#include "kvnode/cluster/current_map.h"
#include "kvnode/cluster/map_file.h"
#include "tests/sim/sim_disk.h"
#include "tests/unit/cluster/maps.h"

namespace metaring::cluster {
namespace {

using placement::ClusterMap;

using client::Access;

ClusterState FullState() {
  return {FullMap(), {{"alice", "*", Access::kRead}, {"alice", "files", Access::kAdmin}}};
}

ClusterState WithEpoch(int64_t epoch) {
  ClusterState state = FullState();
  state.map.epoch = epoch;
  return state;
}

TEST(MapRecord, EveryFieldComesBack) {
  const auto state = DecodeMap(EncodeMap(FullState()));
  ASSERT_TRUE(state) << state.error().message;
  ExpectSame(state->map, FullMap());
  ASSERT_EQ(state->grants.size(), 2U);
  EXPECT_EQ(state->grants[0].client, "alice");
  EXPECT_EQ(state->grants[0].keyspace, "*");
  EXPECT_EQ(state->grants[0].access, Access::kRead);
  EXPECT_EQ(state->grants[1].access, Access::kAdmin);
}

// The format: a change that breaks this is one of what is on disk.
TEST(MapRecord, HasTheseBytes) {
  ClusterMap map;
  map.cluster_id = std::string(32, '0');
  map.epoch = 2;
  map.ring_size = 16;
  const Bytes body = Bytes("\x0c\0\x01", 3) + Bytes("\x0b\0\x01\0\0\0\x20", 7) +
                     std::string(32, '0') + Bytes("\x0a\0\x02\0\0\0\0\0\0\0\x02", 11) +
                     Bytes("\x08\0\x03\0\0\0\x10", 7) + Bytes("\x0f\0\x04\x0c\0\0\0\0", 8) +
                     Bytes(2, '\0');
  Bytes record(1, '\x01');
  AppendLittleU64(record, Xxh3(body));
  EXPECT_EQ(Escaped(EncodeMap({map, {}}), 1000), Escaped(record + body, 1000));
}

TEST(MapRecord, ItsFormatIsTheClusterVersion) {
  ClusterState state = FullState();
  state.map.version = placement::kClusterVersion2;
  Bytes record = EncodeMap(state);
  EXPECT_EQ(record[0], 2);
  EXPECT_EQ(DecodeMap(record)->map.version, 2U);
  record[0] = 1;
  EXPECT_EQ(DecodeMap(record).error().code, ErrorCode::kCorrupt);
  state.map.version = placement::kClusterVersionMax + 1;
  EXPECT_EQ(DecodeMap(EncodeMap(state)).error().code, ErrorCode::kFormatMismatch);
  EXPECT_EQ(FromWire(ToWire(state)).error().code, ErrorCode::kFormatMismatch);
}

TEST(ClusterVersion, GatesFeaturesAndNeverDecreases) {
  const ClusterMap before = FullMap();
  const Status refused = RequireClusterVersion(before, placement::kClusterVersion2, "flying");
  ASSERT_FALSE(refused);
  EXPECT_EQ(refused.error().code, ErrorCode::kUnsupported);
  EXPECT_TRUE(refused.error().message.starts_with("flying needs cluster version 2"));
  EXPECT_TRUE(refused.error().message.ends_with("`kvctl cluster upgrade`"));
  ClusterMap upgraded = before;
  upgraded.version = placement::kClusterVersion2;
  ++upgraded.epoch;
  EXPECT_TRUE(RequireClusterVersion(upgraded, placement::kClusterVersion2, "flying"));
  EXPECT_TRUE(ValidateChange(before, upgraded));
  ClusterMap downgraded = before;
  downgraded.epoch = upgraded.epoch + 1;
  EXPECT_FALSE(ValidateChange(upgraded, downgraded));
}

TEST(MapRecord, EachDamagedByteIsNoticed) {
  const Bytes good = EncodeMap(FullState());
  for (size_t i = 0; i < good.size(); ++i) {
    Bytes bad = good;
    bad[i] = static_cast<char>(bad[i] ^ 4);
    const auto map = DecodeMap(bad);
    ASSERT_FALSE(map) << i;
    EXPECT_EQ(map.error().code, i == 0 ? ErrorCode::kFormatMismatch : ErrorCode::kCorrupt);
    ASSERT_FALSE(DecodeMap(ByteView(good).substr(0, i))) << i;
  }
}

TEST(MapRecord, AMapThatIsNotValidIsDamage) {
  ClusterMap map = FullMap();
  map.nodes[1].id = map.nodes[0].id;
  const auto decoded = DecodeMap(EncodeMap({map, {}}));
  ASSERT_FALSE(decoded);
  EXPECT_EQ(decoded.error().code, ErrorCode::kCorrupt);
}

TEST(MapFile, ThereIsNoneAtFirst) {
  sim::SimDisk disk;
  const auto map = LoadMap(disk);
  ASSERT_TRUE(map);
  EXPECT_FALSE(*map);
}

TEST(MapFile, IsSavedOnAFullDisk) {
  sim::SimDisk disk;
  ASSERT_TRUE(SaveMap(disk, WithEpoch(3)));
  for (int64_t epoch = 4; epoch < 10; ++epoch) {
    disk.SetCapacity(disk.used_bytes());
    ClusterState state = WithEpoch(epoch);
    state.grants.push_back({std::string(static_cast<size_t>(epoch), 'b'), "files", Access::kRead});
    ASSERT_TRUE(SaveMap(disk, state)) << epoch;
    EXPECT_EQ((*LoadMap(disk))->map.epoch, epoch);
  }
}

// Power is cut at each call in turn: what is found is the map before or the new one, and the new
// one once SaveMap has said so.
TEST(MapFile, ACrashLeavesOneMapOrTheOther) {
  Random random(7);
  for (uint64_t call = 1; call < 20; ++call) {
    sim::SimDisk disk;
    ASSERT_TRUE(SaveMap(disk, WithEpoch(3)));
    disk.CutPowerAtCall(call);
    const bool saved = SaveMap(disk, WithEpoch(4)).has_value();
    const bool cut = disk.power_is_cut();
    disk.Crash(random);
    const auto map = LoadMap(disk);
    ASSERT_TRUE(map && *map) << call;
    EXPECT_TRUE((*map)->map.epoch == 4 || (!saved && (*map)->map.epoch == 3)) << call;
    ASSERT_TRUE(SaveMap(disk, WithEpoch(5))) << call;
    EXPECT_EQ((*LoadMap(disk))->map.epoch, 5);
    if (!cut) return;
  }
  FAIL() << "it never came to the end";
}

TEST(CurrentMap, OnlyMovesForward) {
  CurrentMap current;
  EXPECT_EQ(current.epoch(), 0);
  EXPECT_EQ(current.Get(), nullptr);
  EXPECT_TRUE(current.Publish(WithEpoch(3)));
  EXPECT_FALSE(current.Publish(WithEpoch(3)));
  EXPECT_FALSE(current.Publish(WithEpoch(2)));
  EXPECT_TRUE(current.Publish(WithEpoch(4)));
  EXPECT_EQ(current.epoch(), 4);
  ASSERT_NE(current.Get()->Find(NodeId(2)), nullptr);
  EXPECT_EQ(current.Get()->Find(NodeId(2))->name, "n2");
  EXPECT_EQ(current.Get()->Find(NodeId(9)), nullptr);
  EXPECT_EQ(current.Get()->ring().ring_size(), 64U);
}

}  // namespace
}  // namespace metaring::cluster
