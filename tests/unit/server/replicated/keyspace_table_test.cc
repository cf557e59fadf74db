// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/replicated/keyspace_table.h"

#include <gtest/gtest.h>

#include "tests/unit/server/alone_replicas.h"

namespace metaring::server {
namespace {

using placement::KeyspaceInfo;
using placement::Placement;

class Keyspaces : public testing::Test {
 protected:
  void Publish(const std::vector<KeyspaceInfo>& keyspaces) {
    table_.Publish(keyspaces, replicas_.parts());
  }
  static KeyspaceInfo Of(const std::string& name, uint32_t id) {
    return AloneReplicas::KeyspaceOf(name, id, Placement::kKey);
  }

  AloneReplicas replicas_{4};
  KeyspaceTable table_;
};

TEST_F(Keyspaces, AreUnavailableBeforeThereIsAMap) {
  const auto found = table_.Find("ks", std::nullopt);
  ASSERT_FALSE(found);
  EXPECT_EQ(found.error().code, ErrorCode::kUnavailable);
  EXPECT_NE(found.error().message.find("kvctl cluster init"), std::string::npos);
  EXPECT_TRUE(table_.List().empty());
}

TEST_F(Keyspaces, AreThoseOfTheMap) {
  Publish({Of("ks", 3), Of("before", 7)});
  ASSERT_EQ(table_.List().size(), 2U);
  EXPECT_EQ(table_.List()[0].name, "before");
  const auto found = table_.Find("ks", std::nullopt);
  ASSERT_TRUE(found);
  EXPECT_TRUE((*found)->Put("k", {"v", state::Codec::kNone}, std::nullopt));
  EXPECT_EQ(table_.Find("none", std::nullopt).error().code, ErrorCode::kNotFound);
  EXPECT_EQ(table_.Find("ks", KeyspaceId(77)).error().code, ErrorCode::kStale);
  EXPECT_TRUE(table_.Find("ks", KeyspaceId(3)));
}

TEST_F(Keyspaces, ThatAreGoneStayGoodForWhoHasThem) {
  Publish({Of("ks", 3)});
  const auto in_use = *table_.Find("ks", std::nullopt);
  Publish({Of("ks", 4)});
  EXPECT_EQ((*table_.Find("ks", std::nullopt))->info().id, KeyspaceId(4));
  EXPECT_TRUE(in_use->Put("k", {"v", state::Codec::kNone}, std::nullopt));
  table_.Clear();
  EXPECT_EQ(table_.Find("ks", std::nullopt).error().code, ErrorCode::kUnavailable);
  EXPECT_TRUE(in_use->Get("k", ReadMode::kReadIndex));
}

}  // namespace
}  // namespace metaring::server
