// SPDX-License-Identifier: Apache-2.0
//
// Reads of many slots: split by leader, put together again, and planned anew when leaders change.
#include <gtest/gtest.h>

#include <future>
#include <thread>

#include "kvnode/client/remote/remote_kv.h"
#include "tests/unit/client/calls.h"
#include "tests/unit/client/test_cluster.h"

namespace metaring::client {
namespace {

using std::chrono::milliseconds;
using How = Spoil::How;

class SlotReadsTest : public ::testing::Test {
 protected:
  SlotReadsTest() {
    info_ = *nodes_.store().Create("ks", {});
    Open(nodes_.ClientOptions({0}));
    const auto direct = *nodes_.store().Open("ks");
    for (int i = 0; i < 100; ++i) {
      keys_.push_back("key/" + std::to_string(1'000 + i));
      EXPECT_TRUE(direct->Put(keys_.back(), "of " + keys_.back()));
    }
  }
  void Open(const RemoteOptions& options) {
    kv_.reset();
    cluster_ = *RemoteCluster::Open(options);
    kv_ = std::make_unique<RemoteKv>(*cluster_, info_);
  }
  // All keys of a scan, page by page; `between` is called after each.
  std::vector<Bytes> Scanned(ScanRequest request, const std::function<void()>& between = nullptr) {
    std::vector<Bytes> keys;
    do {
      const auto page = kv_->Scan(request);
      EXPECT_TRUE(page) << page.error().message;
      if (!page) break;
      EXPECT_LE(page->items.size(), request.limit);
      for (const ScanItem& item : page->items) keys.push_back(item.key);
      request.cursor = page->cursor;
      if (between) between();
    } while (!request.cursor.empty());
    return keys;
  }
  void ExpectAllGot() {
    const auto records = kv_->MultiGet(keys_);
    ASSERT_TRUE(records) << records.error().message;
    ASSERT_EQ(records->size(), keys_.size());
    for (size_t i = 0; i < keys_.size(); ++i) {
      ASSERT_TRUE((*records)[i]);
      EXPECT_EQ((*records)[i]->value, "of " + keys_[i]);
    }
  }

  // Reads have the map fetched; one fetch may take too long.
  void LearnTheMap() {
    do {
      ASSERT_NO_FATAL_FAILURE(ExpectAllGot());
    } while (!cluster_->router().epoch());
  }

  TestCluster nodes_{3, 64};
  KeyspaceInfo info_;
  std::vector<Bytes> keys_;
  std::unique_ptr<RemoteCluster> cluster_;
  std::unique_ptr<RemoteKv> kv_;
};

TEST_F(SlotReadsTest, MultiGetAsksEachLeaderOnceAndKeepsTheOrder) {
  std::swap(keys_.front(), keys_.back());
  LearnTheMap();
  const int gets = nodes_.Count("multi_get");
  ExpectAllGot();
  EXPECT_EQ(nodes_.Count("multi_get"), gets + 3);
  const auto mixed = kv_->MultiGet(std::vector<Bytes>{"none", keys_[7], "none", keys_[7]});
  ASSERT_TRUE(mixed);
  EXPECT_FALSE((*mixed)[0] || (*mixed)[2]);
  EXPECT_TRUE((*mixed)[1] && (*mixed)[3]);
  EXPECT_TRUE(kv_->MultiGet(std::vector<Bytes>{}));
}

TEST_F(SlotReadsTest, MultiGetOfTooManyKeysOrBytesIsRefusedAsByOneNode) {
  const auto many = kv_->MultiGet(std::vector<Bytes>(state::kMultiGetKeysMax + 1, "k"));
  ASSERT_FALSE(many);
  EXPECT_EQ(many.error().code, ErrorCode::kInvalidArgument);
  const auto direct = *nodes_.store().Open("ks");
  std::vector<Bytes> large;
  for (size_t node = 0; node < 3; ++node) {
    large.push_back(nodes_.KeyAt(info_, node));
    ASSERT_TRUE(direct->Put(large.back(), Bytes(7 << 20, 'x')));
  }
  const auto bytes = kv_->MultiGet(large);
  ASSERT_FALSE(bytes);
  EXPECT_EQ(bytes.error().code, ErrorCode::kTooBig);
}

TEST_F(SlotReadsTest, ScanMergesWhatAllLeadersHave) {
  LearnTheMap();
  ScanRequest request;
  EXPECT_EQ(Scanned(request), keys_);
  EXPECT_EQ(nodes_.Count("scan"), 3);
  request.begin = "key/105";
  EXPECT_EQ(Scanned(request), std::vector<Bytes>(keys_.begin() + 50, keys_.begin() + 60));
  request.begin = keys_[3];
  request.end = keys_[90];
  request.limit = 7;
  EXPECT_EQ(Scanned(request), std::vector<Bytes>(keys_.begin() + 3, keys_.begin() + 90));
  request = {};
  for (request.limit = 1; request.limit < 150; request.limit = request.limit * 2 + 1) {
    EXPECT_EQ(Scanned(request), keys_);
  }
}

TEST_F(SlotReadsTest, ScanKeepsItsOptions) {
  ScanRequest request;
  request.keys_only = true;
  const auto page = kv_->Scan(request);
  ASSERT_TRUE(page);
  EXPECT_EQ(page->items[0].record.value, "");
  EXPECT_GT(page->items[0].record.version, 0U);
  for (const size_t limit : {size_t{0}, state::kScanLimitMax + 1}) {
    request.limit = limit;
    const auto refused = kv_->Scan(request);
    ASSERT_FALSE(refused);
    EXPECT_EQ(refused.error().code, ErrorCode::kInvalidArgument);
  }
  request.limit = 1;
  request.cursor = "strange";
  EXPECT_EQ(kv_->Scan(request).error().code, ErrorCode::kInvalidArgument);
}

TEST_F(SlotReadsTest, ReadsArePlannedAnewWhenALeaderHandsAllItsSlotsOn) {
  LearnTheMap();
  nodes_.MoveAllFrom(0, info_);
  ScanRequest request;
  EXPECT_EQ(Scanned(request), keys_);
  ExpectAllGot();
  // By now it is known who leads what.
  const int scans = nodes_.Count("scan");
  const int gets = nodes_.Count("multi_get");
  EXPECT_EQ(Scanned(request), keys_);
  ExpectAllGot();
  EXPECT_EQ(nodes_.Count("scan"), scans + 2);
  EXPECT_EQ(nodes_.Count("multi_get"), gets + 2);
}

TEST_F(SlotReadsTest, ReadsArePlannedAnewWhenSingleSlotsMove) {
  LearnTheMap();
  for (const size_t i : {1U, 30U, 77U}) {
    const size_t leader = nodes_.Leader(info_, keys_[i]);
    nodes_.Move(nodes_.SlotOf(info_, keys_[i]), (leader + 1) % 3);
  }
  EXPECT_EQ(Scanned({}), keys_);
  ExpectAllGot();
  const int scans = nodes_.Count("scan");
  EXPECT_EQ(Scanned({}), keys_);
  EXPECT_EQ(nodes_.Count("scan"), scans + 3);
}

TEST_F(SlotReadsTest, LeadershipMayMoveBetweenPages) {
  ScanRequest request;
  request.limit = 9;
  Random random(7);
  const auto found = Scanned(request, [&] {
    for (int i = 0; i < 5; ++i) {
      nodes_.Move(SlotId(static_cast<uint16_t>(random.Below(64))), random.Below(3));
    }
  });
  EXPECT_EQ(found, keys_);
}

TEST(SlotReads, GoOnWhenTheOnlyNodeGetsOthersBesideIt) {
  TestCluster nodes(1, 64);
  const KeyspaceInfo info = *nodes.store().Create("ks", {});
  const auto cluster = *RemoteCluster::Open(nodes.ClientOptions({0}));
  RemoteKv kv(*cluster, info);
  const auto direct = *nodes.store().Open("ks");
  std::vector<Bytes> keys;
  for (int i = 0; i < 50; ++i) {
    keys.push_back("key/" + std::to_string(i));
    ASSERT_TRUE(direct->Put(keys.back(), "value"));
  }
  const auto expect_all = [&] {
    const auto page = kv.Scan({});
    ASSERT_TRUE(page) << page.error().message;
    EXPECT_EQ(page->items.size(), keys.size());
    const auto records = kv.MultiGet(keys);
    ASSERT_TRUE(records) << records.error().message;
    EXPECT_TRUE(std::all_of(records->begin(), records->end(), [](const auto& r) { return !!r; }));
  };
  expect_all();
  nodes.AddNode();
  nodes.AddNode();
  expect_all();
}

TEST_F(SlotReadsTest, ALeaderThatDiesIsDoneWithout) {
  LearnTheMap();
  nodes_.node(0).SpoilBy([](const std::string&) { return Spoil{How::kHold}; });
  std::promise<Result<ScanPage>> scan;
  kv_->Scan({}, cluster_->DefaultDeadline(),
            [&](auto outcome) { scan.set_value(std::move(outcome)); });
  nodes_.node(0).AwaitKept(1);
  nodes_.MoveAllFrom(0, info_);
  nodes_.node(0).Kill();
  const auto page = scan.get_future().get();
  ASSERT_TRUE(page) << page.error().message;
  EXPECT_EQ(page->items.size(), keys_.size());
  ExpectAllGot();
}

TEST_F(SlotReadsTest, WhatNobodyAnswersEndsAtTheDeadline) {
  Open(nodes_.ClientOptions({0, 1, 2}));
  LearnTheMap();
  nodes_.KeepSilentAboutLeaders(true);
  nodes_.Move(nodes_.SlotOf(info_, keys_[5]), 99);
  const auto soon = [] { return std::chrono::steady_clock::now() + milliseconds(200); };
  std::promise<ErrorCode> scan;
  kv_->Scan({}, soon(), [&](const auto& outcome) { scan.set_value(CodeOf(outcome)); });
  const ErrorCode code = scan.get_future().get();
  EXPECT_TRUE(code == ErrorCode::kUnavailable || code == ErrorCode::kDeadlineExceeded);
  std::promise<bool> got;
  kv_->MultiGet(keys_, soon(), [&](const auto& outcome) { got.set_value(outcome.has_value()); });
  EXPECT_FALSE(got.get_future().get());
}

TEST_F(SlotReadsTest, CancellingEndsAllRequests) {
  LearnTheMap();
  for (size_t node = 0; node < 3; ++node) {
    nodes_.node(node).SpoilBy([](const std::string&) { return Spoil{How::kHold}; });
  }
  std::promise<Result<ScanPage>> scan;
  const auto handle = kv_->Scan({}, cluster_->DefaultDeadline(),
                                [&](auto outcome) { scan.set_value(std::move(outcome)); });
  for (size_t node = 0; node < 3; ++node) nodes_.node(node).AwaitKept(1);
  handle->Cancel();
  const auto outcome = scan.get_future().get();
  ASSERT_FALSE(outcome);
  EXPECT_EQ(outcome.error().code, ErrorCode::kCancelled);
}

TEST_F(SlotReadsTest, ClosingEndsThem) {
  LearnTheMap();
  for (size_t node = 0; node < 3; ++node) {
    nodes_.node(node).SpoilBy([](const std::string&) { return Spoil{How::kHold}; });
  }
  std::promise<Result<ScanPage>> scan;
  kv_->Scan({}, cluster_->DefaultDeadline(),
            [&](auto outcome) { scan.set_value(std::move(outcome)); });
  for (size_t node = 0; node < 3; ++node) nodes_.node(node).AwaitKept(1);
  kv_.reset();
  cluster_.reset();
  EXPECT_FALSE(scan.get_future().get());
}

TEST_F(SlotReadsTest, AKeyspaceInOneSlotIsScannedByOneRequestAPage) {
  KeyspaceOptions whole;
  whole.placement = Placement::kWhole;
  const KeyspaceInfo info = *nodes_.store().Create("whole", whole);
  const auto direct = *nodes_.store().Open("whole");
  for (const Bytes& key : keys_) ASSERT_TRUE(direct->Put(key, "v"));
  LearnTheMap();
  RemoteKv kv(*cluster_, info);
  ScanRequest request;
  request.limit = 40;
  const SlotId slot = nodes_.SlotOf(info, "");
  std::vector<Bytes> found;
  do {
    const auto page = kv.Scan(request);
    ASSERT_TRUE(page) << page.error().message;
    for (const ScanItem& item : page->items) found.push_back(item.key);
    request.cursor = page->cursor;
    nodes_.Move(slot, (nodes_.Leader(info, slot) + 1) % 3);
  } while (!request.cursor.empty());
  EXPECT_EQ(found, keys_);
  const auto records = kv.MultiGet(keys_);
  ASSERT_TRUE(records);
  EXPECT_EQ(records->size(), keys_.size());
}

TEST_F(SlotReadsTest, AScanOfOnePlaceAsksOneLeader) {
  KeyspaceOptions by_parent;
  by_parent.placement = Placement::kParent;
  const KeyspaceInfo info = *nodes_.store().Create("by_parent", by_parent);
  const auto direct = *nodes_.store().Open("by_parent");
  for (const Bytes& key : keys_) ASSERT_TRUE(direct->Put(key, "v"));
  ASSERT_TRUE(direct->Put("other/place", "v"));
  LearnTheMap();
  RemoteKv kv(*cluster_, info);
  ScanRequest request;
  request.begin = "key/";
  request.limit = 60;
  request.one_place = true;
  const SlotId slot = nodes_.SlotOf(info, keys_.front());
  std::vector<Bytes> found;
  const int before = nodes_.Count("scan");
  do {
    const auto page = kv.Scan(request);
    ASSERT_TRUE(page) << page.error().message;
    for (const ScanItem& item : page->items) found.push_back(item.key);
    request.cursor = page->cursor;
    if (!request.cursor.empty()) {
      EXPECT_EQ(nodes_.Count("scan"), before + 1);
      EXPECT_EQ(found.size(), request.limit);
      nodes_.Move(slot, (nodes_.Leader(info, slot) + 1) % 3);
    }
  } while (!request.cursor.empty());
  EXPECT_EQ(found, keys_);
}

TEST_F(SlotReadsTest, StaleScansNeedNoLeader) {
  RemoteOptions options = nodes_.ClientOptions({0, 1, 2});
  options.read_mode = ReadMode::kStale;
  Open(options);
  nodes_.KeepSilentAboutLeaders(true);
  for (uint16_t slot = 0; slot < 64; ++slot) nodes_.Move(SlotId(slot), 99);
  EXPECT_EQ(Scanned({}), keys_);
  ExpectAllGot();
}

}  // namespace
}  // namespace metaring::client
