// SPDX-License-Identifier: Apache-2.0
//
// http: the bytes of one HTTP connection, in pieces. Every outcome of the parser can be answered.
//
//   input = piece(u8) stream
//   piece: how many bytes arrive at a time, minus one
#include <algorithm>
#include <cstdint>
#include <variant>

#include "kvnode/base/check.h"
#include "kvnode/http/message.h"
#include "tests/fuzz/fuzz_target.h"

namespace metaring::fuzz {
namespace {

constexpr size_t kRequestBytesMax = 256;

// Returns false once the parser has refused a request.
bool TakeRequests(http::RequestParser& parser) {
  for (;;) {
    const http::RequestParser::Outcome outcome = parser.Next();
    if (const auto* refusal = std::get_if<http::Response>(&outcome)) {
      CHECK(refusal->status == 400 || refusal->status == 413 || refusal->status == 431);
      CHECK(http::EncodeResponse(*refusal, false, false).ends_with(refusal->body));
      return false;
    }
    const auto* request = std::get_if<http::ParsedRequest>(&outcome);
    if (request == nullptr) return true;
    CHECK(!request->method.empty() && request->target.size() <= kRequestBytesMax);
  }
}

}  // namespace

void RunInput(ByteView input) {
  if (input.empty()) return;
  const size_t piece_bytes = size_t{1} + static_cast<uint8_t>(input.front());
  input.remove_prefix(1);
  http::RequestParser parser(kRequestBytesMax);
  while (!input.empty()) {
    const size_t count = std::min(piece_bytes, input.size());
    parser.Append(input.substr(0, count));
    input.remove_prefix(count);
    if (!TakeRequests(parser)) return;
  }
}

std::vector<Bytes> Seeds() {
  return {"\7GET /a?b HTTP/1.1\r\nHost: localhost\r\n\r\nHEAD / HTTP/1.0\r\n\r\n",
          "\7GET / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n"};
}

}  // namespace metaring::fuzz
