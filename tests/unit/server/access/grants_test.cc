// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/access/grants.h"

#include <gtest/gtest.h>

namespace metaring::server {
namespace {

TEST(Grants, TheHigherOfBothCounts) {
  Grants grants;
  EXPECT_EQ(grants.Of("alice", "ks"), std::nullopt);
  grants.Publish({{"alice", "ks", Access::kWrite}, {"alice", "*", Access::kRead}});
  EXPECT_EQ(grants.Of("alice", "ks"), Access::kWrite);
  EXPECT_EQ(grants.Of("alice", "other"), Access::kRead);
  EXPECT_EQ(grants.Of("bob", "ks"), std::nullopt);
  grants.Publish({{"alice", "ks", Access::kWrite}, {"alice", "*", Access::kAdmin}});
  EXPECT_EQ(grants.Of("alice", "ks"), Access::kAdmin);
  grants.Publish({});
  EXPECT_EQ(grants.Of("alice", "other"), std::nullopt);
}

TEST(Grants, AreListedByClientAndKeyspace) {
  Grants grants;
  grants.Publish({{"bob", "ks", Access::kRead},
                  {"alice", "ks", Access::kWrite},
                  {"alice", "*", Access::kRead},
                  {"carol", "ks", std::nullopt}});
  const auto all = grants.List(std::nullopt);
  ASSERT_EQ(all.size(), 3U);
  EXPECT_EQ(all[0].client, "alice");
  EXPECT_EQ(all[0].keyspace, "*");
  EXPECT_EQ(all[1].keyspace, "ks");
  EXPECT_EQ(all[2].client, "bob");
  EXPECT_EQ(grants.List("bob").size(), 1U);
  EXPECT_TRUE(grants.List("carol").empty());
}

}  // namespace
}  // namespace metaring::server
