// SPDX-License-Identifier: Apache-2.0
//
// HTTP/1.1 messages without I/O: received bytes become requests, and responses become bytes.
// Boost.Beast does the parsing. Only message.cc includes it, and only its parser.
#ifndef METARING_KVNODE_HTTP_MESSAGE_H_
#define METARING_KVNODE_HTTP_MESSAGE_H_

#include <cstddef>
#include <memory>
#include <string>
#include <string_view>
#include <variant>

#include "kvnode/http/listener.h"

namespace metaring::http {

struct ParsedRequest {
  std::string method;  // "GET"
  std::string target;  // path and query, as received
  std::string host;    // empty if there was no Host header
  bool keep_alive = false;
};

// Splits the bytes of one connection into requests. One caller.
class RequestParser {
 public:
  struct Incomplete {};
  // A Response is the error to send for a malformed request, an oversized one or one with a body.
  // The parser must not be used after that.
  using Outcome = std::variant<Incomplete, ParsedRequest, Response>;

  explicit RequestParser(size_t request_bytes_max);
  ~RequestParser();
  RequestParser(const RequestParser&) = delete;
  RequestParser& operator=(const RequestParser&) = delete;

  void Append(std::string_view bytes) { pending_.append(bytes); }
  // Takes the next request from the bytes appended so far.
  Outcome Next();

 private:
  struct Partial;

  const size_t request_bytes_max_;
  std::string pending_;               // received, but not yet consumed by partial_
  std::unique_ptr<Partial> partial_;  // null between requests
};

// The status line, the headers and, unless `head_only`, the body.
std::string EncodeResponse(const Response& response, bool head_only, bool keep_alive);

}  // namespace metaring::http

#endif  // METARING_KVNODE_HTTP_MESSAGE_H_
