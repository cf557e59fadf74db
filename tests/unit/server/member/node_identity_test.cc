// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/member/node_identity.h"

#include <gtest/gtest.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>

namespace metaring::server {
namespace {

const std::string kOne(32, '1');
const std::string kTwo(32, '2');

class Identity : public testing::Test {
 protected:
  void SetUp() override {
    std::string pattern = std::filesystem::temp_directory_path() / "identity_test.XXXXXX";
    ASSERT_NE(::mkdtemp(pattern.data()), nullptr);
    directory_ = pattern;
  }
  void TearDown() override { std::filesystem::remove_all(directory_); }

  void Write(const std::string& text) const { std::ofstream(directory_ + "/NODE") << text; }
  std::string RefusalOf(const NodeIdentity& wanted) const {
    const Status checked = CheckIdentity(directory_, wanted);
    const auto taken = TakeIdentity(directory_, wanted);
    EXPECT_FALSE(checked || taken);
    if (checked || taken) return "accepted";
    EXPECT_EQ(checked.error().code, ErrorCode::kFormatMismatch);
    EXPECT_EQ(taken.error().message, checked.error().message);
    return checked.error().message;
  }

  std::string directory_;
};

TEST_F(Identity, OfANewDirectoryIsTheConfiguredOne) {
  EXPECT_TRUE(CheckIdentity(directory_, {kOne, 7}));
  EXPECT_TRUE(CheckIdentity(directory_ + "/missing", {kOne, 7}));
  const auto made = TakeIdentity(directory_, {kOne, 7});
  ASSERT_TRUE(made) << made.error().message;
  EXPECT_EQ(made->cluster_id, kOne);
  const auto again = TakeIdentity(directory_, {"", 7});
  ASSERT_TRUE(again);
  EXPECT_EQ(again->cluster_id, kOne);
  EXPECT_EQ(again->node_id, 7U);
  EXPECT_NE(made->directory, 0U);
  EXPECT_EQ(again->directory, made->directory);
}

TEST_F(Identity, OfBeforeDirectoriesHadNumbersGetsOne) {
  Write(EncodeIdentity({kOne, 7}));
  EXPECT_EQ((*FindIdentity(directory_, {kOne, 7}))->directory, 0U);
  const auto taken = TakeIdentity(directory_, {kOne, 7, 99});
  ASSERT_TRUE(taken);
  EXPECT_NE(taken->directory, 0U);
  EXPECT_EQ((*FindIdentity(directory_, {kOne, 7}))->directory, taken->directory);
}

TEST_F(Identity, IsThereOrNot) {
  EXPECT_FALSE(*FindIdentity(directory_ + "/missing", {kOne, 7}));
  EXPECT_FALSE(*FindIdentity(directory_, {kOne, 7}));
  ASSERT_TRUE(TakeIdentity(directory_, {kOne, 7}));
  EXPECT_EQ((*FindIdentity(directory_, {"", 7}))->cluster_id, kOne);
  EXPECT_EQ(FindIdentity(directory_, {kTwo, 7}).error().code, ErrorCode::kFormatMismatch);
}

TEST(ClusterIds, AreRandomHexDigits) {
  const auto made = NewClusterId();
  ASSERT_TRUE(made);
  EXPECT_EQ(made->size(), 32U);
  EXPECT_EQ(made->find_first_not_of("0123456789abcdef"), std::string::npos);
  EXPECT_NE(*NewClusterId(), *made);
}

TEST_F(Identity, OfAnotherClusterOrNodeIsRefusedSayingWhich) {
  ASSERT_TRUE(TakeIdentity(directory_, {kOne, 1}));
  const std::string why = "; check node.data_directory, node.cluster_id and node.id";
  EXPECT_EQ(RefusalOf({kTwo, 1}), directory_ + " belongs to cluster " + kOne +
                                      ", but this node is configured for cluster " + kTwo + why);
  EXPECT_EQ(RefusalOf({kOne, 2}),
            directory_ + " belongs to node 1 of cluster " + kOne + ", but this is node 2" + why);
}

TEST(IdentityText, IsAsTheHeaderHasIt) {
  EXPECT_EQ(EncodeIdentity({"6f1c0e0d5b9a4c2f8e7d6c5b4a392817", 1, 0x5f3a9c1e7b2d4860}),
            "metaring node 3\ncluster 6f1c0e0d5b9a4c2f8e7d6c5b4a392817\nid 1\n"
            "directory 5f3a9c1e7b2d4860\nsum dc33f15df8b37fc6\n");
  EXPECT_EQ(EncodeIdentity({"6f1c0e0d5b9a4c2f8e7d6c5b4a392817", 1}),
            "metaring node 2\ncluster 6f1c0e0d5b9a4c2f8e7d6c5b4a392817\nid 1\n"
            "sum 34c8a5ca03bb1faa\n");
}

TEST_F(Identity, OfAnotherFormatIsRefusedSayingBoth) {
  Write("metaring node 4\nsomething new\n");
  EXPECT_EQ(RefusalOf({kOne, 1}),
            directory_ + "/NODE has format version 4, but this program supports version 3");
}

TEST_F(Identity, ThatIsDamagedIsRefused) {
  const std::string good = EncodeIdentity({kOne, 1});
  for (const std::string& text :
       {std::string(), std::string("metaring"), good.substr(0, good.size() - 1), good + "\n",
        std::string("metaring node 2\ncluster ") + kOne + "\nid 1\nsum 0000000000000000\n",
        std::string("metaring node 2\ncluster x\nid 1\n")}) {
    Write(text);
    EXPECT_EQ(RefusalOf({kOne, 1}), directory_ + "/NODE is damaged") << text;
  }
  std::string flipped = good;
  flipped[20] = '2';
  Write(flipped);
  EXPECT_EQ(RefusalOf({kOne, 1}), directory_ + "/NODE is damaged");
}

// A crash between the making of the directory and of the file leaves neither half.
TEST_F(Identity, IsMadeOverAnUnfinishedOne) {
  std::ofstream(directory_ + "/NODE.new") << "metar";
  EXPECT_TRUE(TakeIdentity(directory_, {kOne, 1}));
  EXPECT_TRUE(CheckIdentity(directory_, {kOne, 1}));
}

}  // namespace
}  // namespace metaring::server
