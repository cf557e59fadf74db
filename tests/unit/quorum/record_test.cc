// SPDX-License-Identifier: Apache-2.0
#include "kvnode/quorum/record.h"

#include <gtest/gtest.h>

#include <set>
#include <string>
#include <vector>

#include "kvnode/base/random.h"

namespace metaring::quorum {
namespace {

Record Merged(Record a, const Record& b) {
  const Record before = a;
  const bool changed = Merge(a, b);
  EXPECT_EQ(changed, a != before);
  return a;
}

Bytes Encoded(const Record& record) {
  Bytes bytes;
  AppendRecord(bytes, record);
  return bytes;
}

// Few stamps, actors and values, so that ties are common.
std::vector<Record> LastWriterStates(Random& random) {
  std::vector<Record> states(1);
  for (int i = 0; i < 12; ++i) {
    Version version{1 + random.Below(3), random.Below(2), random.OneIn(4), 0, ""};
    if (!version.deleted) version.value = std::to_string(random.Below(2));
    states.push_back({.versions = {version}});
  }
  return states;
}

struct SiblingHistory {
  std::vector<Record> states = std::vector<Record>(1);
  std::set<Bytes> live{};  // written, and in the context of no later write
};

// Three replicas write with contexts that were read anywhere at any earlier time, and exchange
// earlier states.
SiblingHistory RandomHistory(Random& random) {
  SiblingHistory history;
  std::vector<Record> replicas(3);
  std::vector<Stamp> clocks(3);
  for (int step = 0; step < 30; ++step) {
    const Actor actor = random.Below(3);
    const Record earlier = history.states[random.Below(history.states.size())];
    if (random.OneIn(2)) {
      Merge(replicas[actor], earlier);
    } else {
      Version write{++clocks[actor], actor, random.OneIn(4), 0, ""};
      if (!write.deleted) history.live.insert(write.value = std::to_string(step));
      for (const Version& seen : earlier.versions) history.live.erase(seen.value);
      EXPECT_TRUE(ApplyWithContext(replicas[actor], earlier.seen, write));
    }
    history.states.push_back(replicas[actor]);
  }
  return history;
}

TEST(QuorumMerge, IsCommutativeAssociativeAndIdempotent) {
  for (uint64_t seed = 1; seed <= 200; ++seed) {
    SCOPED_TRACE(seed);
    Random random(seed);
    const auto states = seed % 2 == 0 ? RandomHistory(random).states : LastWriterStates(random);
    for (int i = 0; i < 20; ++i) {
      const Record& a = states[random.Below(states.size())];
      const Record& b = states[random.Below(states.size())];
      const Record& c = states[random.Below(states.size())];
      ASSERT_EQ(Encoded(Merged(a, b)), Encoded(Merged(b, a)));
      ASSERT_EQ(Encoded(Merged(Merged(a, b), c)), Encoded(Merged(a, Merged(b, c))));
      ASSERT_EQ(Encoded(Merged(a, a)), Encoded(a));
    }
  }
}

TEST(QuorumMerge, KeepsExactlyTheValuesThatNoWriterSaw) {
  for (uint64_t seed = 1; seed <= 300; ++seed) {
    Random random(seed);
    const SiblingHistory history = RandomHistory(random);
    Record all;
    for (const Record& state : history.states) Merge(all, state);
    std::set<Bytes> values;
    for (const Version& version : all.versions) values.insert(version.value);
    ASSERT_EQ(values, history.live) << "seed " << seed;
  }
}

TEST(QuorumRecord, HasTheDocumentedBytes) {
  EXPECT_EQ(Encoded({.versions = {{5, 2, false, 0, "hi"}}}), Bytes("\0\1\5\2\0\2hi", 8));
  Record tombstone;
  tombstone.seen.Raise(7, 300);
  EXPECT_EQ(Encoded(tombstone), Bytes("\1\7\0\0\0\0\0\0\0\xac\2\0", 12));
}

TEST(QuorumRecord, ParsesWhatWasWrittenAndNoPrefixOfIt) {
  Random random(1);
  for (const Record& state : RandomHistory(random).states) {
    const Bytes bytes = Encoded(state);
    for (size_t size = 0; size <= bytes.size(); ++size) {
      Reader reader(ByteView(bytes).substr(0, size));
      const std::optional<Record> parsed = ParseRecord(reader);
      ASSERT_EQ(parsed.has_value(), size == bytes.size());
      ASSERT_TRUE(!parsed || *parsed == state);
    }
  }
}

TEST(QuorumRecord, AVersionThatItsVectorDoesNotCoverIsMalformed) {
  Record record{.versions = {{5, 2, false, 0, "v"}}};
  record.seen.Raise(2, 4);
  const Bytes bytes = Encoded(record);
  Reader reader(bytes);
  EXPECT_FALSE(ParseRecord(reader));
}

TEST(QuorumRecord, RepeatingAPutAddsNoSibling) {
  Record record;
  for (Stamp stamp = 1; stamp <= 3; ++stamp) {
    ASSERT_TRUE(ApplyWithContext(record, {}, {stamp, 1, false, 0, "same"}));
  }
  EXPECT_EQ(record.versions.size(), 1U);
}

TEST(QuorumRecord, AContextWithTooManyActorsChangesNothing) {
  VersionVector context;
  for (Actor actor = 0; actor <= kActorsMax; ++actor) context.Raise(actor, 1);
  Record record;
  EXPECT_EQ(ApplyWithContext(record, context, {2, 1, false, 0, "v"}).error().code,
            ErrorCode::kTooBig);
  EXPECT_TRUE(record.IsAbsent());
}

TEST(QuorumContext, IsValidOnlyUnchangedAndForItsKey) {
  VersionVector vector;
  vector.Raise(3, 9);
  const Bytes context = EncodeContext(KeyspaceId(1), "k", vector);
  EXPECT_TRUE(DecodeContext(KeyspaceId(1), "k", context).value() == vector);
  EXPECT_FALSE(DecodeContext(KeyspaceId(2), "k", context));
  EXPECT_FALSE(DecodeContext(KeyspaceId(1), "l", context));
  for (size_t i = 0; i < context.size(); ++i) {
    Bytes changed = context;
    changed[i] ^= 1;
    EXPECT_FALSE(DecodeContext(KeyspaceId(1), "k", changed));
  }
}

TEST(QuorumClock, NeverGoesBackWithinTheSkewLimitAndRefusesStampsBeyondIt) {
  HybridClock clock(100);
  EXPECT_EQ(clock.Next(1'000), 1'000U);
  EXPECT_TRUE(clock.Observe(1'100, 1'000));
  EXPECT_FALSE(clock.Observe(1'101, 1'000));
  EXPECT_EQ(clock.Next(1'001), 1'101U);
  EXPECT_EQ(clock.Next(2'000), 2'000U);
  EXPECT_EQ(clock.Next(500), 500U);
}

}  // namespace
}  // namespace metaring::quorum
