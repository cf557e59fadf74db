// SPDX-License-Identifier: Apache-2.0
//
// The parts of the client's eventual path that need no node. tests/cluster/test_eventual_clients.py
// runs the whole path.
#include <gtest/gtest.h>

#include <chrono>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "kvnode/client/eventual/read_session.h"
#include "kvnode/client/eventual/session_read.h"
#include "kvnode/client/eventual/write_clock.h"
#include "kvnode/client/remote/retry.h"
#include "kvnode/client/wire/wire.h"
#include "kvnode/client/wire/wire_eventual.h"

namespace metaring::client {
namespace {

using SessionVerdict = ReadSession::Verdict;

state::Record Stamped(uint64_t stamp, state::Versions versions = {}) {
  state::Record record;
  record.version = stamp;
  record.versions = std::make_shared<const state::Versions>(std::move(versions));
  return record;
}

TEST(ReadSession, OlderVersionIsBehindUnlessItsTombstoneWasPurged) {
  ReadSession session;
  session.NoteWrite(1, {.stamp = 100}, false);
  EXPECT_EQ(session.Check(1, Stamped(99)), SessionVerdict::kBehind);
  EXPECT_EQ(session.Check(1, Stamped(100)), SessionVerdict::kCurrent);
  EXPECT_EQ(session.Check(1, Stamped(0, {.settled = 99})), SessionVerdict::kBehind);
  EXPECT_EQ(session.Check(1, Stamped(0, {.settled = 100})), SessionVerdict::kCurrent);
  EXPECT_EQ(session.Check(2, Stamped(0)), SessionVerdict::kCurrent);
}

TEST(ReadSession, AMergedSiblingDoesNotStandForOneThatTheOtherTokenDropped) {
  const std::string knows = "1.0.1.7-3c-2-3c";
  const std::string dropped = "1.32.1";
  for (const auto& [first, second] : {std::pair(knows, dropped), std::pair(dropped, knows)}) {
    ReadSession session;
    ASSERT_TRUE(session.Merge(first) && session.Merge(second));
    EXPECT_EQ(session.Check(7, Stamped(60, {.dots = {{2, 60}}})), SessionVerdict::kUnknown);
    EXPECT_EQ(session.Token(), "1.3c.1");
  }
}

TEST(ReadSession, NewerSiblingDoesNotStandForOwnWrite) {
  ReadSession session;
  session.NoteWrite(1, {.stamp = 100, .dot = state::Dot{7, 100}}, true);
  EXPECT_EQ(session.Check(1, Stamped(200, {.dots = {{8, 200}}})), SessionVerdict::kBehind);
  EXPECT_EQ(session.Check(1, Stamped(200, {.dots = {{7, 99}, {8, 200}}})), SessionVerdict::kBehind);
  EXPECT_EQ(session.Check(1, Stamped(200, {.dots = {{7, 100}, {8, 200}}})),
            SessionVerdict::kCurrent);
}

TEST(ReadSession, NoDroppedKeyPassesWithAnOlderVersion) {
  ReadSession session;
  const uint64_t keys = kSessionKeysMax + 100;
  for (uint64_t key = 1; key <= keys; ++key) session.NoteRead(key, Stamped(1000 + key));
  const std::string token = session.Token();
  EXPECT_LE(token.size(), kSessionTokenBytesMax);
  ReadSession other;
  other.NoteRead(500, Stamped(3));  // older than what the token has dropped
  ASSERT_TRUE(other.Merge(token));
  for (uint64_t key = 1; key <= keys; ++key) {
    const state::Record older = Stamped(999 + key);
    ASSERT_NE(session.Check(key, older), SessionVerdict::kCurrent) << key;
    ASSERT_NE(other.Check(key, older), SessionVerdict::kCurrent) << key;
  }
  EXPECT_EQ(other.Check(keys, Stamped(1000 + keys)), SessionVerdict::kCurrent);
  EXPECT_EQ(other.Check(1, Stamped(1001, {.settled = 1000 + keys})), SessionVerdict::kCurrent);
}

TEST(ReadSession, TokenHasItsDocumentedFormAndBadOnesChangeNothing) {
  ReadSession session;
  session.NoteWrite(0xab, {.stamp = 0x10, .dot = state::Dot{7, 0x10}}, true);
  const std::string token = "1.0.1.ab-10-7-10";
  EXPECT_EQ(session.Token(), token);
  for (const char* bad : {"", "2.0.0", "1.0", "1.x.0", "1.0.2", "1.5.0.ab", "1.5.0.ab-1-2",
                          "1.5.0.", "1.ffffffffffffffff.0"}) {
    EXPECT_FALSE(session.Merge(bad)) << bad;
  }
  EXPECT_EQ(session.Token(), token);
}

// Reads one key whose stamp at each level is given. A missing level cannot be met.
Result<uint64_t> ReadStamp(const std::shared_ptr<ReadSession>& session,
                           const std::map<Consistency, uint64_t>& stamps) {
  const auto read = [&](const std::vector<Bytes>& /*keys*/, Consistency level,
                        const RecordsDone& done) -> std::shared_ptr<fiber::Cancellable> {
    if (stamps.contains(level)) {
      done(std::vector<std::optional<state::Record>>{Stamped(stamps.at(level))});
    } else {
      done(Fail(LevelUnmet(level, 3, 2, false)));
    }
    return nullptr;
  };
  Result<uint64_t> stamp = 0;
  ReadInSession(session, KeyspaceId(1), {"k"}, Consistency::kOne, read, [&](const auto& records) {
    stamp = records ? Result<uint64_t>(records->front()->version) : Fail(records.error());
  });
  return stamp;
}

TEST(SessionRead, RaisesTheLevelAndNeverGoesBack) {
  const auto session = std::make_shared<ReadSession>();
  EXPECT_EQ(ReadStamp(session, {{Consistency::kOne, 5}}).value_or(0), 5U);
  EXPECT_EQ(ReadStamp(session, {{Consistency::kOne, 4}, {Consistency::kQuorum, 6}}).value_or(0),
            6U);
  const auto behind = ReadStamp(session, {{Consistency::kOne, 5}, {Consistency::kQuorum, 5}});
  ASSERT_FALSE(behind);
  EXPECT_EQ(behind.error().code, ErrorCode::kUnavailable);
}

TEST(SessionRead, FailsIfAllReplicasHaveAnOlderVersion) {
  const auto session = std::make_shared<ReadSession>();
  ASSERT_TRUE(ReadStamp(session, {{Consistency::kOne, 6}}));
  EXPECT_FALSE(ReadStamp(
      session, {{Consistency::kOne, 5}, {Consistency::kQuorum, 5}, {Consistency::kAll, 5}}));
}

TEST(SessionRead, FailsIfNoReplicaHasTheKeyUnlessAPurgeCouldExplainIt) {
  const auto succeeds = [](uint64_t settled, Purges purges) {
    const auto session = std::make_shared<ReadSession>();
    session->NoteWrite(KeyHash(KeyspaceId(1), "k"), {.stamp = 6}, true);
    const auto read = [&](const std::vector<Bytes>& /*keys*/, Consistency /*level*/,
                          const RecordsDone& done) -> std::shared_ptr<fiber::Cancellable> {
      done(std::vector<std::optional<state::Record>>{Stamped(0, {.settled = settled})});
      return nullptr;
    };
    bool has_succeeded = false;
    ReadInSession(
        session, KeyspaceId(1), {"k"}, Consistency::kOne, read,
        [&](const auto& records) { has_succeeded = records.has_value(); }, purges);
    return has_succeeded;
  };
  EXPECT_FALSE(succeeds(5, Purges::kReported));
  EXPECT_TRUE(succeeds(6, Purges::kReported));
  EXPECT_TRUE(succeeds(5, Purges::kUnreported));
}

TEST(SessionRead, AVersionThatAnotherThreadSeesDuringAReadDoesNotFailIt) {
  const auto session = std::make_shared<ReadSession>();
  const auto read = [&](const std::vector<Bytes>& /*keys*/, Consistency /*level*/,
                        const RecordsDone& done) -> std::shared_ptr<fiber::Cancellable> {
    EXPECT_TRUE(ReadStamp(session, {{Consistency::kOne, 6}}));
    done(std::vector<std::optional<state::Record>>{Stamped(5)});
    return nullptr;
  };
  bool has_succeeded = false;
  ReadInSession(session, KeyspaceId(1), {"k"}, Consistency::kAll, read,
                [&](const auto& records) { has_succeeded = records.has_value(); });
  EXPECT_TRUE(has_succeeded);
}

TEST(SessionRead, QuorumSufficesForADroppedKeyOnlyWithoutWritesAtOne) {
  for (const bool weak : {false, true}) {
    const auto session = std::make_shared<ReadSession>();
    ASSERT_TRUE(session->Merge(weak ? "1.64.1" : "1.64.0"));
    EXPECT_EQ(ReadStamp(session, {{Consistency::kOne, 4}, {Consistency::kQuorum, 5}}).value_or(0),
              weak ? 0U : 5U);
  }
}

TEST(WriteClock, BoundsFollowTheNodesClockAndPassWhatWasSeenOrAbandoned) {
  using std::chrono::seconds;
  const WriteClock::TimePoint start = WriteClock::TimePoint() + seconds(100);
  WriteClock clock;
  EXPECT_EQ(clock.Check(start), WriteClock::Reading::kMissing);
  clock.Set(5'000'000, start);
  const uint64_t first = clock.NextLowerBound(1, start + seconds(1));
  EXPECT_GT(first, 5'990'000U);
  EXPECT_LT(first, 6'000'000U);
  clock.Observe(7'000'000);
  EXPECT_EQ(clock.NextLowerBound(1, start + seconds(1)), 7'000'001U);
  clock.NoteAbandoned(1, 7'500'000, start + seconds(1));
  EXPECT_EQ(clock.NextLowerBound(1, start + seconds(1)), 7'500'001U);
  EXPECT_LT(clock.NextLowerBound(2, start + seconds(1)), 7'500'000U);
  EXPECT_EQ(clock.Check(start + seconds(3)), WriteClock::Reading::kAging);
  EXPECT_EQ(clock.Check(start + seconds(3)), WriteClock::Reading::kFresh);
  EXPECT_EQ(clock.Check(start + seconds(11)), WriteClock::Reading::kMissing);
}

TEST(EventualRetry, UnmetLevelEndsAfterOneRoundAndKeepsAnEarlierDoubt) {
  const Retry::TimePoint now;
  Random random(1);
  Retry retry(Repeatable::kUnderOneId, now, now + std::chrono::hours(1), {});
  Failure lost{{ErrorCode::kUnknownOutcome, "connection lost"}};
  lost.maybe_done = true;
  Failure unmet{FromWire(ToWire(LevelUnmet(Consistency::kQuorum, 2, 1, false))).error};
  unmet.elsewhere = true;
  Failure refused{{ErrorCode::kUnavailable, "connection refused"}};
  refused.elsewhere = true;
  EXPECT_TRUE(retry.After(lost, now, 3, random).again);
  EXPECT_TRUE(retry.After(unmet, now, 3, random).again);
  const Retry::Verdict verdict = retry.After(refused, now, 3, random);
  ASSERT_FALSE(verdict.again);
  EXPECT_EQ(verdict.error.code, ErrorCode::kUnknownOutcome);
  EXPECT_NE(verdict.error.message.find("needs 2 replicas, but 1 is alive; the write may have been"),
            std::string::npos);
}

TEST(EventualWire, SiblingsAndTombstonesSurviveTheRoundTrip) {
  state::Record other;
  other.value = "other";
  other.version = 7;
  other.codec = state::Codec::kZstd;
  const std::vector<std::optional<state::Record>> sent{
      Stamped(9, {.others = {other}, .context = "c", .dots = {{UINT64_MAX, 9}}, .settled = 3}),
      Stamped(8, {.deleted = true})};
  std::vector<wire::MaybeRecord> on_wire = ToWire(sent);
  EXPECT_FALSE(on_wire[1].__isset.record);  // a released client sees a missing key
  const auto got = FromWire(std::move(on_wire));
  ASSERT_TRUE(got);
  const state::Versions& versions = *(*got)[0]->versions;
  ASSERT_EQ(versions.others.size(), 1U);
  EXPECT_EQ(versions.others[0].value, "other");
  EXPECT_EQ(versions.others[0].codec, state::Codec::kZstd);
  EXPECT_EQ(versions.context, "c");
  EXPECT_EQ(versions.dots, sent[0]->versions->dots);
  EXPECT_EQ(versions.settled, 3U);
  EXPECT_TRUE((*got)[1]->versions->deleted);
  EXPECT_EQ((*got)[1]->version, 8U);
}

}  // namespace
}  // namespace metaring::client
