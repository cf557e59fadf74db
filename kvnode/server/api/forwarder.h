// SPDX-License-Identifier: Apache-2.0
//
// Forwarder: answers clients that do not follow redirects, such as plain generated Thrift clients.
//
// Front keeps a copy of such a request. If another node leads its key, or the local handler fails
// with kUnavailable (so nothing was applied), the copy goes out through the node's ClusterClient.
// That client finds the leaders, splits scans and multi-gets, and retries until the deadline.
//
// - One hop: a forwarded request names its caller, and such a request is never forwarded again.
// - Both nodes check the grants of the original client.
// - A write keeps its request id, or gets one, so the retries apply it at most once. Admin requests
//   have no id and are repeated only if they certainly did not start.
// - A waiting request holds no thread and no fiber, so nodes that forward to each other cannot
//   exhaust each other's fibers.
#ifndef METARING_KVNODE_SERVER_API_FORWARDER_H_
#define METARING_KVNODE_SERVER_API_FORWARDER_H_

#include <chrono>
#include <cstddef>
#include <memory>

#include "kvnode/base/mutex.h"
#include "kvnode/base/result.h"
#include "kvnode/rpc/identity.h"
#include "kvnode/server/api/method.h"

namespace metaring::server {

class ClusterClient;
class Front;
class Membership;
struct Exchange;

// The methods that only a leader can answer. Any node serves the others by itself.
#define METARING_FORWARDED_METHODS(X) \
  X(kGet)                             \
  X(kMultiGet)                        \
  X(kScan)                            \
  X(kPut)                             \
  X(kDeleteKey)                       \
  X(kTransact)                        \
  X(kStage)                           \
  X(kPutExpiring)                     \
  X(kHistory)                         \
  X(kHistoryExport)                   \
  X(kHistoryImport)                   \
  X(kTransferLeader)                  \
  X(kKeyspaceCreate)                  \
  X(kKeyspaceDrop)                    \
  X(kKeyspaceFinish)                  \
  X(kKeyspaceAlter)                   \
  X(kGrantSet)                        \
  X(kClusterUpgrade)                  \
  X(kNodeAdd)                         \
  X(kNodeRemove)                      \
  X(kNodeUpdate)                      \
  X(kClusterConfigure)

constexpr bool IsForwarded(Rpc method) {
#define METARING_IS_METHOD(name) \
  if (method == Rpc::name) return true;
  METARING_FORWARDED_METHODS(METARING_IS_METHOD)
#undef METARING_IS_METHOD
  return false;
}

// The copy of one request. One caller.
class Forwardable {
 public:
  virtual ~Forwardable() = default;
  // Whether to forward now. `local`: why this node failed; null: it has not tried yet.
  virtual bool IsDue(const Exchange& exchange, const Error* local) const = 0;
  // Once. The exchange is answered through `front`, on any thread.
  virtual void Send(Front& front, Exchange&& exchange, const Error* local) = 0;
};

// Thread-safe.
class Forwarder {
 public:
  // Requests in flight; further ones get kBusy.
  static constexpr size_t kRequestsMax = 4096;
  // Of them, scans and multi-gets. Each holds a partial reply of up to 16 MiB.
  static constexpr size_t kSplitReadsMax = 256;
  // A request with a longer deadline is given up after this, since its client may be gone.
  static constexpr std::chrono::seconds kWaitMax{60};

  // Both outlive it.
  Forwarder(ClusterClient& cluster, const Membership& membership)
      : cluster_(cluster), membership_(membership) {}

  // Null if the cluster version does not allow forwarding.
  template <Rpc kRpc>
  std::unique_ptr<Forwardable> Keep(const typename MethodOf<kRpc>::Request& request);

  // The identity under which a request from `peer` runs. kPermissionDenied unless `peer` is the
  // member that `caller` names; kUnavailable if this node's map does not have that member yet.
  Result<rpc::Identity> CallerOf(const rpc::Identity& peer, const wire::Caller& caller) const;

  // Until every forwarded request is answered. Close the ClusterClient first.
  void AwaitIdle();

 private:
  template <Rpc kRpc>
  friend class ForwardableRequest;

  Status Enter(bool is_split);
  void Leave(bool is_split);

  ClusterClient& cluster_;
  const Membership& membership_;

  Mutex mutex_;
  CondVar idle_;
  size_t requests_ GUARDED_BY(mutex_) = 0;
  size_t split_reads_ GUARDED_BY(mutex_) = 0;
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_API_FORWARDER_H_
