// SPDX-License-Identifier: Apache-2.0
//
// A mount that is the only one to change its volume: what it answers from memory, and when it does
// not.
#include <gtest/gtest.h>

#include <atomic>
#include <functional>
#include <map>
#include <thread>

#include "fusefs/meta/keys.h"
#include "fusefs/meta/recent_records.h"
#include "kvnode/base/random.h"
#include "kvnode/client/passing_kv.h"
#include "tests/unit/fusefs/ops/expect.h"
#include "tests/unit/fusefs/ops/test_volume.h"

namespace metaring::fusefs {
namespace {

constexpr int64_t kForever = INT64_MAX;

// Counts what is asked, and calls `during` when a transaction was made, before it is answered.
class WatchedKv final : public client::PassingKv {
 public:
  explicit WatchedKv(client::Kv& kv) : PassingKv(kv) {}
  Result<std::optional<client::Record>> Get(ByteView key) override {
    ++reads;
    return PassingKv::Get(key);
  }
  Result<std::vector<std::optional<client::Record>>> MultiGet(
      std::span<const Bytes> keys) override {
    ++reads;
    return PassingKv::MultiGet(keys);
  }
  Result<client::ScanPage> Scan(const client::ScanRequest& request) override {
    ++reads;
    return PassingKv::Scan(request);
  }
  Result<client::TransactReply> Transact(const client::Transaction& transaction) override {
    auto reply = PassingKv::Transact(transaction);
    if (during) std::exchange(during, nullptr)();
    if (loses_answer.exchange(false)) return Fail(ErrorCode::kUnknownOutcome, "lost");
    return reply;
  }

  std::atomic<int> reads{0};
  std::function<void()> during;  // set while there is one caller
  std::atomic<bool> loses_answer{false};
};

class DelegatedRecords : public testing::Test {
 protected:
  void SetUp() override {
    (void)fs_.ctx().inos.Next();
    Delegate();
  }
  void Delegate() { delegation_.Hold(fs_.clock().MonotonicNanos(), kForever); }

  static Result<Node> MakeIn(const Context& ctx, Ino parent, const std::string& name,
                             uint32_t type = S_IFREG) {
    MakeRequest request;
    request.parent = parent;
    request.name = name;
    request.mode = type | 0755;
    return Make(ctx, request);
  }
  Result<Node> MakeIn(Ino parent, const std::string& name, uint32_t type = S_IFREG) {
    return MakeIn(ctx_, parent, name, type);
  }
  Result<Renamed> Move(const Place& from, const Place& to) {
    return Rename(ctx_, MoveOf(from, to));
  }
  Result<Removed> Remove(Ino parent, const std::string& name) {
    return Unlink(ctx_, {parent, name, IfLast::kErase, {}});
  }
  std::string Find(Ino parent, const std::string& name) {
    return CodeOf(Lookup(ctx_, parent, name));
  }
  // Reads of the store since the last call.
  int Reads() { return store_.reads.exchange(0); }

  TestVolume fs_;
  WatchedKv store_{fs_.kv()};
  Delegation delegation_{fs_.clock()};
  RecentRecords recent_{store_, fs_.clock(), &delegation_};
  const Context ctx_{recent_, fs_.volume(), fs_.ctx().inos, fs_.ctx().usage, fs_.clock(), &recent_};
};

TEST_F(DelegatedRecords, WhatWasMadeHereIsKnownHere) {
  const Node directory = *MakeIn(kRootIno, "d", S_IFDIR);
  const Ino ino = directory.inode.ino;
  Reads();
  EXPECT_EQ(Find(ino, "f"), "not_found");
  const Node file = *MakeIn(ino, "f");
  const Node below = *MakeIn(ino, "below", S_IFDIR);
  EXPECT_EQ(Find(ino, "f"), "ok");
  EXPECT_EQ(Find(kRootIno, "d"), "ok");
  EXPECT_OK(GetAttr(ctx_, file.ref()));
  EXPECT_OK(GetAttr(ctx_, below.ref()));
  EXPECT_EQ(GetAttr(ctx_, directory.ref())->inode.size, 2);
  EXPECT_CODE(GetXattr(ctx_, file.ref(), "user.x"), ErrorCode::kNoData);
  SetAttrRequest chmod;
  chmod.ref = file.ref();
  chmod.mode = 0600;
  EXPECT_OK(SetAttr(ctx_, chmod));
  EXPECT_EQ(GetAttr(ctx_, file.ref())->inode.mode, S_IFREG | 0600u);
  EXPECT_OK(Move({ino, "f"}, {ino, "g"}));
  EXPECT_EQ(Find(ino, "f"), "not_found");
  EXPECT_OK(Remove(ino, "g"));
  EXPECT_EQ(Find(ino, "g"), "not_found");
  EXPECT_CODE(Remove(ino, "g"), ErrorCode::kNotFound);
  EXPECT_CODE(Move({ino, "g"}, {ino, "h"}), ErrorCode::kNotFound);
  EXPECT_OK(Rmdir(ctx_, ino, "below"));
  EXPECT_EQ(Reads(), 0);
  // What it has counted beside itself is read.
  EXPECT_OK(Rmdir(ctx_, kRootIno, "d"));
  EXPECT_EQ(Find(kRootIno, "d"), "not_found");
  EXPECT_EQ(Reads(), 1);
}

TEST_F(DelegatedRecords, NothingIsCertainWithoutADelegation) {
  const Node directory = *MakeIn(kRootIno, "d", S_IFDIR);
  const Ino ino = directory.inode.ino;
  ASSERT_OK(MakeIn(ino, "f"));
  delegation_.End();
  fs_.MakeFile("g", ino);
  ASSERT_OK(Unlink(fs_.ctx(), {ino, "f", IfLast::kErase, {}}));
  EXPECT_EQ(Find(ino, "f"), "not_found");
  EXPECT_EQ(Find(ino, "g"), "ok");
  EXPECT_EQ(GetAttr(ctx_, directory.ref())->inode.size, 1);
  // What is known from then does not count when it comes again.
  ASSERT_OK(Unlink(fs_.ctx(), {ino, "g", IfLast::kErase, {}}));
  fs_.MakeFile("h", ino);
  fs_.Tick();
  Delegate();
  EXPECT_EQ(Find(ino, "g"), "not_found");
  EXPECT_EQ(Find(ino, "h"), "ok");
  Reads();
  EXPECT_EQ(Find(ino, "h"), "ok");
  EXPECT_EQ(Reads(), 0);
}

TEST_F(DelegatedRecords, ItGoesOnWhenNobodyCameMeanwhile) {
  const int64_t since = fs_.clock().MonotonicNanos();
  const Ino ino = MakeIn(kRootIno, "d", S_IFDIR)->inode.ino;
  delegation_.End();
  ASSERT_OK(MakeIn(ino, "f"));
  ASSERT_OK(MakeIn(ino, "g"));
  ASSERT_OK(Remove(ino, "g"));
  delegation_.Hold(since, kForever);
  Reads();
  EXPECT_EQ(Find(ino, "f"), "ok");
  EXPECT_EQ(Find(ino, "g"), "not_found");
  EXPECT_EQ(Find(ino, "h"), "not_found");
  EXPECT_EQ(Reads(), 0);
}

// Others have perhaps seen it done, and memory has not.
TEST_F(DelegatedRecords, WhatIsBeingChangedIsAskedOfANode) {
  const Node directory = *MakeIn(kRootIno, "d", S_IFDIR);
  const Ino ino = directory.inode.ino;
  store_.during = [&] { EXPECT_EQ(Find(ino, "f"), "ok"); };
  ASSERT_OK(MakeIn(ino, "f"));
  store_.during = [&] {
    EXPECT_EQ(Find(ino, "f"), "not_found");
    EXPECT_EQ(Find(ino, "g"), "ok");
  };
  ASSERT_OK(Move({ino, "f"}, {ino, "g"}));
  store_.during = [&] { EXPECT_EQ(GetAttr(ctx_, directory.ref())->inode.mode & 07777, 0700u); };
  SetAttrRequest chmod;
  chmod.ref = directory.ref();
  chmod.mode = 0700;
  ASSERT_OK(SetAttr(ctx_, chmod));
  // It was seen before it was remembered, and does not stay when it goes.
  store_.during = [&] { EXPECT_EQ(Find(ino, "g"), "not_found"); };
  ASSERT_OK(Remove(ino, "g"));
  EXPECT_EQ(Find(ino, "g"), "not_found");
}

TEST_F(DelegatedRecords, ANameThatIsMadeBeforeMkdirReturnsIsNotMissed) {
  store_.during = [&] {
    const Ino ino = Lookup(ctx_, kRootIno, "d")->inode.ino;
    EXPECT_OK(MakeIn(ino, "f"));
  };
  const Ino ino = MakeIn(kRootIno, "d", S_IFDIR)->inode.ino;
  const auto listing = ReadDir(ctx_, {ino, 0, 10});
  ASSERT_OK(listing);
  EXPECT_EQ(listing->entries.size(), 1u);
}

TEST_F(DelegatedRecords, AChangeOfUnknownOutcomeLeavesNothingCertain) {
  const Ino ino = MakeIn(kRootIno, "d", S_IFDIR)->inode.ino;
  constexpr int64_t kDoubtNanos = 10'000'000'000;
  store_.during = [&] { delegation_.Doubt(fs_.clock().MonotonicNanos() + kDoubtNanos); };
  store_.loses_answer = true;
  EXPECT_CODE(MakeIn(ino, "f"), ErrorCode::kUnknownOutcome);
  EXPECT_EQ(Find(ino, "f"), "ok");
  fs_.clock().Advance(kDoubtNanos);
  EXPECT_EQ(Find(ino, "f"), "ok");
  EXPECT_EQ(Find(ino, "g"), "not_found");
}

TEST_F(DelegatedRecords, NamesThatAreLookedUpOneByOneAreReadAhead) {
  constexpr int kNames = 1000;
  const Ino ino = fs_.MakeDirectory("d").inode.ino;
  for (int i = 0; i < kNames; ++i) fs_.MakeFile(std::to_string(i), ino);
  Delegate();
  for (int i = 0; i < kNames; ++i) ASSERT_EQ(Find(ino, std::to_string(i)), "ok");
  EXPECT_LE(Reads(), kNames / 20);
  // Then it is known whole.
  for (int i = kNames; i < 2 * kNames; ++i) ASSERT_EQ(Find(ino, std::to_string(i)), "not_found");
  for (int i = 0; i < kNames; ++i) ASSERT_EQ(Find(ino, std::to_string(i)), "ok");
  EXPECT_LE(Reads(), 5);
}

TEST_F(DelegatedRecords, AListingMakesADirectoryKnown) {
  const Node directory = fs_.MakeDirectory("d");
  const Ino ino = directory.inode.ino;
  for (int i = 0; i < 100; ++i) fs_.MakeFile(std::to_string(i), ino);
  Delegate();
  ReadDirRequest request{ino, 0, 30};
  for (size_t listed = 0; listed < 100;) {
    const auto page = ReadDir(ctx_, request);
    ASSERT_OK(page);
    listed += page->entries.size();
    request.after = page->entries.back().cookie;
  }
  EXPECT_EQ(Reads(), 4);
  // The kernel asks on until it gets nothing.
  EXPECT_TRUE(ReadDir(ctx_, request)->entries.empty());
  for (int i = 0; i < 100; ++i) {
    ASSERT_EQ(Find(ino, std::to_string(i)), "ok");
    ASSERT_EQ(Find(ino, "no-" + std::to_string(i)), "not_found");
  }
  EXPECT_EQ(Reads(), 0);
}

TEST_F(DelegatedRecords, ARepeatedListingReadsNothingAndFollowsChanges) {
  const Ino ino = fs_.MakeDirectory("d").inode.ino;
  for (int i = 0; i < 100; ++i) fs_.MakeFile(std::to_string(i), ino);
  const Node below = fs_.MakeDirectory("below", ino);
  const auto list = [&](size_t limit) {
    std::map<std::string, uint32_t> modes;
    ReadDirRequest request{ino, 0, limit, true};
    for (bool end = false; !end;) {
      const ReadDirReply page = ReadDir(ctx_, request).value();
      for (const DirectoryEntry& entry : page.entries) modes[entry.name] = entry.node->inode.mode;
      if (!page.entries.empty()) request.after = page.entries.back().cookie;
      end = page.end;
    }
    return modes;
  };
  const auto first = list(30);
  ASSERT_EQ(first.size(), 101U);
  ASSERT_OK(GetAttr(ctx_, below.ref()));
  Reads();
  for (const size_t limit : {1, 30, 101, 500}) EXPECT_EQ(list(limit), first);
  SetAttrRequest chmod;
  chmod.ref = Lookup(ctx_, ino, "7")->ref();
  chmod.mode = 0600;
  ASSERT_OK(SetAttr(ctx_, chmod));
  EXPECT_EQ(list(30).at("7"), S_IFREG | 0600U);
  EXPECT_EQ(Reads(), 0);

  ASSERT_OK(Move({ino, "7"}, {ino, "moved"}));
  EXPECT_TRUE(list(30).contains("moved"));
  EXPECT_FALSE(list(30).contains("7"));
  fs_.MakeFile("theirs", ino);
  fs_.Tick();
  Delegate();
  EXPECT_TRUE(list(30).contains("theirs"));
}

// Each thread changes names of its own in directories of everybody, and looks at everybody's: its
// own must be as the store has them at any moment, and in the end all.
class DelegatedThreads : public DelegatedRecords {
 protected:
  static constexpr int kThreads = 4;
  static constexpr uint64_t kNames = 5;

  static std::string Describe(const Result<Node>& node) {
    if (!node) return CodeOf(node);
    const Inode& inode = node->inode;
    const auto nanos = [](Time time) { return std::to_string(NanosFromTime(time)); };
    return std::to_string(inode.ino.value()) + " " + std::to_string(inode.mode) + " " +
           std::to_string(inode.nlink) + " " + std::to_string(inode.size) + " " +
           nanos(inode.mtime) + " " + nanos(inode.ctime) + " " +
           std::to_string(inode.xattrs.size());
  }
  static std::string NameOf(uint64_t thread, Random& random) {
    return std::to_string(thread) + "-" + std::to_string(random.Below(kNames));
  }
  Ino AnyDirectory(Random& random) { return directories_[random.Below(directories_.size())]; }

  void Step(uint64_t thread, Random& random) {
    const Place place{AnyDirectory(random), NameOf(thread, random)};
    switch (random.Below(8)) {
      case 0:
        (void)MakeIn(place.parent, place.name);
        break;
      case 1:
        (void)MakeIn(place.parent, place.name, S_IFDIR);
        break;
      case 2:
        (void)Remove(place.parent, place.name);
        break;
      case 3:
        (void)Rmdir(ctx_, place.parent, place.name);
        break;
      case 4:
        (void)Move(place, {AnyDirectory(random), NameOf(thread, random)});
        break;
      case 5:
        if (const auto node = Lookup(ctx_, place.parent, place.name)) {
          (void)SetXattr(ctx_, {node->ref(), "user.x" + std::to_string(random.Below(3)), "value"});
        }
        break;
      case 6:
        if (const auto node = Lookup(ctx_, place.parent, place.name)) {
          (void)Link(ctx_, {node->ref(), AnyDirectory(random), NameOf(thread, random)});
        }
        break;
      default:
        // Somebody else's, which may be changing.
        (void)Lookup(ctx_, place.parent, NameOf(random.Below(kThreads), random));
        ReadDirRequest request{place.parent, 0, 1 + random.Below(20), true};
        (void)ReadDir(ctx_, request);
    }
    const Place seen{AnyDirectory(random), NameOf(thread, random)};
    ASSERT_EQ(Describe(Lookup(ctx_, seen.parent, seen.name)),
              Describe(Lookup(fs_.ctx(), seen.parent, seen.name)));
  }

  std::vector<Ino> directories_;
};

TEST_F(DelegatedThreads, AnswersAreThoseOfTheStore) {
  for (int i = 0; i < 3; ++i) {
    directories_.push_back(fs_.MakeDirectory("old" + std::to_string(i)).inode.ino);
    directories_.push_back(MakeIn(kRootIno, "new" + std::to_string(i), S_IFDIR)->inode.ino);
  }
  std::vector<std::thread> threads;
  for (uint64_t thread = 0; thread < kThreads; ++thread) {
    threads.emplace_back([this, thread] {
      Random random(thread + 1);
      for (int i = 0; i < 1500 && !HasFatalFailure(); ++i) Step(thread, random);
    });
  }
  for (std::thread& thread : threads) thread.join();
  Reads();
  for (const Ino directory : directories_) {
    const InodeRef ref{directory, {}, true};
    EXPECT_EQ(Describe(GetAttr(ctx_, ref)), Describe(GetAttr(fs_.ctx(), ref)));
    for (int thread = 0; thread < kThreads; ++thread) {
      for (uint64_t i = 0; i < kNames; ++i) {
        const std::string name = std::to_string(thread) + "-" + std::to_string(i);
        EXPECT_EQ(Describe(Lookup(ctx_, directory, name)),
                  Describe(Lookup(fs_.ctx(), directory, name)));
      }
    }
  }
  // Else nothing was tried.
  EXPECT_LE(Reads(), 60);
}

}  // namespace
}  // namespace metaring::fusefs
