// SPDX-License-Identifier: Apache-2.0
//
// The numbers of a node that are counted elsewhere, under the names that /metrics has.
#ifndef METARING_KVNODE_SERVER_STATUS_NODE_METRICS_H_
#define METARING_KVNODE_SERVER_STATUS_NODE_METRICS_H_

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "kvnode/http/listener.h"
#include "kvnode/metrics/families.h"
#include "kvnode/rpc/server.h"
#include "kvnode/server/api/node_service.h"

namespace metaring::server {

struct QueueLength {
  std::string_view name;
  uint64_t length = 0;
  uint64_t limit = 0;  // over it the answer is BUSY
};

void AddNode(metrics::Families& families, const NodeFacts& facts, bool ready);
void AddListeners(metrics::Families& families, const rpc::ServerStats& clients,
                  const rpc::ServerStats& nodes, const http::Stats& pages);
void AddQueues(metrics::Families& families, const std::vector<QueueLength>& queues);
void AddCertificates(metrics::Families& families, const rpc::TlsExpiry& expiry);
// Replicas, the engine, its log and its store.
void AddMember(metrics::Families& families, const Member& member);
// The one that has `directory`.
void AddDisk(metrics::Families& families, const std::string& directory);

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_STATUS_NODE_METRICS_H_
