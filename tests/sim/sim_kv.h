// SPDX-License-Identifier: Apache-2.0
//
// SimKv: a keyspace as a program sees it over the simulated network: reads and transactions that
// wait on a fiber, sent to who seems to lead the first key, and again by production's own rule
// (kvnode/client/remote/retry.h), under one request id.
#ifndef METARING_TESTS_SIM_SIM_KV_H_
#define METARING_TESTS_SIM_SIM_KV_H_

#include <functional>
#include <map>
#include <optional>
#include <span>
#include <vector>

#include "kvnode/client/remote/request_ids.h"
#include "kvnode/client/remote/retry.h"
#include "tests/sim/sim_server.h"

namespace metaring::sim {

struct SnapshotReply {
  state::ListedSnapshot created = {};
  std::vector<state::ScanItem> items = {};
};

// One thread; callers are on fibers that go by the cluster's time.
class SimKv {
 public:
  using MaybeRecord = std::optional<state::Record>;

  // `address`: not of a node.
  SimKv(SimKeyspace& keyspace, NodeId address, uint64_t seed);

  // Errors as client::Kv's.
  Result<MaybeRecord> Get(const Bytes& key, strong::ReadMode mode);
  Result<std::vector<MaybeRecord>> MultiGet(std::span<const Bytes> keys, strong::ReadMode mode);
  Result<state::ScanPage> Scan(const state::ScanRequest& request, strong::ReadMode mode);
  Result<state::HistoryPage> History(const state::HistoryRequest& request);
  // It has compares or ops. It keeps a request id of its own.
  Result<state::TransactReply> Transact(state::Transaction transaction);
  Result<uint64_t> Stage(const state::StageRequest& request);
  // A request about snapshots, which may be repeated.
  Result<SnapshotReply> Repeat(
      GroupId group,
      const std::function<Result<SnapshotReply>(const server::ReplicatedKv&)>& request);

  // The same for a lease session.
  template <typename T>
  struct Granted {
    T value;
    uint64_t lease = 0;
  };
  Result<Granted<MaybeRecord>> Get(const Bytes& key, const lease::Claim& claim);
  Result<Granted<std::vector<MaybeRecord>>> MultiGet(std::span<const Bytes> keys,
                                                     const lease::Claim& claim);
  Result<Granted<state::ScanPage>> Scan(const state::ScanRequest& request,
                                        const lease::Claim& claim);
  Result<Granted<state::TransactReply>> Transact(state::Transaction transaction,
                                                 const lease::Claim& claim);
  // No request is repeated from now on.
  void Stop() { stopped_ = true; }
  // Each attempt goes straight to the leader, if there is one. Otherwise the client guesses, and a
  // node that has left the group makes it wait for a leader that this node never learns of.
  void KnowLeaders() { knows_leaders_ = true; }

 private:
  Result<Granted<std::vector<MaybeRecord>>> MultiGet(std::span<const Bytes> keys,
                                                     strong::ReadMode mode,
                                                     const lease::Claim& claim);
  Result<Granted<state::ScanPage>> Scan(const state::ScanRequest& request, strong::ReadMode mode,
                                        const lease::Claim& claim);
  template <typename T>
  using Request = std::function<Result<T>(const server::ReplicatedKv&)>;
  template <typename T>
  Result<T> Call(GroupId group, client::Repeatable repeatable, const Request<T>& request);
  // Nothing: there was no answer.
  template <typename T>
  std::unique_ptr<Result<T>> Attempt(NodeId to, const Request<T>& request);
  client::Failure FailureOf(const std::optional<Error>& said, GroupId group);

  SimKeyspace& keyspace_;
  const NodeId address_;
  Random random_;
  const int64_t patience_ns_;  // for one answer
  client::RequestIds request_ids_;
  std::map<GroupId, NodeId> leaders_;  // as it believes
  bool knows_leaders_ = false;
  bool stopped_ = false;
};

}  // namespace metaring::sim

#endif  // METARING_TESTS_SIM_SIM_KV_H_
