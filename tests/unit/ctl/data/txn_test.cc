// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/data/txn.h"

#include <gtest/gtest.h>

namespace metaring::ctl {
namespace {

using client::Compare;
using client::Op;

std::string ErrorOf(std::string_view text) {
  const auto parsed = ParseTransaction(text, /*hex=*/false);
  EXPECT_FALSE(parsed) << text;
  if (parsed) return "";
  EXPECT_EQ(parsed.error().code, ErrorCode::kInvalidArgument);
  return parsed.error().message;
}

TEST(ParseTransaction, KnowsEveryCompare) {
  const auto parsed = ParseTransaction(
      R"({"compares": [{"exists": "a"}, {"absent": "b"}, {"version": ["c", 7]},
          {"value": ["d", "v"]}, {"range_empty": ["e", "f"]}, {"prefix_empty": "g"}]})",
      /*hex=*/false);
  ASSERT_TRUE(parsed);
  const auto& compares = parsed->compares;
  ASSERT_EQ(compares.size(), 6u);
  EXPECT_EQ(compares[0].kind, Compare::Kind::kExists);
  EXPECT_EQ(compares[1].kind, Compare::Kind::kAbsent);
  EXPECT_EQ(compares[2].kind, Compare::Kind::kVersion);
  EXPECT_EQ(compares[2].version, 7u);
  EXPECT_EQ(compares[3].kind, Compare::Kind::kValue);
  EXPECT_EQ(compares[3].value, "v");
  EXPECT_EQ(compares[4].kind, Compare::Kind::kRangeEmpty);
  EXPECT_EQ(compares[4].end, "f");
  EXPECT_EQ(compares[5].kind, Compare::Kind::kRangeEmpty);
  EXPECT_EQ(compares[5].key, "g");
  EXPECT_EQ(compares[5].end, "");
}

TEST(ParseTransaction, KnowsEveryOpAndTheReads) {
  const auto parsed = ParseTransaction(
      R"({"then": [{"put": ["a", "v"]}, {"delete": "b"}, {"add": ["c", -3]}, {"max": ["d", 9]}],
          "else": ["x", "y"]})",
      /*hex=*/false);
  ASSERT_TRUE(parsed);
  ASSERT_EQ(parsed->then_ops.size(), 4u);
  EXPECT_EQ(parsed->then_ops[0].value, "v");
  EXPECT_EQ(parsed->then_ops[1].kind, Op::Kind::kDelete);
  EXPECT_EQ(parsed->then_ops[2].kind, Op::Kind::kAdd);
  EXPECT_EQ(parsed->then_ops[2].delta, -3);
  EXPECT_EQ(parsed->then_ops[3].kind, Op::Kind::kMax);
  EXPECT_EQ(parsed->else_reads, (std::vector<Bytes>{"x", "y"}));
}

TEST(ParseTransaction, ReadsHexadecimalDigits) {
  const auto parsed = ParseTransaction(R"({"then": [{"put": ["00", "ff"]}]})", /*hex=*/true);
  ASSERT_TRUE(parsed);
  EXPECT_EQ(parsed->then_ops[0].key, Bytes(1, '\0'));
  EXPECT_EQ(parsed->then_ops[0].value, "\xff");
}

TEST(ParseTransaction, DropsNothingSilently) {
  EXPECT_EQ(ErrorOf(R"({"then": [{"delete": "a"}], "then": []})"),
            "invalid JSON: member \"then\" appears twice in one object");
  EXPECT_EQ(ErrorOf(R"({"then": [{"delete": "a", "delete": "b"}]})"),
            "invalid JSON: member \"delete\" appears twice in one object");
  EXPECT_NE(ErrorOf(std::string("{}\0{}", 5)).find("NUL byte at offset 2"), std::string::npos);
}

TEST(ParseTransaction, RefusesNumbersOutOfRange) {
  const auto add = [](const std::string& number) {
    return R"({"then": [{"add": ["k", )" + number + "]}]}";
  };
  EXPECT_EQ(ParseTransaction(add("9223372036854775807"), false)->then_ops[0].delta, INT64_MAX);
  EXPECT_EQ(ParseTransaction(add("-9223372036854775808"), false)->then_ops[0].delta, INT64_MIN);
  for (const char* number : {"9223372036854775808", "18446744073709551615", "18446744073709551616",
                             "-9223372036854775809", "1.5"}) {
    EXPECT_TRUE(ErrorOf(add(number)).starts_with("then[0].add: the number must be an integer"));
  }
  EXPECT_EQ(
      ErrorOf(R"({"compares": [{"version": ["k", -1]}]})"),
      "compares[0].version: the number must be an integer from 0 to 9223372036854775807, not -1");
}

TEST(ParseTransaction, NamesTheCause) {
  EXPECT_EQ(ErrorOf(R"({"then": [{"put": ["k", 5]}]})"),
            "then[0].put: the value must be a string, not 5");
  EXPECT_NE(ErrorOf("{\n\"then\": [,]}").find("line 2, column 10"), std::string::npos);
  EXPECT_EQ(ErrorOf(R"({"then": [{"put": )" + std::string(500'000, '[')),
            "invalid JSON: nested deeper than the limit of 16 levels");
  EXPECT_TRUE(ParseTransaction("\xEF\xBB\xBF{}\r\n", /*hex=*/false));
}

TEST(ParseTransaction, SaysWhereItIsWrong) {
  EXPECT_NE(ErrorOf("").find("JSON"), std::string::npos);
  EXPECT_NE(ErrorOf("[]").find("JSON"), std::string::npos);
  EXPECT_NE(ErrorOf(R"({"ops": []})").find("ops"), std::string::npos);
  EXPECT_NE(ErrorOf(R"({"then": {}})").find("then"), std::string::npos);
  EXPECT_NE(ErrorOf(R"({"then": [{"delete": "a"}, {"put": "k"}]})").find("then[1].put"),
            std::string::npos);
  EXPECT_NE(ErrorOf(R"({"then": [{"add": ["k", "1"]}]})").find("then[0].add"), std::string::npos);
  EXPECT_NE(ErrorOf(R"({"then": [{"move": "k"}]})").find("unknown operation; expected put"),
            std::string::npos);
  EXPECT_NE(ErrorOf(R"({"compares": [{"exists": 1}]})").find("compares[0].exists"),
            std::string::npos);
  EXPECT_NE(ErrorOf(R"({"compares": [{}]})").find("one member"), std::string::npos);
  EXPECT_NE(ErrorOf(R"({"else": [7]})").find("else"), std::string::npos);
}

}  // namespace
}  // namespace metaring::ctl
