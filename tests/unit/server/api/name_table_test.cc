// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/api/name_table.h"

#include <gtest/gtest.h>

#include <map>
#include <thread>

namespace metaring::server {
namespace {

using Table = NameTable<std::atomic<int>, 8>;

std::map<std::string, int> ValuesOf(const Table& table) {
  std::map<std::string, int> values;
  table.ForEach([&](std::string_view name, const std::atomic<int>& value) {
    values.emplace(name, value.load());
  });
  return values;
}

TEST(NameTable, WhoComesTooLateIsOneOfTheOthers) {
  Table table;
  for (int round = 0; round < 2; ++round) {
    for (int i = 0; i < 12; ++i) ++table.Of("name-" + std::to_string(i));
  }
  auto values = ValuesOf(table);
  EXPECT_EQ(values.size(), 9U);
  EXPECT_EQ(values["name-0"], 2);
  EXPECT_EQ(values["name-7"], 2);
  EXPECT_EQ(values[std::string(Table::kOthers)], 8);
}

TEST(NameTable, ThreadsThatMeetANewNameShareItsValue) {
  Table table;
  std::vector<std::thread> threads;
  for (int i = 0; i < 4; ++i) {
    threads.emplace_back([&] {
      for (int j = 0; j < 8000; ++j) ++table.Of(std::to_string(j % 8));
    });
  }
  for (std::thread& thread : threads) thread.join();
  for (const auto& [name, value] : ValuesOf(table)) EXPECT_EQ(value, 4000) << name;
}

}  // namespace
}  // namespace metaring::server
