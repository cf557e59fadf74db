// SPDX-License-Identifier: Apache-2.0
//
// Reads of a file that another client changes between any two of the reader's requests.
#include <gtest/gtest.h>

#include <functional>

#include "fusefs/meta/keys.h"
#include "kvnode/client/passing_kv.h"
#include "tests/unit/fusefs/ops/expect.h"
#include "tests/unit/fusefs/ops/test_volume.h"

namespace metaring::fusefs {
namespace {

class BeforeEachRead final : public client::PassingKv {
 public:
  BeforeEachRead(client::Kv& kv, std::function<void()> before)
      : PassingKv(kv), before_(std::move(before)) {}

  Result<std::optional<client::Record>> Get(ByteView key) override {
    before_();
    return PassingKv::Get(key);
  }
  Result<std::vector<std::optional<client::Record>>> MultiGet(
      std::span<const Bytes> keys) override {
    before_();
    return PassingKv::MultiGet(keys);
  }
  Result<client::ScanPage> Scan(const client::ScanRequest& request) override {
    before_();
    return PassingKv::Scan(request);
  }

 private:
  const std::function<void()> before_;
};

class ReadRaces : public testing::Test {
 protected:
  Node File() { return Lookup(fs_.ctx(), kRootIno, "f").value(); }

  Result<Bytes> Read(std::function<void()> before_each_request) {
    BeforeEachRead kv(fs_.kv(), std::move(before_each_request));
    return ReadAll(fs_.ctx().Over(kv), File());
  }

  // `change` and `undo` alternate, before every subset of the reader's first requests.
  void ExpectNoZeros(const std::function<void()>& change, const std::function<void()>& undo,
                     size_t from = 0) {
    for (unsigned schedule = 0; schedule < 128; ++schedule) {
      bool is_changed = false;
      const Result<Bytes> read = Read([&, rest = schedule]() mutable {
        if (rest % 2 == 1) (std::exchange(is_changed, !is_changed) ? undo : change)();
        rest /= 2;
      });
      if (is_changed) undo();
      if (read || schedule == 0) {
        EXPECT_EQ(read.value().find('\0', from), Bytes::npos) << "schedule " << schedule;
      } else {
        EXPECT_CODE(read, ErrorCode::kStale);
      }
    }
  }

  void Truncate(int64_t size) {
    SetAttrRequest request;
    request.ref = File().ref();
    request.size = size;
    EXPECT_OK(SetAttr(fs_.ctx(), request));
  }

  TestVolume fs_;
  const int64_t block_ = fs_.volume().options.block_bytes;
};

TEST_F(ReadRaces, ATruncationGivesNoZeros) {
  fs_.MakeFile("f");
  const std::pair<int64_t, int64_t> sizes[] = {
      {1000, 0}, {1000, 10}, {block_ + 1000, block_ + 10}, {3 * block_, block_}, {3 * block_, 0}};
  for (const auto& each : sizes) {
    SCOPED_TRACE(testing::PrintToString(each));
    const auto fill = [&] { fs_.Write(File(), 0, Bytes(static_cast<size_t>(each.first), 'w')); };
    fill();
    ExpectNoZeros([&] { Truncate(each.second); }, fill);
  }
}

TEST_F(ReadRaces, RepeatedTruncationsOfASparseFileGiveNoZeros) {
  fs_.MakeFile("f");
  const auto fill = [&] { fs_.Write(File(), block_, Bytes(static_cast<size_t>(2 * block_), 'w')); };
  fill();
  for (const int64_t size : {block_, block_ + 10, 2 * block_}) {
    ExpectNoZeros([&] { Truncate(size); }, fill, static_cast<size_t>(block_));
  }
}

TEST_F(ReadRaces, AHoleAtTheEndCanBeReadWhileTheFileIsWritten) {
  fs_.Write(fs_.MakeFile("f"), block_, "x");
  Truncate(20 * block_);
  const Bytes content = fs_.Read(File());
  EXPECT_TRUE(Read([&] { fs_.Write(File(), block_, "x"); }).value() == content);
}

TEST_F(ReadRaces, AHoleWithoutOtherProofIsReadInAPauseOfTheWriter) {
  fs_.Write(fs_.Write(fs_.MakeFile("f"), 0, "x"), 5 * block_, "cut off");
  Truncate(3 * block_);
  const Bytes content = fs_.Read(File());
  const auto write = [&, requests = 0]() mutable {
    if (++requests % 200 < 196) fs_.Write(File(), 0, "x");
  };
  EXPECT_TRUE(Read(write).value() == content);
}

TEST_F(ReadRaces, ARenameThereAndBackGivesNoZeros) {
  fs_.Write(fs_.MakeFile("f"), 0, "small");
  const Place here{kRootIno, "f"};
  const Place there{fs_.MakeDirectory("d").inode.ino, "f"};
  ExpectNoZeros([&] { EXPECT_OK(Rename(fs_.ctx(), MoveOf(here, there))); },
                [&] { EXPECT_OK(Rename(fs_.ctx(), MoveOf(there, here))); });
}

TEST_F(ReadRaces, ASparseFileCanBeReadWhileItIsWritten) {
  fs_.Write(fs_.Write(fs_.MakeFile("f"), 0, "short"), 3 * block_, "x");
  const Bytes content = fs_.Read(File());
  EXPECT_TRUE(Read([&] { fs_.Write(File(), 3 * block_, "x"); }).value() == content);
}

TEST_F(ReadRaces, AReplicaThatLagsBrieflyHasLostNothing) {
  const Node file = fs_.Write(fs_.MakeFile("f"), 0, "small");
  const Bytes key = keys::SmallContent(kRootIno, file.inode.ino);
  ASSERT_OK(fs_.kv().Delete(key));
  EXPECT_CODE(Read([] {}), ErrorCode::kCorrupt);
  const auto catch_up = [&, requests = 0]() mutable {
    if (++requests < 10) return;
    EXPECT_OK(fs_.kv().Put(key, "small"));
  };
  EXPECT_EQ(Read(catch_up).value_or("an error"), "small");
}

TEST_F(ReadRaces, AnXattrThatMovesIntoTheRecordIsListed) {
  SetXattrRequest set;
  set.ref = fs_.MakeFile("f").ref();
  set.value = Bytes(1000, 'x');
  for (const char* name : {"user.a", "user.b"}) {
    set.name = name;
    ASSERT_OK(SetXattr(fs_.ctx(), set));
  }
  set.value = "small";
  BeforeEachRead kv(fs_.kv(), [&, reads = 0]() mutable {
    if (++reads != 2) return;
    EXPECT_OK(SetXattr(fs_.ctx(), set));
  });
  EXPECT_EQ(ListXattr(fs_.ctx().Over(kv), set.ref).value().size(), 2U);
}

TEST_F(ReadRaces, OnlyOneOfTwoEqualRenamesSucceeds) {
  // The other client's rename commits between the reads of the two slots.
  struct SplitKv : client::PassingKv {
    using PassingKv::PassingKv;
    Result<std::vector<std::optional<client::Record>>> MultiGet(
        std::span<const Bytes> keys) override {
      auto records = PassingKv::MultiGet(keys);
      if (between) std::exchange(between, nullptr)();
      records->back() = *Get(keys.back());
      return records;
    }
    std::function<void()> between;
  } kv(fs_.kv());
  const RenameRequest claim =
      MoveOf(fs_.MakeFile("job").place, {fs_.MakeDirectory("taken").inode.ino, "job"});
  kv.between = [&] { EXPECT_OK(Rename(fs_.ctx(), claim)); };
  EXPECT_CODE(Rename(fs_.ctx().Over(kv), claim), ErrorCode::kNotFound);
}

}  // namespace
}  // namespace metaring::fusefs
