// SPDX-License-Identifier: Apache-2.0
//
// Endpoint: where a node listens.
#ifndef METARING_KVNODE_CLIENT_DISCOVERY_ENDPOINT_H_
#define METARING_KVNODE_CLIENT_DISCOVERY_ENDPOINT_H_

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "kvnode/base/result.h"

namespace metaring::client {

inline constexpr size_t kEndpointsMax = 16'384;
// The default ports of a node's listeners for clients and for other nodes.
inline constexpr uint16_t kClientPort = 7400;
inline constexpr uint16_t kPeerPort = 7401;

struct Endpoint {
  std::string host;  // a name or a numeric address, without brackets
  uint16_t port = 0;
  // That its certificate must be good for, where that is not the host; it is no part of the text.
  std::string certificate_name{};
  std::string ToString() const;  // HOST:PORT, [HOST]:PORT with a colon in HOST
  friend bool operator==(const Endpoint&, const Endpoint&) = default;
};

// HOST:PORT; an IPv6 address is in brackets. kInvalidArgument.
Result<Endpoint> ParseEndpoint(std::string_view text);
// HOST[:PORT] as users type it: blanks around it are ignored, and the port may be left out.
Result<Endpoint> ParseEndpoint(std::string_view text, uint16_t default_port);
// The same, separated by commas: 1 to kEndpointsMax of them.
Result<std::vector<Endpoint>> ParseEndpoints(std::string_view text,
                                             uint16_t default_port = kClientPort);

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_DISCOVERY_ENDPOINT_H_
