// SPDX-License-Identifier: Apache-2.0
#include "kvnode/http/message.h"

#include <fmt/format.h>

#include <boost/beast/http/empty_body.hpp>
#include <boost/beast/http/parser.hpp>
#include <cstdint>
#include <string_view>

namespace metaring::http {

namespace beast = boost::beast;

struct RequestParser::Partial {
  beast::http::request_parser<beast::http::empty_body> parser;
};

namespace {

constexpr std::string_view kShortestChunkedBody = "0\r\n\r\n";

std::string Text(beast::string_view view) {
  return {view.data(), view.size()};
}

Response TooLarge(size_t request_bytes_max) {
  return {431, fmt::format("the request is larger than {} bytes\n", request_bytes_max)};
}

Response ResponseToError(const beast::error_code& error, size_t request_bytes_max) {
  if (error == beast::http::error::header_limit) return TooLarge(request_bytes_max);
  if (error == beast::http::error::unexpected_body || error == beast::http::error::body_limit) {
    return {413, "requests must not have a body\n"};
  }
  return {400, fmt::format("malformed HTTP request: {}\n", error.message())};
}

}  // namespace

RequestParser::RequestParser(size_t request_bytes_max) : request_bytes_max_(request_bytes_max) {}

RequestParser::~RequestParser() = default;

RequestParser::Outcome RequestParser::Next() {
  if (!partial_) {
    partial_ = std::make_unique<Partial>();
    partial_->parser.header_limit(static_cast<uint32_t>(request_bytes_max_));
  }
  auto& parser = partial_->parser;
  while (!parser.is_done()) {
    // Beast 1.74 fails an assertion if it resumes a last chunk with fewer bytes than a whole one.
    const bool is_chunked = parser.is_header_done() && parser.chunked();
    if (pending_.size() < (is_chunked ? kShortestChunkedBody.size() : 1)) return Incomplete{};
    beast::error_code error;
    pending_.erase(0, parser.put({pending_.data(), pending_.size()}, error));
    if (error == beast::http::error::need_more) {
      // Beast limits the header, but not the framing of a chunked body.
      if (pending_.size() > request_bytes_max_) return TooLarge(request_bytes_max_);
      return Incomplete{};
    }
    if (error) return ResponseToError(error, request_bytes_max_);
  }
  const auto& message = parser.get();
  ParsedRequest request{Text(message.method_string()), Text(message.target()),
                        Text(message[beast::http::field::host]), message.keep_alive()};
  partial_.reset();
  return request;
}

std::string EncodeResponse(const Response& response, bool head_only, bool keep_alive) {
  beast::http::fields fields;
  fields.set("Content-Type", response.type);
  fields.set("Cache-Control", "no-store");
  fields.set("X-Content-Type-Options", "nosniff");
  fields.set("Content-Security-Policy", "default-src 'none'");
  for (const auto& [name, value] : response.headers) fields.set(name, value);
  if (!keep_alive) fields.set("Connection", "close");
  fields.set("Content-Length", std::to_string(response.body.size()));

  const auto status = static_cast<beast::http::status>(response.status);
  std::string bytes =
      fmt::format("HTTP/1.1 {} {}\r\n", response.status, Text(obsolete_reason(status)));
  for (const auto& field : fields) {
    bytes += fmt::format("{}: {}\r\n", Text(field.name_string()), Text(field.value()));
  }
  bytes += "\r\n";
  if (!head_only) bytes += response.body;
  return bytes;
}

}  // namespace metaring::http
