// SPDX-License-Identifier: Apache-2.0
#include "fusefs/search/filter.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "tests/unit/fusefs/ops/expect.h"
#include "tests/unit/fusefs/ops/test_volume.h"

namespace metaring::fusefs::search {
namespace {

constexpr int64_t kNowSeconds = 1'700'000'000;
constexpr int64_t kOneDay = 86'400;

class SearchFilter : public testing::Test {
 protected:
  static Filter Parsed(const Criteria& criteria) {
    return Filter::Parse(criteria, kNowSeconds * 1'000'000'000).value();
  }
  bool PassesSize(const std::string& test, int64_t size) {
    Inode inode;
    inode.size = size;
    return Parsed({.sizes = {test}}).PassesAttributes(volume_.kv(), inode, kRootIno).value();
  }
  bool PassesAge(const std::string& test, int64_t seconds) {
    Inode inode;
    inode.mtime.seconds = kNowSeconds - seconds;
    return Parsed({.mtimes = {test}}).PassesAttributes(volume_.kv(), inode, kRootIno).value();
  }
  static bool PassesName(const std::string& pattern, const std::string& name) {
    return Parsed({.names = {pattern}}).PassesEntry(name, S_IFREG);
  }

 private:
  TestVolume volume_;
};

TEST_F(SearchFilter, SizesAreRoundedUpToTheirUnit) {
  EXPECT_TRUE(PassesSize("1", 1));
  EXPECT_TRUE(PassesSize("1", 512));
  EXPECT_FALSE(PassesSize("1b", 513));
  EXPECT_TRUE(PassesSize("2w", 3));
  EXPECT_TRUE(PassesSize("-1M", 0));
  EXPECT_FALSE(PassesSize("-1M", 1));
  EXPECT_FALSE(PassesSize("+1k", 1024));
  EXPECT_TRUE(PassesSize("+1k", 1025));
  EXPECT_TRUE(PassesSize("1G", 1));
  EXPECT_TRUE(PassesSize("-18446744073709551615G", kFileBytesMax));
}

TEST_F(SearchFilter, AgesAreRoundedDownToDays) {
  EXPECT_TRUE(PassesAge("0", 0));
  EXPECT_TRUE(PassesAge("0", kOneDay - 1));
  EXPECT_FALSE(PassesAge("0", kOneDay));
  EXPECT_FALSE(PassesAge("0", -1));
  EXPECT_TRUE(PassesAge("1", kOneDay));
  EXPECT_FALSE(PassesAge("+1", 2 * kOneDay - 1));
  EXPECT_TRUE(PassesAge("+1", 2 * kOneDay + 1));
  EXPECT_TRUE(PassesAge("-1", kOneDay - 1));
  EXPECT_FALSE(PassesAge("-1", kOneDay + 1));
  EXPECT_TRUE(PassesAge("-1", -kOneDay));
  EXPECT_TRUE(PassesAge("-0.5", kOneDay / 2 - 1));
  EXPECT_FALSE(PassesAge("-0.5", kOneDay / 2 + 1));
  EXPECT_TRUE(PassesAge("-1e300", 100'000 * kOneDay));
}

TEST_F(SearchFilter, PatternsMatchCharactersAndAnyBytes) {
  EXPECT_TRUE(PassesName("*", ".hidden"));
  EXPECT_TRUE(PassesName("caf?", "caf\xc3\xa9"));
  EXPECT_TRUE(PassesName("[\xc3\xa9x]", "\xc3\xa9"));
  EXPECT_TRUE(PassesName("*.bin", "\xff\xfe.bin"));
  EXPECT_TRUE(PassesName("a\\*", "a*"));
  EXPECT_FALSE(PassesName("a\\*", "ab"));
  EXPECT_FALSE(PassesName("*.TXT", "a.txt"));
}

TEST_F(SearchFilter, ATypeListMeansAnyAndRepeatedTestsMeanAll) {
  const Filter filter = Parsed({.types = {"f,l,p", "l,f,d"}});
  EXPECT_TRUE(filter.PassesEntry("a", S_IFREG));
  EXPECT_TRUE(filter.PassesEntry("a", S_IFLNK));
  EXPECT_FALSE(filter.PassesEntry("a", S_IFIFO));
  EXPECT_FALSE(filter.PassesEntry("a", S_IFDIR));
}

TEST_F(SearchFilter, WrongTestsAreRefused) {
  std::vector<Criteria> wrong = {{.names = {std::string("a\0b", 3)}},
                                 {.names = {std::string(kPatternBytesMax + 1, '*')}},
                                 {.names = std::vector<std::string>(kTestsMax + 1, "*")},
                                 {.xattrs = {{"colour"}}},
                                 {.xattrs = {{""}}}};
  for (const char* text : {"", "x", "f,", ",f", "fd"}) wrong.push_back({.types = {text}});
  for (const char* text : {"", "+", "k", "1K", "1.5k", "--1", "1kk", "99999999999999999999"}) {
    wrong.push_back({.sizes = {text}});
  }
  for (const char* text : {"", "-", "1d", "nan", "inf", "+-1"}) wrong.push_back({.mtimes = {text}});
  for (const Criteria& criteria : wrong) {
    EXPECT_CODE(Filter::Parse(criteria, 0), ErrorCode::kInvalidArgument);
  }
}

TEST_F(SearchFilter, AUserIsANameOrANumber) {
  EXPECT_EQ(UidOfUser("root").value(), 0U);
  EXPECT_EQ(UidOfUser("4000000000").value(), 4'000'000'000U);
  for (const char* user : {"", "no such user", "-1", "4294967296"}) {
    EXPECT_CODE(UidOfUser(user), ErrorCode::kInvalidArgument);
  }
}

}  // namespace
}  // namespace metaring::fusefs::search
