// SPDX-License-Identifier: Apache-2.0
//
// Each defence against old copies of a disk is needed: without it, a read gives a wrong answer.
#include <gtest/gtest.h>

#include "kvnode/base/plant.h"
#include "tests/sim/planted.h"
#include "tests/unit/strong/integrity_fixture.h"

namespace metaring::strong {
namespace {

// The parameter says whether the bug is planted.
class OldCopyPlant : public Integrity, public testing::WithParamInterface<bool> {
 protected:
  OldCopyPlant() : Integrity(WithTermIds()) {}
  ~OldCopyPlant() override { planted = Plant::kNone; }

  bool AnyNodeReads(const Bytes& value) {
    for (const uint64_t id : ids) {
      if (!cluster.node(id).up()) continue;
      if (cluster.Get(id, ReadMode::kReadIndex, "key-0").value_or("") == value) return true;
    }
    return false;
  }
};

TEST_P(OldCopyPlant, TwoLeadersOfOneTerm) {
  if (GetParam()) planted = Plant::kTermWithoutId;
  Fork(5, 5);
  Stop(second);
  cluster.Run(5'000);
  (void)cluster.engine(third).TransferLeadership(kGroup, NodeId(leader));
  cluster.Run(2'000);
  EXPECT_EQ(AnyNodeReads("first"), GetParam());
}

TEST_P(OldCopyPlant, AnOldCopyVotes) {
  if (GetParam()) planted = Plant::kCopyVotes;
  const NodeImage image = ImageOf(second);
  Write("heard", 1);
  cluster.Isolate(third);
  Write("new", 1);
  for (const uint64_t id : {leader, second}) Stop(id);
  Restore(second, image);
  cluster.node(second).Start();
  cluster.Isolate(third, false);
  cluster.Run(5'000);
  EXPECT_EQ(AnyNodeReads("heard"), GetParam());
}

INSTANTIATE_TEST_SUITE_P(Planted, OldCopyPlant, testing::Bool());

}  // namespace
}  // namespace metaring::strong
