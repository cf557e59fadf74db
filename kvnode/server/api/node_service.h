// SPDX-License-Identifier: Apache-2.0
//
// The methods by which a node says who it is and how it is: to clients, and to other nodes.
#ifndef METARING_KVNODE_SERVER_API_NODE_SERVICE_H_
#define METARING_KVNODE_SERVER_API_NODE_SERVICE_H_

#include <atomic>
#include <chrono>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "kvnode/server/api/expiry.h"
#include "kvnode/server/api/front.h"
#include "kvnode/server/member/membership.h"

namespace metaring::server {

// What is known about the node itself. Constant, but for `draining`, once the listeners are open.
struct NodeFacts {
  NodeId node;
  std::string name;
  std::string rack;
  std::string software;  // "kvnode 0.1.0"
  int64_t frame_bytes_max = 0;
  std::chrono::steady_clock::time_point started = std::chrono::steady_clock::now();
  std::atomic<bool> draining{false};
  // Thread-safe.
  std::function<std::string()> client_address;  // HOST:PORT
  // The cluster that it is in; nothing: none yet.
  std::function<std::optional<std::string>()> cluster_id;
  std::function<uint64_t()> directory;                     // Membership::directory
  std::function<bool()> is_full;                           // the store takes no more
  std::function<void(client::HealthReport&)> add_defects;  // of its disk and data; may be null
  std::function<std::vector<ExpiryWarning>()> expiry_warnings;
  std::function<std::vector<std::string>()> disagreements;  // with other nodes
  std::function<std::string()> healing_hold;    // why healing is suspended; may be empty or null
  std::function<int64_t()> clock_ms;            // wall clock
  std::function<cluster::Settings()> settings;  // that others should share
  std::function<cluster::Settings()> all_settings;
  std::function<std::map<std::string, int64_t>()> counters;  // for `stats`; takes milliseconds
  // DataCheck::Run; may be null.
  std::function<client::DataHealth(std::chrono::steady_clock::time_point deadline)> check_data;
};

// The node's own word on itself, as `health_check` and /status.json have it. Thread-safe.
client::HealthReport HealthOf(const NodeFacts& facts);

// All outlive the dispatchers.
void AddInfoMethods(Front& front, rpc::Dispatcher& dispatcher, const NodeFacts& facts,
                    const Membership& membership);
void AddNodeMethods(Front& front, rpc::Dispatcher& dispatcher, const NodeFacts& facts,
                    Membership& membership);

// The methods of the other listener on each.
void AddMethodsElsewhere(Front& front, rpc::Dispatcher& clients, rpc::Dispatcher& nodes);

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_API_NODE_SERVICE_H_
