// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/api/client_error.h"

#include <string>

namespace metaring::server {

void AdaptForClient(Error& error) {
  if (error.code == ErrorCode::kCancelled) {
    error = Error{ErrorCode::kUnavailable, "the node is shutting down; use another node"};
  }
  // This is how a node of the first release refuses a request of another node.
  if (error.code == ErrorCode::kPermissionDenied && error.message.starts_with("node \"") &&
      error.message.find("\" may not call ") != std::string::npos) {
    error = Error{ErrorCode::kUnsupported,
                  "the file service needs a node that still runs release 0.1.0; upgrade all nodes"};
  }
  // The other nodes refuse this one, but not the client.
  if (error.code == ErrorCode::kPermissionDenied &&
      error.message.find(" was removed from the cluster") != std::string::npos) {
    error.code = ErrorCode::kUnavailable;
  }
  // The leader of one key is no better place for the whole request.
  if (error.code == ErrorCode::kUnavailable) error.ask.clear();
}

}  // namespace metaring::server
