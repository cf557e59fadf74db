// SPDX-License-Identifier: Apache-2.0
#include <gtest/gtest.h>

#include <atomic>
#include <future>

#include "tests/unit/fusefs/ops/expect.h"
#include "tests/unit/fusefs/writeback/buffer_fixture.h"

namespace metaring::fusefs::writeback {
namespace {

class StagedRuns : public BufferFixture {
 protected:
  static constexpr int kWrites = 8;

  // Queues one batch per write behind the first commit, and passes the second commit to `fault`.
  // The file is in a new directory, so the batches have guards.
  void WriteFile(const TestBuffer::Fault& fault) {
    TestBufferOptions options;
    options.slots = 64;
    options.staging = {.bytes_min = 1, .bytes_max = 1 << 20};
    options.buffer.batch_ops_max = 1;
    Start(options);
    const Ino directory = fs().MakeDirectory("new", a()).inode.ino;
    ASSERT_OK(buffer().AwaitDurable());
    std::promise<void> written;
    test().SetFault([&](const Send& send) {
      if (++commits_ == 1) written.get_future().wait();
      return commits_ == 2 ? fault(send) : send();
    });
    Node file = fs().MakeFile("f", directory);
    Bytes content;
    for (int i = 0; i < kWrites; ++i) {
      const Bytes piece(40'000, static_cast<char>('a' + i));
      file = fs().Write(file, std::ssize(content), piece);
      content += piece;
    }
    fs().MakeFile("last", directory);
    written.set_value();
    EXPECT_OK(buffer().AwaitDurable());
    test().SetFault(nullptr);
    EXPECT_TRUE(*ReadAll(test().stored(), *Lookup(test().stored(), directory, "f")) == content);
    EXPECT_TRUE(test().losses().empty());
    EXPECT_TRUE(test().StoredOnlyPrefixes());
  }

  std::atomic<int> commits_{0};
};

TEST_F(StagedRuns, TheBatchesOfALargeFileShareACommit) {
  WriteFile([](const Send& send) { return send(); });
  EXPECT_EQ(commits_, 3);
}

TEST_F(StagedRuns, ARunWhoseReplyIsLostIsNotRepeated) {
  WriteFile([](const Send& send) -> Reply {
    EXPECT_OK(send());
    return Fail(ErrorCode::kUnknownOutcome, "no reply");
  });
  EXPECT_EQ(commits_, 4);  // with the query for the outcome
}

TEST_F(StagedRuns, ARunWhoseRequestIsLostIsRepeated) {
  WriteFile([](const Send&) -> Reply { return Fail(ErrorCode::kUnknownOutcome, "no reply"); });
  EXPECT_EQ(buffer().stats().replayed, 0U);
}

TEST_F(StagedRuns, ARefusedRunLosesNothing) {
  WriteFile([](const Send&) -> Reply { return Fail(ErrorCode::kUnsupported, "an older node"); });
  EXPECT_EQ(buffer().stats().replayed, 0U);
}

TEST_F(StagedRuns, TheBatchesOfAFencedRunAreReplayed) {
  WriteFile([this](const Send&) -> Reply {
    test().BreakAll();
    return Fail(ErrorCode::kStale, "fenced");
  });
  EXPECT_EQ(buffer().stats().replayed, uint64_t{kWrites + 1});
}

}  // namespace
}  // namespace metaring::fusefs::writeback
