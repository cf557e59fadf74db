// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/observe/redactor.h"

#include <gtest/gtest.h>

#include <nlohmann/json.hpp>

namespace metaring::ctl {
namespace {

class RedactorTest : public testing::Test {
 protected:
  const Redactor redactor_{{{"payroll", "keyspace-3"}, {"alice", "client-1"}}};
};

TEST_F(RedactorTest, LeavesWhatTheHouseSays) {
  for (const std::string line :
       {"2026-01-31T23:59:59.123+00:00 info server: ready version=\"kvnode 0.1.0\" name=node-1",
        "2026-01-31T23:59:59+0000 host kvnode[7]: peers: node 2 at 10.0.0.2:7401 can't be reached",
        "2026-01-31T23:59:59.123+00:00 warn strong: group 0x10003 waits (for repair)"}) {
    EXPECT_EQ(redactor_.LogLine(line), line);
  }
}

TEST_F(RedactorTest, LeavesOutWhatUsersHaveNamed) {
  const std::string time = "2026-01-31T23:59:59.123+00:00 ";
  for (const auto& [line, clean] :
       {std::pair{"slow: slow request method=get about=\"users/42 x\" peer=bob ms=12",
                  "slow: slow request method=get about=... peer=... ms=12"},
        {"mount: changes of inode 5 \"my \\\" diary.txt\" are lost: I/O",
         "mount: changes of inode 5 ... are lost: I/..."},
        {"mount: node-a:/home is mounted on /srv/alice", "mount: node-a:/... is mounted on /..."},
        {"there is no keyspace 'secret plan', payroll, (alice)",
         "there is no keyspace ..., keyspace-3, (client-1)"},
        {"token=hunter2 0123456789012345678901234567890123456789a", "token=... ..."}}) {
    EXPECT_EQ(redactor_.LogLine(time + line), time + clean);
  }
}

TEST_F(RedactorTest, TakesOnlyLinesOfLogs) {
  EXPECT_EQ(redactor_.LogLine("-----BEGIN PRIVATE KEY-----"), std::nullopt);
  EXPECT_EQ(redactor_.LogLine("MIGHAgEAMBMGByqGSM49"), std::nullopt);
  EXPECT_EQ(redactor_.LogLine("{\"password\":\"hunter2\"}"), std::nullopt);
  EXPECT_EQ(redactor_.LogLine(""), std::nullopt);
}

TEST_F(RedactorTest, KnowsLogsInJson) {
  const auto line = redactor_.LogLine(
      R"({"time":"2026-01-31T23:59:59.123+00:00","level":"warn","component":"audit",)"
      R"("message":"denied \"x\" to payroll","peer":"bob","method":"put"})");
  ASSERT_TRUE(line);
  const auto fields = nlohmann::json::parse(*line);
  EXPECT_EQ(fields["time"], "2026-01-31T23:59:59.123+00:00");
  EXPECT_EQ(fields["message"], "denied ... to keyspace-3");
  EXPECT_EQ(fields["peer"], "...");
  EXPECT_EQ(fields["method"], "put");
}

TEST_F(RedactorTest, OfJsonOnlyHarmlessStringsStay) {
  const nlohmann::json value = {{"name", "node-1"},
                                {"epoch", 7},
                                {"settings", {{"node.read_mode", "\"lease\""}}},
                                {"problems", {"alice may not read \"x\""}}};
  const nlohmann::json clean = {{"name", "node-1"},
                                {"epoch", 7},
                                {"settings", {{"node.read_mode", "\"lease\""}}},
                                {"problems", {"client-1 may not read ..."}}};
  EXPECT_EQ(redactor_.Json(value), clean);
}

}  // namespace
}  // namespace metaring::ctl
