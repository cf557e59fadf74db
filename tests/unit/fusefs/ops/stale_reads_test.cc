// SPDX-License-Identifier: Apache-2.0
//
// Reads of a file whose record and blocks come from replicas with different lags.
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <random>
#include <vector>

#include "fusefs/meta/batch.h"
#include "fusefs/meta/keys.h"
#include "kvnode/client/passing_kv.h"
#include "tests/unit/fusefs/ops/expect.h"
#include "tests/unit/fusefs/ops/test_volume.h"

namespace metaring::fusefs {
namespace {

using SavedRecords = std::map<Bytes, client::Record, std::less<>>;

SavedRecords SaveRecords(client::Kv& kv) {
  SavedRecords saved;
  client::ScanRequest scan;
  do {
    client::ScanPage page = kv.Scan(scan).value();
    for (client::ScanItem& item : page.items) saved.emplace(item.key, std::move(item.record));
    scan.cursor = page.cursor;
  } while (!scan.cursor.empty());
  return saved;
}

class LaggingKv final : public client::PassingKv {
 public:
  LaggingKv(client::Kv& leaders, const SavedRecords& records, const SavedRecords& blocks)
      : PassingKv(leaders), leaders_(leaders), records_(records), blocks_(blocks) {}

  Result<std::optional<client::Record>> Get(ByteView key) override {
    const SavedRecords& saved = keys::ParseUnder(key)->rest.starts_with('b') ? blocks_ : records_;
    const auto found = saved.find(key);
    return found == saved.end() ? std::nullopt : std::optional(found->second);
  }
  Result<std::vector<std::optional<client::Record>>> MultiGet(
      std::span<const Bytes> keys) override {
    std::vector<std::optional<client::Record>> found;
    for (const Bytes& key : keys) found.push_back(*Get(key));
    return found;
  }
  Result<client::ScanPage> Scan(const client::ScanRequest& request) override {
    client::ScanPage page;
    for (const auto& [key, record] : blocks_) {
      if (key >= request.begin && key < request.end) page.items.push_back({key, record});
    }
    return page;
  }
  client::KeySlots slots() override { return {.leaders = &leaders_}; }

 private:
  client::Kv& leaders_;
  const SavedRecords& records_;
  const SavedRecords& blocks_;
};

class UnreachableLeaders final : public client::PassingKv {
 public:
  using PassingKv::PassingKv;
  Result<std::optional<client::Record>> Get(ByteView) override {
    return Fail(ErrorCode::kUnavailable, "no majority");
  }
  Result<std::vector<std::optional<client::Record>>> MultiGet(std::span<const Bytes>) override {
    return Fail(ErrorCode::kUnavailable, "no majority");
  }
};

class StaleReads : public testing::Test {
 protected:
  static constexpr int64_t kBlock = 4096;

  struct State {
    Node file;
    Bytes content;
    SavedRecords records;
  };

  Node File() { return Lookup(fs_.ctx(), kRootIno, "f").value(); }
  State Save() { return {File(), fs_.Read(File()), SaveRecords(fs_.kv())}; }

  Result<Bytes> ReadBlock(const State& record, const SavedRecords& blocks, int64_t index,
                          client::Kv& leaders) {
    LaggingKv kv(leaders, record.records, blocks);
    ASSIGN_OR_RETURN(const auto found,
                     ReadBlocks(fs_.ctx().Over(kv), record.file, static_cast<uint64_t>(index), 1));
    Bytes data = found.empty() ? Bytes() : found.front().data;
    data.resize(static_cast<size_t>(std::min(kBlock, record.file.inode.size - index * kBlock)));
    return data;
  }

  void Truncate(int64_t size) {
    SetAttrRequest request;
    request.ref = File().ref();
    request.size = size;
    EXPECT_OK(SetAttr(fs_.ctx(), request));
  }

  // Block 0 stays a hole, so the file is never dense.
  void ChangeAtRandom(std::mt19937& random) {
    const auto below = [&](int64_t end) { return static_cast<int64_t>(random()) % end; };
    FallocateRequest range;
    range.ref = File().ref();
    range.offset = kBlock + below(4 * kBlock);
    range.length = 1 + below(2 * kBlock);
    const int64_t kind = below(7);
    if (kind < 2) return Truncate(range.offset);
    if (kind < 4) {
      fs_.Write(File(), range.offset, Bytes(static_cast<size_t>(range.length), 'w'));
      return;
    }
    range.punch_hole = kind == 4;
    range.zero_range = kind == 5;
    range.keep_size = range.punch_hole || below(2) == 0;
    EXPECT_OK(Fallocate(fs_.ctx(), range));
  }

  static bool IsFromEither(const Bytes& block, int64_t index, const Bytes& a, const Bytes& b) {
    auto at = static_cast<size_t>(index * kBlock);
    for (const char byte : block) {
      if (byte != a[at] && (at >= b.size() || byte != b[at])) return false;
      ++at;
    }
    return true;
  }

  TestVolume fs_{{.block_bytes = kBlock, .small_bytes_max = 100}};
  const Node created_ = fs_.MakeFile("f");
  UnreachableLeaders unreachable_{fs_.kv()};
};

TEST_F(StaleReads, AnAppendThatTheReplicaLacksComesFromTheLeader) {
  fs_.Write(created_, 0, Bytes(200, 'a'));
  const State before = Save();
  fs_.Write(File(), 200, "more");
  const State after = Save();
  EXPECT_EQ(ReadBlock(after, before.records, 0, fs_.kv()).value(), after.content);
  EXPECT_CODE(ReadBlock(after, before.records, 0, unreachable_), ErrorCode::kIo);
}

TEST_F(StaleReads, HolesBetweenAndAfterDataNeedNoLeader) {
  fs_.Write(fs_.Write(created_, 0, "first"), 3 * kBlock, "last");
  Truncate(6 * kBlock);
  const State now = Save();
  Bytes read;
  for (int64_t i = 0; i < 6; ++i) read += ReadBlock(now, now.records, i, unreachable_).value();
  EXPECT_TRUE(read == now.content);
  LaggingKv kv(unreachable_, now.records, now.records);
  EXPECT_EQ(SeekContent(fs_.ctx().Over(kv), now.file, 0, Seek::kHole).value(), kBlock);
  EXPECT_EQ(SeekContent(fs_.ctx().Over(kv), now.file, kBlock, Seek::kData).value(), 3 * kBlock);
}

TEST_F(StaleReads, SeeksTakeWhatTheReplicaLacksForData) {
  fs_.Write(created_, 2 * kBlock, "first");
  const State before = Save();
  fs_.Write(File(), 5 * kBlock, "last");
  Truncate(9 * kBlock);
  const State after = Save();
  LaggingKv kv(fs_.kv(), after.records, before.records);
  const auto seek = [&](int64_t offset, Seek what) {
    return SeekContent(fs_.ctx().Over(kv), after.file, offset, what).value_or(-1);
  };
  EXPECT_EQ(seek(0, Seek::kHole), 0);
  EXPECT_EQ(seek(0, Seek::kData), 2 * kBlock);
  EXPECT_EQ(seek(2 * kBlock, Seek::kHole), 5 * kBlock + 4);
  EXPECT_EQ(seek(3 * kBlock, Seek::kData), 3 * kBlock);
  EXPECT_EQ(seek(5 * kBlock + 4, Seek::kData), -1);
}

TEST_F(StaleReads, EveryByteWasInTheFileAtSomeTime) {
  std::mt19937 random(1);
  std::vector<State> states;
  for (int step = 0; step < 60; ++step) {
    ChangeAtRandom(random);
    const State& now = states.emplace_back(Save());
    const auto data_end = static_cast<size_t>(now.file.inode.DataEnd());
    ASSERT_EQ(now.content.find_first_not_of('\0', data_end), Bytes::npos);
    for (const State& old : states) {
      for (int64_t i = 0; i * kBlock < now.file.inode.size; ++i) {
        const Bytes read = ReadBlock(now, old.records, i, fs_.kv()).value();
        ASSERT_TRUE(IsFromEither(read, i, now.content, old.content)) << "step " << step;
      }
      for (int64_t i = 0; i * kBlock < old.file.inode.size; ++i) {
        const Result<Bytes> read = ReadBlock(old, now.records, i, unreachable_);
        ASSERT_TRUE(!read || IsFromEither(*read, i, old.content, now.content)) << "step " << step;
      }
    }
  }
}

class OneTransactionKv final : public client::PassingKv {
 public:
  using PassingKv::PassingKv;
  Result<client::TransactReply> Transact(const client::Transaction& transaction) override {
    if (std::exchange(is_used_, true)) return Fail(ErrorCode::kIo, "crashed");
    return PassingKv::Transact(transaction);
  }

 private:
  bool is_used_ = false;
};

TEST_F(StaleReads, HalfErasedContentHasNoFalseHoles) {
  const Bytes block(kBlock, 'w');
  fs_.Write(created_, kBlock, Bytes((2 * kBatchItemsMax + 5) * block.size(), 'w'));
  const State before = Save();
  Truncate(0);
  OneTransactionKv crashing(fs_.kv());
  EXPECT_CODE(SweepVolume(fs_.ctx().Over(crashing), false), ErrorCode::kIo);
  EXPECT_TRUE(ReadBlock(before, SaveRecords(fs_.kv()), 1, unreachable_).value() == block);
  ASSERT_OK(SweepVolume(fs_.ctx(), false));
  EXPECT_EQ(fs_.CountKeys(keys::BlockPrefix(created_.inode.ino, 0)), 0U);
}

TEST_F(StaleReads, ContentThatAnOlderReleaseErasesFromItsStartHasNoFalseHoles) {
  fs_.Write(created_, kBlock, Bytes(4 * kBlock, 'w'));
  const State before = Save();
  Truncate(0);
  SavedRecords blocks = before.records;
  for (const uint64_t index : {1U, 2U}) {
    ASSERT_EQ(blocks.erase(keys::Block(created_.inode.ino, 0, index)), 1U);
    ASSERT_OK(fs_.kv().Delete(keys::Block(created_.inode.ino, 0, index)));
  }
  EXPECT_CODE(ReadBlock(before, blocks, 2, fs_.kv()), ErrorCode::kStale);
  EXPECT_CODE(ReadBlock(before, blocks, 2, unreachable_), ErrorCode::kIo);
  for (client::Kv* leaders : std::initializer_list<client::Kv*>{&fs_.kv(), &unreachable_}) {
    LaggingKv kv(*leaders, before.records, blocks);
    const Context stale = fs_.ctx().Over(kv);
    EXPECT_EQ(SeekContent(stale, before.file, kBlock, Seek::kData).value(), kBlock);
    EXPECT_EQ(SeekContent(stale, before.file, kBlock, Seek::kHole).value(), 5 * kBlock);
  }
}

}  // namespace
}  // namespace metaring::fusefs
