// SPDX-License-Identifier: Apache-2.0
#include "kvnode/strong/group/history.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "kvnode/base/random.h"
#include "tests/unit/strong/cluster.h"

namespace metaring::strong {
namespace {

struct LoggedEntry {
  uint64_t term = 0;
  Bytes command;  // empty: a no-op
};
using EntryList = std::vector<LoggedEntry>;

// Appends terms that begin with a no-op, as leaders do.
void AddTerms(Random& random, EntryList& entries, uint64_t terms) {
  for (uint64_t i = 0; i < terms; ++i) {
    const uint64_t term = (entries.empty() ? 0 : entries.back().term) + 1 + random.Below(2);
    entries.push_back({term, {}});
    for (uint64_t left = random.Below(4); left > 0; --left) {
      entries.push_back({term, std::to_string(random.Below(UINT32_MAX))});
    }
  }
}

EntryId LastOf(const EntryList& entries) {
  return {raft::LogIndex(entries.size()), raft::Term(entries.back().term)};
}

// Of a replica that may start a history after `upgraded_at` entries.
History HistoryOf(const EntryList& entries, size_t upgraded_at = 0) {
  const std::unique_ptr<store::Store> store = store::NewMemoryStore();
  const auto txn = store->Begin();
  for (size_t i = 0; i < entries.size(); ++i) {
    AppliedEntry entry{{raft::LogIndex(i + 1), raft::Term(entries[i].term)},
                       raft::Term(i == 0 ? 0 : entries[i - 1].term),
                       {}};
    if (!entries[i].command.empty()) entry.command = entries[i].command;
    EXPECT_TRUE(ExtendHistory(**txn, kGroup, entry, i >= upgraded_at));
  }
  return *ReadHistory(**txn, kGroup);
}

TEST(GroupHistory, APrefixIsNeverAFork) {
  Random random(1);
  for (int round = 0; round < 500; ++round) {
    EntryList all;
    AddTerms(random, all, 1 + random.Below(round % 100 == 0 ? 400 : 8));
    EntryList prefix = all;
    prefix.resize(1 + random.Below(all.size()));
    const History longer = HistoryOf(all, random.Below(all.size()));
    const History shorter = HistoryOf(prefix, random.Below(all.size()));
    EXPECT_LE(longer.size(), kHistoryRunsMax);
    EXPECT_FALSE(FindFork(shorter, LastOf(prefix), longer, LastOf(all))) << round;
    EXPECT_FALSE(FindFork(longer, LastOf(all), shorter, LastOf(prefix))) << round;
  }
}

TEST(GroupHistory, ACommandThatALongerHistoryLacksIsAFork) {
  Random random(2);
  for (int round = 0; round < 2'000; ++round) {
    EntryList theirs;
    AddTerms(random, theirs, 1 + random.Below(4));
    EntryList ours = theirs;
    AddTerms(random, ours, random.Below(3));
    ours.push_back({ours.back().term, "acknowledged"});
    while (theirs.size() < ours.size()) AddTerms(random, theirs, 1 + random.Below(3));
    EXPECT_TRUE(FindFork(HistoryOf(ours), LastOf(ours), HistoryOf(theirs), LastOf(theirs)))
        << round;
  }
}

TEST(GroupHistory, NothingIsStoredBeforeTheUpgrade) {
  EXPECT_TRUE(HistoryOf({{1, ""}, {1, "put"}}, 2).empty());
}

TEST(GroupHistory, DamagedBytesAreAnEmptyHistory) {
  const History history = HistoryOf({{1, ""}, {1, "put"}, {3, ""}});
  const Bytes raw = EncodeHistory(kGroup, history);
  EXPECT_EQ(DecodeHistory(kGroup, raw), history);
  for (size_t i = 0; i < raw.size(); ++i) {
    Bytes damaged = raw;
    damaged[i] ^= 1;
    EXPECT_TRUE(DecodeHistory(kGroup, damaged).empty()) << i;
    EXPECT_TRUE(DecodeHistory(kGroup, raw.substr(0, i)).empty()) << i;
  }
}

}  // namespace
}  // namespace metaring::strong
