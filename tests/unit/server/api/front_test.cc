// SPDX-License-Identifier: Apache-2.0
//
// What Front does around a handler, over a connection that takes small answers only.
#include "kvnode/server/api/front.h"

#include <Kv.h>
#include <gtest/gtest.h>

#include <Kv.tcc>
#include <kv_types.tcc>

#include "kvnode/server/member/membership.h"

namespace metaring::server {
namespace {

constexpr size_t kAnswerBytesMax = 100;

class SmallAnswers : public rpc::CallOrigin {
 public:
  const rpc::Identity& peer() const override { return identity_; }
  const std::string& remote_address() const override { return address_; }
  bool gone() const override { return false; }
  size_t answer_bytes_max() const override { return kAnswerBytesMax; }
  void Answer(Bytes frame, size_t) override { answer_ = std::move(frame); }
  Bytes EncodeRefusal(ByteView method, const Error& error) const override {
    return server::EncodeRefusal(method, error);
  }
  const Bytes& answer() const { return answer_; }

 private:
  const rpc::Identity identity_{rpc::Role::kAdmin, "root"};
  const std::string address_ = "127.0.0.1:4711";
  Bytes answer_;
};

using Answer = rpc::Decoded<wire::Kv_health_check_result>;

class FrontTest : public testing::Test {
 protected:
  FrontTest()
      : front_({grants_, keyspaces_, counters_, fibers_, fibers_, reads_, admins_, clock_,
                readiness_}) {}

  // The answer of health_check with such a warning.
  std::unique_ptr<Answer> Ask(const std::string& warning) {
    rpc::Dispatcher dispatcher(EncodeRefusal);
    front_.Add<Rpc::kHealthCheck>(
        dispatcher, Runs::kHere,
        [&](const Exchange&, wire::HealthCheckRequest&) -> Result<wire::HealthCheckReply> {
          wire::HealthCheckReply reply;
          reply.__set_warnings({warning});
          return reply;
        });
    wire::Kv_health_check_args arguments;
    arguments.__isset.request = true;
    Bytes body;
    rpc::AppendEncoded(body, arguments);
    rpc::Message message;
    message.method = RowOf(Rpc::kHealthCheck).method;
    const auto origin = std::make_shared<SmallAnswers>();
    dispatcher.Serve(rpc::Call(origin, message, body.size()), body);
    const ByteView frame = ByteView(origin->answer()).substr(rpc::kFrameHeadBytes);
    const auto answer = rpc::ParseMessage(frame);
    EXPECT_TRUE(answer);
    auto result = std::make_unique<Answer>(answer->body);
    EXPECT_TRUE(result->status());
    return result;
  }
  // Of health_check.
  int64_t Counted(const std::string& outcome) const {
    metrics::Families families;
    counters_.AddTo(families);
    return families
        .Scalars()["metaring_requests_total{method=\"health_check\",outcome=\"" + outcome + "\"}"];
  }

  ManualClock clock_;
  Grants grants_;
  KeyspaceTable keyspaces_;
  Counters counters_;
  fiber::Pool fibers_;  // not started: nothing runs there
  ReadPool reads_{1};
  ReadPool admins_{1};
  const Config config_;
  const cluster::OwnSettings settings_;
  const Membership membership_{{config_, clock_, keyspaces_, grants_, fibers_, settings_}};
  Readiness readiness_{membership_, clock_};
  Front front_;
};

TEST_F(FrontTest, EveryMethodIsUnavailableUntilTheNodeHasOpened) {
  EXPECT_EQ((*Ask("short"))->error.code, wire::ErrorCode::UNAVAILABLE);
  for (const AccessRow& row : kAccessTable) {
    const Status serves = readiness_.CheckServes(row.rpc);
    ASSERT_FALSE(serves) << row.method;
    EXPECT_EQ(serves.error().code, ErrorCode::kUnavailable) << row.method;
  }
}

TEST_F(FrontTest, AReplyIsNoError) {
  readiness_.Opened();
  const auto answer = Ask("short");
  Answer& result = *answer;
  EXPECT_TRUE(result->__isset.success);
  EXPECT_EQ(result->success.warnings, std::vector<std::string>{"short"});
  EXPECT_EQ(Counted("done"), 1);
  EXPECT_EQ(counters_.ended(), 1U);
}

TEST_F(FrontTest, AReplyThatIsTooLargeIsRefusedAndCountsAsThat) {
  readiness_.Opened();
  const auto answer = Ask(std::string(kAnswerBytesMax, 'x'));
  Answer& result = *answer;
  EXPECT_FALSE(result->__isset.success);
  EXPECT_EQ(result->error.code, wire::ErrorCode::TOO_BIG);
  EXPECT_EQ(Counted("too_big"), 1);
  EXPECT_EQ(Counted("done"), 0);
  EXPECT_EQ(counters_.ended(), 1U);
}

}  // namespace
}  // namespace metaring::server
