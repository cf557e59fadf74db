// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/observe/rates.h"

#include <gtest/gtest.h>

#include <nlohmann/json.hpp>

#include "kvnode/ctl/observe/top_screen.h"

namespace metaring::ctl {
namespace {

using std::chrono::seconds;
using Counters = std::map<std::string, int64_t>;

// Two seconds in which one node did 200 gets, 4 of them in vain, in keyspace "ks" for "alice".
class RatesTest : public testing::Test {
 protected:
  RatesTest() {
    before_.nodes["node-1"] = Made(1000);
    after_.nodes["node-1"] = Made(1200);
    after_.nodes["node-1"]["metaring_requests_total{method=\"get\",outcome=\"not_found\"}"] = 4;
    after_.at = before_.at + seconds(2);
  }

  static Counters Made(int64_t gets) {
    return {
        {"process_start_time_microseconds", 77},
        {"metaring_requests_total{method=\"get\",outcome=\"done\"}", gets},
        {"metaring_request_duration_microseconds_count{method=\"get\"}", gets},
        {"metaring_request_duration_microseconds_sum{method=\"get\"}", gets * 500},
        {"metaring_request_duration_microseconds_bucket{method=\"get\",le=\"250\"}", gets / 2},
        {"metaring_request_duration_microseconds_bucket{method=\"get\",le=\"1000\"}", gets},
        {"metaring_keyspace_requests_total{keyspace=\"ks\",kind=\"read\",outcome=\"done\"}", gets},
        {"metaring_client_requests_total{client=\"alice\",kind=\"read\",outcome=\"done\"}", gets}};
  }
  const Rate& Only(By by) {
    rates_ = RatesBetween(before_, after_);
    const auto& all = rates_.by[static_cast<size_t>(by)];
    EXPECT_EQ(all.size(), 1U);
    return all.at(0);
  }

  Reading before_;
  Reading after_;
  Rates rates_;
};

TEST_F(RatesTest, AreOfASecond) {
  for (const By by : {By::kNode, By::kMethod}) {
    const Rate& rate = Only(by);
    EXPECT_DOUBLE_EQ(rate.requests, 102);
    EXPECT_DOUBLE_EQ(rate.failed, 2);
    EXPECT_DOUBLE_EQ(rate.mean_ms.value(), 0.5);
    EXPECT_DOUBLE_EQ(rate.p99_ms.value(), 1);
  }
  EXPECT_DOUBLE_EQ(Only(By::kNode).reads, 100);
  EXPECT_DOUBLE_EQ(rates_.total.requests, 102);
  EXPECT_EQ(Only(By::kKeyspace).name, "ks");
  EXPECT_DOUBLE_EQ(Only(By::kKeyspace).requests, 100);
  EXPECT_EQ(Only(By::kClient).name, "alice");
}

TEST_F(RatesTest, WhatNodesAskEachOtherIsInTheListOfMethodsAlone) {
  after_.nodes["node-1"]["metaring_requests_total{method=\"deliver\",outcome=\"done\"}"] = 50;
  const Rates rates = RatesBetween(before_, after_);
  EXPECT_EQ(rates.by[static_cast<size_t>(By::kMethod)].size(), 2U);
  EXPECT_DOUBLE_EQ(rates.total.requests, 102);
  EXPECT_DOUBLE_EQ(rates.by[static_cast<size_t>(By::kNode)].at(0).requests, 102);
}

TEST_F(RatesTest, ABucketThatNothingNewFellIntoIsAsTheOneBelow) {
  before_.nodes["node-1"].erase(
      "metaring_request_duration_microseconds_bucket{method=\"get\",le=\"1000\"}");
  before_
      .nodes["node-1"]["metaring_request_duration_microseconds_bucket{method=\"get\",le=\"250\"}"] =
      1000;
  after_
      .nodes["node-1"]["metaring_request_duration_microseconds_bucket{method=\"get\",le=\"250\"}"] =
      1199;
  EXPECT_DOUBLE_EQ(Only(By::kMethod).p99_ms.value(), 0.25);
}

TEST_F(RatesTest, ANodeThatWasStartedAnewCountsFromTheNextTimeOn) {
  after_.nodes["node-1"]["process_start_time_microseconds"] = 77 + 200'000;
  after_.nodes["node-2"] = Made(7);
  const Rates rates = RatesBetween(before_, after_);
  EXPECT_EQ(rates.total.requests, 0);
  EXPECT_TRUE(rates.by[0].empty());
}

TEST_F(RatesTest, AStartTimeThatJittersIsNoRestart) {
  const double requests = RatesBetween(before_, after_).total.requests;
  ASSERT_GT(requests, 0);
  for (const int64_t reported : {76, 78, 5'000}) {
    after_.nodes["node-1"]["process_start_time_microseconds"] = reported;
    EXPECT_EQ(RatesBetween(before_, after_).total.requests, requests) << reported;
  }
}

TEST_F(RatesTest, TheScreenKeepsItsSize) {
  Rates rates = RatesBetween(before_, after_);
  for (int i = 0; i < 100; ++i) {
    Rate rate;
    rate.name = std::string(64, 'x') + std::to_string(i);
    rate.requests = i;
    rates.by[static_cast<size_t>(By::kClient)].push_back(rate);
  }
  TopView view;
  EXPECT_FALSE(view.Press('x'));
  EXPECT_TRUE(view.Press('c'));
  for (const ScreenSize size : {ScreenSize{80, 24}, {20, 3}, {200, 60}}) {
    const auto lines = TopLines(rates, 1, 0, view, size);
    EXPECT_EQ(lines.size(), size.rows);
    for (const std::string& line : lines) EXPECT_LE(line.size(), size.columns);
  }
  EXPECT_EQ(Sorted(rates, view)[0].requests, 100);
  EXPECT_TRUE(view.Press('a'));
  EXPECT_EQ(Sorted(rates, view)[0].name, "alice");
  EXPECT_EQ(TopJson(rates, 1, 0, view.sort)["by_client"].size(), 101U);
}

}  // namespace
}  // namespace metaring::ctl
