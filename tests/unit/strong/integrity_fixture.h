// SPDX-License-Identifier: Apache-2.0
//
// A group with the integrity checks on, whose nodes can be copied, restored and damaged.
#ifndef METARING_TESTS_UNIT_STRONG_INTEGRITY_FIXTURE_H_
#define METARING_TESTS_UNIT_STRONG_INTEGRITY_FIXTURE_H_

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "kvnode/state/layout.h"
#include "tests/sim/node_image.h"
#include "tests/unit/strong/cluster.h"

namespace metaring::strong {

using sim::NodeImage;

inline constexpr int64_t kIntegritySecond = 1'000'000'000;

inline EngineOptions WithChecks(int64_t scrub_interval_ns = 0) {
  EngineOptions options;
  options.integrity.peers_take_part = [] { return true; };
  options.integrity.scrub_interval_ns = scrub_interval_ns;
  options.integrity.scrub_bytes_per_second = 256 << 10;
  options.integrity.disk_probe_ns = 5 * kIntegritySecond;
  return options;
}

// As at cluster version 3.
inline EngineOptions WithTermIds() {
  EngineOptions options = WithChecks();
  options.integrity.peers_accept_term_ids = [] { return true; };
  return options;
}

inline Bytes DataKey(const Bytes& key) {
  return state::StoreKey(kScope, state::KeyKind::kData, key);
}

class Integrity : public testing::Test {
 protected:
  explicit Integrity(const EngineOptions& options = WithChecks(), int nodes = 3, int spares = 0)
      : cluster(nodes + spares, options) {
    for (int id = 1; id <= nodes; ++id) ids.push_back(static_cast<uint64_t>(id));
    cluster.Create(ids);
    leader = cluster.Leader();
    second = leader % ids.size() + 1;
    third = second % ids.size() + 1;
    Write("old", 10);
  }

  void Write(const Bytes& value, int keys) {
    for (int i = 0; i < keys; ++i) {
      EXPECT_TRUE(cluster.Put(cluster.Leader(), "key-" + std::to_string(i), value));
    }
    cluster.Run(500);
  }

  void Stop(uint64_t id) {
    EXPECT_TRUE(cluster.node(id).store().Flush());
    cluster.node(id).Crash();
  }

  // Changes the store of a node that is down.
  template <typename Edit>
  void EditStore(uint64_t id, const Edit& edit) {
    store::Store& store = cluster.node(id).store();
    {
      const auto txn = store.Begin();
      edit(**txn);
      (*txn)->Commit(store.applied() + 1);
    }
    EXPECT_TRUE(store.Flush());
  }

  void DamageRecord(uint64_t id, const Bytes& key) {
    EditStore(id, [&](store::Txn& txn) {
      Bytes raw(**txn.Get(DataKey(key)));
      raw.back() ^= 1;
      txn.Put(DataKey(key), raw);
    });
  }

  NodeImage ImageOf(uint64_t id) { return sim::ImageOf(cluster.node(id)); }
  void Restore(uint64_t id, const NodeImage& image) { RestoreImage(cluster.node(id), image); }

  GroupStatus Look(uint64_t id) { return *cluster.engine(id).Look(kGroup); }

  GroupCheck Verify() {
    Engine& engine = cluster.engine(cluster.Leader());
    engine.Verify({});
    EXPECT_TRUE(cluster.RunUntil([&] { return engine.verification().pending == 0; }));
    return engine.verification().groups.at(kGroup);
  }

  void ExpectEverywhere(const Bytes& value) {
    for (const uint64_t id : ids) {
      EXPECT_TRUE(cluster.RunUntil([&] {
        return !Look(id).damaged && !Look(id).unsound && cluster.Stored(id, "key-0") == value;
      })) << id;
    }
    cluster.Run(3'000);
    EXPECT_EQ(Verify().outcome, CheckOutcome::kEqual);
  }

  bool AllDiverged() { return Look(1).diverged && Look(2).diverged && Look(3).diverged; }

  // Afterwards these nodes have none of the earlier entries.
  void TrimLogs(const std::vector<uint64_t>& nodes) {
    for (int i = 0; i < 8; ++i) {
      EXPECT_TRUE(cluster.Put(cluster.Leader(), "large", Bytes(200'000, 'v')));
    }
    cluster.Run(500);
    for (const uint64_t id : nodes) cluster.engine(id).TrimLog();
    cluster.Run(1'000);
  }

  // `leader` alone has "first". The others, one of them rolled back, went on with "second".
  void Fork(int first_keys, int second_keys, bool trims = false) {
    for (const uint64_t id : ids) Stop(id);
    const NodeImage image = ImageOf(second);
    for (const uint64_t id : {leader, second}) cluster.node(id).Start();
    Write("first", first_keys);
    for (const uint64_t id : {leader, second}) Stop(id);
    Restore(second, image);
    for (const uint64_t id : {second, third}) cluster.node(id).Start();
    Write("second", second_keys);
    if (trims) TrimLogs({second, third});
    cluster.node(leader).Start();
  }

  void Choose(uint64_t kept) {
    for (const uint64_t id : ids) {
      if (id == kept) continue;
      bool done = false;
      cluster.engine(id).DiscardCopy(kGroup,
                                     [&](const Status& status) { done = status.has_value(); });
      EXPECT_TRUE(cluster.RunUntil([&] { return done; }));
    }
    EXPECT_TRUE(cluster.engine(kept).KeepCopy(kGroup));
  }

  Cluster cluster;
  std::vector<uint64_t> ids;
  uint64_t leader = 0;
  uint64_t second = 0;
  uint64_t third = 0;
};

}  // namespace metaring::strong

#endif  // METARING_TESTS_UNIT_STRONG_INTEGRITY_FIXTURE_H_
