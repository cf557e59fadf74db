// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/staging.h"

#include <gtest/gtest.h>

#include <map>
#include <string>
#include <utility>
#include <vector>

namespace metaring::client {
namespace {

// The fake node answers requests in pairs, the later one first. A serial client would hang.
class ClientStaging : public testing::Test {
 protected:
  ClientStaging() {
    for (char letter = 'a'; letter < 'e'; ++letter) {
      transaction_.then_ops.push_back({.key = "plain", .value = "small"});
      transaction_.then_ops.push_back(
          {.key = {letter}, .value = Bytes(state::kStageBytesMax, letter), .may_stage = true});
    }
  }

  Result<TransactReply> Transact(const CommitCall& commit) {
    const auto stage = [this](const state::StageRequest& request, const StageDone& done) {
      for (const uint64_t id : request.dropped) staged_.erase(id);
      if (request.values.empty()) return nullptr;
      Result<uint64_t> first = Fail(ErrorCode::kNoSpace, "full");
      if (request.key != refused_key_) {
        first = 1 + staged_.size();
        staged_[*first] = request.values.at(0).value;
      }
      if (!held_) {
        held_ = [done, first] { done(first); };
        return nullptr;
      }
      done(first);
      std::exchange(held_, nullptr)();
      return nullptr;
    };
    return TransactStaged(transaction_, {}, stage, commit);
  }

  Transaction transaction_;
  Bytes refused_key_;
  std::map<uint64_t, Bytes> staged_;
  std::function<void()> held_;
};

TEST_F(ClientStaging, EachOpGetsTheIdOfItsValue) {
  std::vector<Op> ops;
  ASSERT_TRUE(Transact([&](const Transaction& sent) {
    ops = sent.then_ops;
    return TransactReply{true, 1, 0, {}};
  }));
  ASSERT_EQ(ops.size(), transaction_.then_ops.size());
  for (size_t i = 0; i < ops.size(); ++i) {
    const Op& given = transaction_.then_ops[i];
    EXPECT_EQ(ops[i].key, given.key);
    EXPECT_TRUE((given.may_stage ? staged_.at(ops[i].staged) : ops[i].value) == given.value);
  }
}

TEST_F(ClientStaging, AFailedCompareDropsTheValues) {
  ASSERT_TRUE(Transact([](const Transaction& /*sent*/) { return TransactReply(); }));
  EXPECT_TRUE(staged_.empty());
}

TEST_F(ClientStaging, ARefusedValueDropsTheOthersAndCommitsNothing) {
  refused_key_ = "c";
  const auto reply = Transact([](const Transaction& /*sent*/) { return TransactReply(); });
  ASSERT_FALSE(reply);
  EXPECT_EQ(reply.error().code, ErrorCode::kNoSpace);
  EXPECT_TRUE(staged_.empty());
}

TEST_F(ClientStaging, OnlyARecentFastWriteAllowsIt) {
  const auto at = [](int millis) {
    return StagingPace::TimePoint(std::chrono::milliseconds(millis));
  };
  StagingPace pace;
  EXPECT_EQ(pace.LimitsAt(at(0)).bytes_max, 0U);
  pace.Note(transaction_, TransactReply(), at(0), at(4000));
  EXPECT_EQ(pace.LimitsAt(at(4000)).bytes_max, 0U);
  pace.Note(transaction_, TransactReply(), at(4000), at(4499));
  EXPECT_EQ(pace.LimitsAt(at(5000)).bytes_max >> 20, 8U);
  EXPECT_EQ(pace.LimitsAt(at(20'000)).bytes_max, 0U);
  pace.Note(transaction_, Fail(ErrorCode::kNoSpace, "full"), at(20'000), at(20'000));
  pace.Note(transaction_, TransactReply(), at(45'000), at(45'000));
  EXPECT_EQ(pace.LimitsAt(at(45'000)).bytes_max, 0U);
  EXPECT_EQ(pace.LimitsAt(at(50'000)).bytes_max >> 20, 16U);
}

}  // namespace
}  // namespace metaring::client
