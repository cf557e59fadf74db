// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/api/forwarded_scan.h"

#include <gtest/gtest.h>

#include <set>
#include <string>
#include <vector>

#include "kvnode/base/random.h"

namespace metaring::server {
namespace {

// What a node that has `keys` answers.
wire::ScanReply PageOfKeys(const std::set<Bytes>& keys, const Bytes& cursor, size_t limit) {
  wire::ScanReply page;
  for (auto key = keys.lower_bound(cursor); key != keys.end(); ++key) {
    if (page.items.size() == limit) {
      page.__set_cursor(*key);
      break;
    }
    page.items.emplace_back().__set_key(*key);
  }
  return page;
}

TEST(MergeScanPage, PagesOfAnySizeGiveEveryKeyOnceAndInOrder) {
  for (uint64_t seed = 1; seed <= 50; ++seed) {
    Random random(seed);
    std::vector<std::set<Bytes>> nodes(1 + random.Below(5));
    std::set<Bytes> all;
    for (int i = 0; i < 100; ++i) {
      const Bytes key = i == 0 ? Bytes() : std::to_string(random.Below(1000));
      if (all.insert(key).second) nodes[random.Below(nodes.size())].insert(key);
    }
    const size_t limit = 1 + random.Below(30);
    std::vector<Bytes> seen;
    Bytes cursor;
    do {
      wire::ScanReply page;
      for (const auto& keys : nodes) {
        MergeScanPage(page, PageOfKeys(keys, cursor, 1 + random.Below(limit)), limit);
      }
      ASSERT_GE(page.items.size(), 1U) << "seed " << seed;
      ASSERT_LE(page.items.size(), limit) << "seed " << seed;
      for (const wire::ScanItem& item : page.items) seen.push_back(item.key);
      ASSERT_EQ(page.__isset.cursor, !page.cursor.empty());
      cursor = page.cursor;
    } while (!cursor.empty());
    EXPECT_EQ(seen, std::vector<Bytes>(all.begin(), all.end())) << "seed " << seed;
  }
}

TEST(MergeScanPage, APageEndsAtTheByteLimitButHasOneRecord) {
  wire::ScanReply page;
  for (const char* const key : {"b", "a"}) {
    wire::ScanReply part = PageOfKeys({key}, "", 1);
    part.items[0].record.value.resize(state::kScanBytesMax + 1);
    MergeScanPage(page, std::move(part), 10);
  }
  ASSERT_EQ(page.items.size(), 1U);
  EXPECT_EQ(page.items[0].key, "a");
  EXPECT_EQ(page.cursor, "b");
}

}  // namespace
}  // namespace metaring::server
