// SPDX-License-Identifier: Apache-2.0
//
// Parsing requests that arrive in pieces, and the bytes of a response.
#include "kvnode/http/message.h"

#include <gtest/gtest.h>

#include <string>
#include <variant>

namespace metaring::http {
namespace {

int RefusalStatus(const std::string& bytes) {
  RequestParser parser(200);
  parser.Append(bytes);
  const RequestParser::Outcome outcome = parser.Next();
  const auto* refusal = std::get_if<Response>(&outcome);
  return refusal == nullptr ? 0 : refusal->status;
}

TEST(HttpMessage, ARequestMayArriveByteByByte) {
  const std::string bytes = "HEAD /a?b HTTP/1.1\r\nhost: localhost\r\n\r\n";
  RequestParser parser(200);
  for (const char byte : bytes) {
    ASSERT_TRUE(std::holds_alternative<RequestParser::Incomplete>(parser.Next()));
    parser.Append({&byte, 1});
  }
  const auto request = std::get<ParsedRequest>(parser.Next());
  EXPECT_EQ(request.method, "HEAD");
  EXPECT_EQ(request.target, "/a?b");
  EXPECT_EQ(request.host, "localhost");
  EXPECT_TRUE(request.keep_alive);
}

TEST(HttpMessage, BodiesAndEndlessChunkHeadersAreRefused) {
  const std::string start = "GET / HTTP/1.1\r\n";
  EXPECT_EQ(RefusalStatus(start + "Content-Length: 9999999999\r\n\r\n"), 413);
  EXPECT_EQ(RefusalStatus(start + "Transfer-Encoding: chunked\r\n\r\n1;" + std::string(300, 'x')),
            431);
}

TEST(HttpMessage, AnEmptyChunkedBodyMayArriveByteByByte) {
  RequestParser parser(256);
  const std::string request = "GET / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n";
  for (const char byte : request.substr(0, request.size() - 1)) {
    parser.Append({&byte, 1});
    ASSERT_TRUE(std::holds_alternative<RequestParser::Incomplete>(parser.Next()));
  }
  parser.Append("\n");
  EXPECT_TRUE(std::holds_alternative<ParsedRequest>(parser.Next()));
}

TEST(HttpMessage, APageReplacesADefaultHeader) {
  const Response response{404, "abc", "text/html", {{"cache-control", "max-age=1"}}};
  const std::string bytes = EncodeResponse(response, false, false);
  EXPECT_TRUE(bytes.starts_with("HTTP/1.1 404 Not Found\r\n")) << bytes;
  EXPECT_TRUE(bytes.ends_with("Connection: close\r\nContent-Length: 3\r\n\r\nabc")) << bytes;
  EXPECT_EQ(bytes.find("no-store"), std::string::npos) << bytes;
}

}  // namespace
}  // namespace metaring::http
