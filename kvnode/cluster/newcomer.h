// SPDX-License-Identifier: Apache-2.0
//
// Newcomer: a node that is not in the map yet, as the one sees it that takes it in: asked who it
// is, then told which cluster it is of. What it proves is its certificate: a node's, of the same
// CA, with the name that it says.
#ifndef METARING_KVNODE_CLUSTER_NEWCOMER_H_
#define METARING_KVNODE_CLUSTER_NEWCOMER_H_

#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "kvnode/base/clock.h"
#include "kvnode/client/discovery/endpoint.h"
#include "kvnode/cluster/agreement.h"
#include "kvnode/cluster/cluster_state.h"
#include "kvnode/rpc/channel.h"

namespace metaring::cluster {

// As it says itself.
struct NewcomerIdentity {
  std::optional<std::string> cluster_id;  // nothing: it waits to be taken in
  NodeId node;
  std::string name;
  std::string address;  // HOST:PORT for clients
  std::string rack;
  uint64_t directory = 0;  // its data directory's; of one that waits: that it will have
  Statement said = {};
  uint32_t version_max = placement::kClusterVersion1;  // the highest cluster version it supports
  bool gives_up_old_directory = false;                 // see IdentifyReply in node.thrift
};

// Its calls wait, as a fiber or a thread, until the deadline at the latest.
class Newcomer {
 public:
  using TimePoint = std::chrono::steady_clock::time_point;

  // `threads` and `clock` outlive it; without `tls` plain text, on loopback. With a name only who
  // has the certificate of that node is spoken to, at whatever host.
  Newcomer(rpc::IoThreads& threads, const Clock& clock, const client::Endpoint& endpoint,
           std::shared_ptr<const rpc::TlsContext> tls, const std::string& name = "");

  // kUnavailable and kin; kInvalidArgument: what answers there makes no sense.
  Result<NewcomerIdentity> Identify(TimePoint deadline);
  // kFormatMismatch: it is of another cluster, or another node.
  Status Adopt(NodeId node, const ClusterState& state, TimePoint deadline);

 private:
  const Clock& clock_;
  rpc::Channel channel_;
};

// A node that was met.
struct Encounter {
  client::Endpoint endpoint;  // where
  NewcomerIdentity identity;
};

// Who answers at these nodes' listeners, all asked at once; its certificate may be of any host, so
// what is said here proves nothing. Waits, until the deadline at the latest.
std::vector<Encounter> IdentifyAll(rpc::IoThreads& threads,
                                   const std::vector<client::Endpoint>& endpoints,
                                   const std::shared_ptr<const rpc::TlsContext>& tls,
                                   Newcomer::TimePoint deadline);

}  // namespace metaring::cluster

#endif  // METARING_KVNODE_CLUSTER_NEWCOMER_H_
