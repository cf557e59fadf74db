// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/replicated/dropped_keyspace.h"

#include <fmt/format.h>

#include <string>

namespace metaring::server {
namespace {

std::string EndOfRecreated(KeyspaceId asked) {
  return fmt::format(", not {}; open it again", asked.value());
}

}  // namespace

Error KeyspaceDropped() {
  return {ErrorCode::kNotFound, "the keyspace was dropped"};
}

Error SnapshotKeyspaceDropped() {
  return {ErrorCode::kTrimmed, "the snapshot no longer exists: its keyspace was dropped"};
}

Error KeyspaceRecreated(std::string_view name, KeyspaceId now, KeyspaceId asked) {
  return {ErrorCode::kStale,
          fmt::format("keyspace \"{}\" was dropped and created again: its id is {}{}", name,
                      now.value(), EndOfRecreated(asked))};
}

// Callers put paths and other context in front of a message.
bool SaysKeyspaceIsGone(const Error& error, KeyspaceId asked) {
  switch (error.code) {
    case ErrorCode::kNotFound:
      return error.message.ends_with(KeyspaceDropped().message);
    case ErrorCode::kTrimmed:
      return error.message.ends_with(SnapshotKeyspaceDropped().message);
    case ErrorCode::kStale:
      return error.message.ends_with(EndOfRecreated(asked));
    default:
      return false;
  }
}

}  // namespace metaring::server
