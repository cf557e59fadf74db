// SPDX-License-Identifier: Apache-2.0
//
// The order of an LruMap, with keys that are views into their values.
#include "kvnode/base/lru_map.h"

#include <gtest/gtest.h>

#include <string>
#include <string_view>

namespace metaring {
namespace {

struct Named {
  std::string name;
  std::string_view key() const { return name; }
};
using NamedMap = LruMap<std::string_view, Named>;

std::string DrainOldestFirst(NamedMap& map) {
  std::string order;
  while (map.size() > 0) {
    order += map.oldest().name;
    map.Erase(map.oldest().key());
  }
  return order;
}

TEST(LruMap, UseChangesTheOrderAndPeekDoesNot) {
  NamedMap map;
  for (const char* name : {"a", "b", "c"}) map.Insert({name});
  EXPECT_EQ(map.Use("a")->name, "a");
  EXPECT_EQ(map.Peek("b")->name, "b");
  EXPECT_EQ(DrainOldestFirst(map), "bca");
}

TEST(LruMap, AnErasedKeyIsAbsentAndOtherValuesStayInPlace) {
  NamedMap map;
  const Named& kept = map.Insert({"kept"});
  map.Insert({"erased"});
  map.Erase("erased");
  map.Erase("never there");
  EXPECT_EQ(map.Use("erased"), nullptr);
  EXPECT_EQ(map.Peek("erased"), nullptr);
  EXPECT_EQ(map.Use("kept"), &kept);
  EXPECT_EQ(map.size(), 1U);
}

}  // namespace
}  // namespace metaring
