// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/keyspace_info.h"

#include <fmt/format.h>

#include "kvnode/state/command.h"

namespace metaring::client {

Status ValidateClusterKeyspace(const KeyspaceOptions& options) {
  RETURN_IF_ERROR(placement::ValidateKeyspaceProperties(options));
  if (options.compression_bytes_min > state::kValueBytesMax) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("keyspace.compression_bytes_min is {}; the limit is {}",
                            options.compression_bytes_min, state::kValueBytesMax));
  }
  return {};
}

Status ValidateKeyspaceOptions(const KeyspaceOptions& options) {
  RETURN_IF_ERROR(ValidateClusterKeyspace(options));
  if (options.mode == Mode::kEventual) {
    return Fail(ErrorCode::kUnsupported,
                "an embedded store has only one replica and cannot hold an eventual keyspace; use "
                "mode strong, or a cluster");
  }
  return {};
}

}  // namespace metaring::client
