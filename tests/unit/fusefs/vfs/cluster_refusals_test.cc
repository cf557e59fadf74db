// SPDX-License-Identifier: Apache-2.0
#include "fusefs/vfs/cluster_refusals.h"

#include <gtest/gtest.h>

namespace metaring::fusefs::vfs {
namespace {

// Every operation fails in one way.
class FailingKv : public client::Kv {
 public:
  explicit FailingKv(Error error) : error_(std::move(error)) {}

  Result<std::optional<client::Record>> Get(ByteView) override { return Fail(error_); }
  Result<std::vector<std::optional<client::Record>>> MultiGet(std::span<const Bytes>) override {
    return Fail(error_);
  }
  Result<client::ScanPage> Scan(const client::ScanRequest&) override { return Fail(error_); }
  Result<uint64_t> Put(ByteView, ByteView) override { return Fail(error_); }
  Result<bool> Delete(ByteView) override { return Fail(error_); }
  Result<client::TransactReply> Transact(const client::Transaction&) override {
    return Fail(error_);
  }

 private:
  const Error error_;
};

std::vector<Error> ErrorsOver(const Error& error) {
  ClusterRefusals kv(std::make_unique<FailingKv>(error));
  return {kv.Get("k").error(),     kv.MultiGet({}).error(), kv.Scan({}).error(),
          kv.Put("k", "").error(), kv.Delete("k").error(),  kv.Transact({}).error()};
}

TEST(ClusterRefusals, AreFailuresOfTheMountThatKeepTheirReason) {
  for (const Error& error : ErrorsOver({ErrorCode::kPermissionDenied, "certificate expired"})) {
    EXPECT_EQ(error.code, ErrorCode::kIo);
    EXPECT_NE(error.message.find("certificate expired"), std::string::npos) << error.message;
  }
}

TEST(ClusterRefusals, LeaveAllElseAsItIs) {
  for (const Error& error : ErrorsOver({ErrorCode::kUnavailable, "down"})) {
    EXPECT_EQ(error.code, ErrorCode::kUnavailable);
    EXPECT_EQ(error.message, "down");
  }
}

}  // namespace
}  // namespace metaring::fusefs::vfs
