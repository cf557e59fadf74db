// SPDX-License-Identifier: Apache-2.0
//
// Types for eventual keyspaces: consistency levels, sessions and siblings.
#ifndef METARING_KVNODE_CLIENT_METARING_EVENTUAL_H_
#define METARING_KVNODE_CLIENT_METARING_EVENTUAL_H_

#include <metaring/result.h>

#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace metaring {

// How many replicas must answer a request: one, more than half, or all.
enum class ConsistencyLevel { kOne = 1, kQuorum = 2, kAll = 3 };

struct EventualProperties {
  bool siblings = false;  // keep concurrent writes of a key; else the last writer wins
  ConsistencyLevel consistency = ConsistencyLevel::kQuorum;  // of calls that name none
};

// The concurrent values of a key.
struct Siblings {
  std::vector<std::string> values{};  // distinct, newest first; empty: there is no such key
  std::string context{};              // a write with it replaces these values
};

// Turns two or more concurrent values into one. It runs on an I/O thread of the client, so it must
// not block or throw.
using MergeFunction = std::function<std::string(const std::vector<std::string>& values)>;

// Gives read-your-writes and monotonic reads to the keyspace handles that use it (Keyspace::In).
// Thread-safe. A handle: copies are the same session.
class Session {
 public:
  Session();

  // What the session has seen, as at most 4096 bytes of ASCII. C++, Python and kvctl accept each
  // other's tokens.
  std::string Token() const;
  // Adds what the session of `token` had seen. kInvalidArgument if it is no token.
  Status Merge(std::string_view token);

  class Core;
  const std::shared_ptr<Core>& core() const { return core_; }

 private:
  std::shared_ptr<Core> core_;
};

}  // namespace metaring

#endif  // METARING_KVNODE_CLIENT_METARING_EVENTUAL_H_
