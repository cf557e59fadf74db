// SPDX-License-Identifier: Apache-2.0
//
// The watcher against scripted nodes. The simulator runs it against real ones.
#include "kvnode/watch/polling_watcher.h"

#include <gtest/gtest.h>

#include <map>
#include <utility>
#include <vector>

#include "kvnode/watch/events.h"

namespace metaring::watch {
namespace {

constexpr uint32_t kScriptedSlots = 100;
constexpr std::chrono::milliseconds kNoWait{0};

// Slot N is led by node N % 2. A long poll that has nothing to return is never answered.
struct ScriptedNodes {
  std::map<SlotId, std::vector<Commit>> lists;
  std::optional<SlotId> leaderless;
  std::function<void(PollReply&)> tamper;
  std::vector<std::pair<Peer, PollRequest>> asked;

  void Append(uint16_t slot, const std::vector<Bytes>& keys) {
    std::vector<Commit>& list = lists[SlotId(slot)];
    Commit commit{.slot = SlotId(slot), .position = list.size() + 1};
    for (uint32_t i = 0; i < keys.size(); ++i)
      commit.changes.push_back({.index = i, .key = keys[i]});
    commit.previous_hash = HashAt(commit.slot, list.size());
    commit.hash = static_cast<ChainHash>(Xxh3(keys.back(), commit.previous_hash));
    list.push_back(commit);
  }
  ChainHash HashAt(SlotId slot, uint64_t position) {
    return position == 0 ? static_cast<ChainHash>(Xxh3("seed", slot.value()))
                         : lists[slot].at(position - 1).hash;
  }
  PollReply Answer(Peer peer, const PollRequest& request) {
    PollReply reply;
    for (const auto& [slot, position] : request.slots) {
      const std::vector<Commit>& list = lists[slot];
      if (slot.value() % 2U != peer || slot == leaderless) {
        reply.moves.push_back({{slot}, slot == leaderless ? "" : "the other"});
        continue;
      }
      if (request.origin) reply.batch.starts.push_back({slot, position, HashAt(slot, position)});
      if (!request.origin || position < list.size() || request.linearizable) {
        const auto from = static_cast<ptrdiff_t>(request.origin ? position : list.size());
        reply.batch.commits.insert(reply.batch.commits.end(), list.begin() + from, list.end());
        reply.batch.progress.push_back({slot, list.size(), true, HashAt(slot, list.size())});
      }
    }
    if (tamper) tamper(reply);
    return reply;
  }
};

class ScriptedLink : public PollLink {
 public:
  explicit ScriptedLink(ScriptedNodes& nodes) : nodes_(nodes) {}
  Peer Choose(SlotId /*slot*/, std::span<const Peer> /*tried*/) override { return 0; }
  std::optional<Peer> NoteMove(Peer from, const Move& move) override {
    return move.ask.empty() ? std::nullopt : std::optional<Peer>(1 - from);
  }
  void NoteLeads(SlotId /*slot*/, Peer /*peer*/) override {}
  void Send(Peer peer, const PollRequest& request, Done done) override {
    nodes_.asked.emplace_back(peer, request);
    PollReply reply = nodes_.Answer(peer, request);
    const bool is_empty = reply.batch.progress.empty() && reply.moves.empty();
    if (request.wait == kNoWait || !is_empty) done(std::move(reply));
  }

 private:
  ScriptedNodes& nodes_;
};

class PollingWatcherTest : public testing::Test {
 protected:
  Result<EventStream> Open(const std::string& cursor = "") {
    return EventStream::Open(open_, {}, cursor);
  }
  static Bytes TakeKeys(EventStream& stream, size_t count = SIZE_MAX) {
    EXPECT_TRUE(stream.Fill(kNoWait));
    Bytes keys;
    while (keys.size() < count && stream.Peek() != nullptr) keys += stream.Take().key;
    return keys;
  }

  ScriptedNodes nodes_;
  PollingOptions options_{.slots = kScriptedSlots};
  const OpenWatcher open_ = [this](const Filter& filter, std::optional<Cursor> cursor) {
    return OpenPollingWatcher(std::make_unique<ScriptedLink>(nodes_), options_, filter,
                              std::move(cursor));
  };
};

TEST_F(PollingWatcherTest, ItKeepsOneLongPollForEachNodeAndEndsThemWhenItIsDropped) {
  {
    auto stream = Open();
    nodes_.asked.clear();
    EXPECT_EQ(TakeKeys(*stream), "");
    EXPECT_EQ(TakeKeys(*stream), "");
    ASSERT_EQ(nodes_.asked.size(), 2U);
    EXPECT_EQ(nodes_.asked[0].second.slots.size(), kScriptedSlots / 2);
  }
  ASSERT_EQ(nodes_.asked.size(), 4U);
  EXPECT_TRUE(nodes_.asked[3].second.slots.empty());
  EXPECT_EQ(nodes_.asked[3].second.watcher, nodes_.asked[0].second.watcher);
}

TEST_F(PollingWatcherTest, ItResumesInTheMiddleOfCommitsOfSeveralSlots) {
  nodes_.Append(1, {"old"});
  std::string cursor = FormatCursor(Open()->cursor());
  nodes_.Append(1, {"a", "b", "c"});
  Bytes seen;
  const auto resume = [&](size_t count) {
    auto stream = Open(cursor);
    seen += TakeKeys(*stream, count);
    cursor = FormatCursor(stream->cursor());
  };
  resume(1);
  nodes_.Append(0, {"x", "y"});  // its node answers first
  resume(1);
  EXPECT_EQ(ParseCursor(cursor)->partial.size(), 2U);
  for (int i = 0; i < 5; ++i) resume(1);
  EXPECT_EQ(seen, "axybc");
}

TEST_F(PollingWatcherTest, ARewoundSlotEndsRunningAndResumedWatches) {
  auto running = Open();
  nodes_.Append(3, {"lost"});
  EXPECT_EQ(TakeKeys(*running), "lost");
  const std::string cursor = FormatCursor(running->cursor());
  EXPECT_LE(cursor.size(), 35U);
  nodes_.lists[SlotId(3)].clear();
  nodes_.Append(3, {"missed"});
  EXPECT_EQ(Open(cursor)->Fill(kNoWait).error().code, ErrorCode::kTrimmed);
  nodes_.Append(3, {"later"});
  EXPECT_EQ(running->Fill(kNoWait).error().code, ErrorCode::kTrimmed);
}

TEST_F(PollingWatcherTest, ACursorStaysSuspectUntilTheRewoundSlotIsBack) {
  nodes_.Append(2, {"lost"});
  std::string cursor = FormatCursor(Open()->cursor());
  const auto resume = [&](const Bytes& key) {
    nodes_.Append(3, {key});
    auto stream = Open(cursor);
    EXPECT_EQ(TakeKeys(*stream), key);
    cursor = FormatCursor(stream->cursor());
  };
  nodes_.leaderless = SlotId(2);
  resume("a");
  nodes_.leaderless.reset();
  resume("b");
  nodes_.leaderless = SlotId(2);
  nodes_.lists[SlotId(2)].clear();
  nodes_.Append(2, {"missed"});
  resume("c");
  nodes_.leaderless.reset();
  EXPECT_EQ(Open(cursor)->Fill(kNoWait).error().code, ErrorCode::kTrimmed);
}

TEST_F(PollingWatcherTest, ACursorInsideALostCommitDoesNotSkipTheChangesOfAnother) {
  auto stream = Open();
  nodes_.Append(1, {"a", "b"});
  EXPECT_EQ(TakeKeys(*stream, 1), "a");
  nodes_.lists[SlotId(1)].clear();
  nodes_.Append(1, {"x", "y"});
  EXPECT_EQ(Open(FormatCursor(stream->cursor()))->Fill(kNoWait).error().code, ErrorCode::kTrimmed);
}

TEST_F(PollingWatcherTest, ACursorWithoutHashesIsAcceptedAndGainsThem) {
  nodes_.Append(1, {"a"});
  auto stream = Open(FormatCursor({.positions = std::vector<uint64_t>(kScriptedSlots)}));
  EXPECT_EQ(TakeKeys(*stream), "a");
  EXPECT_EQ(FormatCursor(stream->cursor()), FormatCursor(Open()->cursor()));
  EXPECT_TRUE(ParseCursor(FormatCursor(stream->cursor()))->expected);
}

TEST_F(PollingWatcherTest, ASlotWithoutALeaderIsReportedAndHoldsUpNoOther) {
  const std::string cursor = FormatCursor(Open()->cursor());
  options_.patience = kNoWait;
  nodes_.leaderless = SlotId(2);
  nodes_.Append(2, {"late"});
  nodes_.Append(3, {"early"});
  auto stream = Open(cursor);
  EXPECT_EQ(TakeKeys(*stream), "early");
  EXPECT_EQ(stream->Fill(kNoWait).error().code, ErrorCode::kUnavailable);
  EXPECT_EQ(Open().error().code, ErrorCode::kUnavailable);
  nodes_.leaderless.reset();
  stream = Open(FormatCursor(stream->cursor()));
  EXPECT_EQ(TakeKeys(*stream), "late");
}

TEST_F(PollingWatcherTest, AShortRelayDoesNotTakeASlotWithoutALeaderForUnchanged) {
  const std::string cursor = FormatCursor(Open()->cursor());
  options_.awaits_leaders = true;
  options_.patience = std::chrono::milliseconds(50);
  EXPECT_TRUE(Open(cursor)->Fill(kNoWait));
  nodes_.leaderless = SlotId(2);
  const Status filled = Open(cursor)->Fill(kNoWait);
  ASSERT_FALSE(filled);
  EXPECT_EQ(filled.error().code, ErrorCode::kUnavailable);
}

TEST_F(PollingWatcherTest, AShortRelayOutlastsAnElection) {
  const std::string cursor = FormatCursor(Open()->cursor());
  options_.awaits_leaders = true;
  nodes_.leaderless = SlotId(2);
  nodes_.Append(2, {"late"});
  nodes_.tamper = [this, failures = 0](const PollReply& reply) mutable {
    if (!reply.moves.empty() && ++failures == 6) nodes_.leaderless.reset();
  };
  auto stream = Open(cursor);
  EXPECT_EQ(TakeKeys(*stream), "late");
}

TEST_F(PollingWatcherTest, ARelayThatHasAdvancedDoesNotWaitForALeader) {
  const std::string cursor = FormatCursor(Open()->cursor());
  options_.awaits_leaders = true;
  nodes_.leaderless = SlotId(2);
  nodes_.Append(3, {"early"});
  auto stream = Open(cursor);
  EXPECT_EQ(TakeKeys(*stream), "early");
  EXPECT_TRUE(stream->Fill(kNoWait));
}

TEST_F(PollingWatcherTest, AReplyThatDoesNotFitTheRequestEndsTheWatch) {
  const std::string cursor = FormatCursor(Open()->cursor());
  nodes_.Append(0, {"a"});
  const std::vector<std::function<void(PollReply&)>> lies = {
      [](PollReply& reply) {
        reply.batch.progress.push_back({SlotId(kScriptedSlots), 1, true});
      },
      [](PollReply& reply) { reply.batch.progress.clear(); },
      [](PollReply& reply) { reply.batch.commits.push_back(reply.batch.commits.front()); },
      [](PollReply& reply) {
        reply.moves.push_back({{SlotId(kScriptedSlots)}, ""});
      }};
  for (const auto& lie : lies) {
    nodes_.tamper = lie;
    EXPECT_EQ(Open(cursor)->Fill(kNoWait).error().code, ErrorCode::kInternal);
  }
}

TEST_F(PollingWatcherTest, ReadSlotLeavesTheCursorAlone) {
  const auto watcher = open_({}, std::nullopt);
  nodes_.Append(1, {"a"});
  EXPECT_EQ((*watcher)->ReadSlot(SlotId(1), 0, {})->commits.size(), 1U);
  EXPECT_EQ((*watcher)->Next(kNoWait)->commits.size(), 1U);
  (*watcher)->Cancel();
  EXPECT_EQ((*watcher)->Next(kPollWaitMax).error().code, ErrorCode::kCancelled);
}

TEST_F(PollingWatcherTest, ACursorOfAnotherRingIsRefused) {
  EXPECT_EQ(Open(FormatCursor({{}, {1, 2}, {}})).error().code, ErrorCode::kTrimmed);
}

}  // namespace
}  // namespace metaring::watch
