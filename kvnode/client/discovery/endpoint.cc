// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/discovery/endpoint.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>

#include "kvnode/base/bytes.h"
#include "kvnode/base/user_input.h"
#include "kvnode/base/utf8.h"

namespace metaring::client {
namespace {

constexpr size_t kHostBytesMax = 255;  // RFC 1035, section 2.3.4

tl::unexpected<Error> BadAddress(std::string_view text, std::string_view why) {
  return Fail(ErrorCode::kInvalidArgument,
              fmt::format("invalid address '{}': {}", Escaped(text), why));
}

// `text` is the whole address, for the error.
Result<Endpoint> EndpointAt(std::string_view text, std::string_view host, uint16_t port) {
  if (host.starts_with('[') && host.ends_with(']')) {
    host = host.substr(1, host.size() - 2);
  } else if (host.find(':') != std::string_view::npos) {
    return BadAddress(text, "expected HOST:PORT, with an IPv6 address in brackets");
  }
  const bool printable = std::all_of(host.begin(), host.end(), [](char c) {
    return c > ' ' && c < 0x7f && std::string_view("[]/,;\"'").find(c) == std::string_view::npos;
  });
  if (host.empty() || host.size() > kHostBytesMax || !printable) {
    return BadAddress(text, "the host must be a DNS name or an IP address");
  }
  return Endpoint{std::string(host), port};
}

}  // namespace

std::string Endpoint::ToString() const {
  return host.find(':') == std::string::npos ? fmt::format("{}:{}", host, port)
                                             : fmt::format("[{}]:{}", host, port);
}

Result<Endpoint> ParseEndpoint(std::string_view text) {
  const size_t colon = text.rfind(':');
  if (colon == std::string_view::npos || text.ends_with(']')) {
    return BadAddress(text, "the port is missing");
  }
  const std::string_view digits = text.substr(colon + 1);
  uint16_t port = 0;
  const auto parsed = std::from_chars(digits.data(), digits.data() + digits.size(), port);
  if (parsed.ec != std::errc() || parsed.ptr != digits.data() + digits.size() || port == 0) {
    return BadAddress(text, "the port must be a number from 1 to 65535");
  }
  return EndpointAt(text, text.substr(0, colon), port);
}

Result<Endpoint> ParseEndpoint(std::string_view text, uint16_t default_port) {
  text = TrimBlanks(text);
  if (text.find(':') != std::string_view::npos && !text.ends_with(']')) return ParseEndpoint(text);
  // Without a port, a path or a port alone must not pass for a host name.
  const bool digits_only = text.find_first_not_of("0123456789") == std::string_view::npos;
  if (digits_only || text.starts_with('.') || text.starts_with('~') || text.starts_with('-')) {
    return BadAddress(text, "expected HOST or HOST:PORT");
  }
  return EndpointAt(text, text, default_port);
}

Result<std::vector<Endpoint>> ParseEndpoints(std::string_view text, uint16_t default_port) {
  std::vector<Endpoint> endpoints;
  for (const std::string_view item : SplitAtCommas(text)) {
    ASSIGN_OR_RETURN(Endpoint endpoint, ParseEndpoint(item, default_port));
    if (endpoints.size() == kEndpointsMax) {
      return Fail(ErrorCode::kInvalidArgument,
                  fmt::format("more than the limit of {} endpoints", kEndpointsMax));
    }
    endpoints.push_back(std::move(endpoint));
  }
  return endpoints;
}

}  // namespace metaring::client
