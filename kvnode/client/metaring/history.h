// SPDX-License-Identifier: Apache-2.0
//
// The types of a keyspace's history. Client::SetHistory turns it on; Keyspace::History and
// Keyspace::GetAtVersion read it. Both need cluster version 2.
#ifndef METARING_KVNODE_CLIENT_METARING_HISTORY_H_
#define METARING_KVNODE_CLIENT_METARING_HISTORY_H_

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>

namespace metaring {

struct HistorySettings {
  unsigned keep_versions = 0;  // of each key, the newest included; at most 1000; 0: no history
  // A version is also dropped this long after it was replaced. 0: no age limit.
  std::chrono::milliseconds keep_for{0};
};

enum class VersionKind { kPut = 1, kDelete = 2, kExpire = 3 };

struct KeyVersion {
  VersionKind kind = VersionKind::kPut;
  uint64_t version = 0;
  std::string value{};  // of a put
  // Nothing: it was written while history was off.
  std::optional<std::chrono::system_clock::time_point> time{};
};

}  // namespace metaring

#endif  // METARING_KVNODE_CLIENT_METARING_HISTORY_H_
