// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/sim_kv.h"

#include <memory>
#include <utility>

#include "kvnode/client/scan_pages.h"

namespace metaring::sim {
namespace {

constexpr int64_t kAnswersPerCall = 8;  // that it has the patience to wait for

client::Retry::TimePoint AsTime(int64_t nanos) {
  return client::Retry::TimePoint(std::chrono::nanoseconds(nanos));
}

server::ReadWay WayWith(lease::Claim& claim, strong::ReadMode mode = strong::ReadMode::kLease) {
  server::ReadWay way(mode);
  way.claim = &claim;
  return way;
}

std::optional<NodeId> LeaderOf(const SimCluster& cluster, GroupId group) {
  for (const auto& [id, node] : cluster.nodes) {
    const auto status = node->up() ? node->engine().Look(group) : std::nullopt;
    if (status && status->role == raft::Role::kLeader) return id;
  }
  return std::nullopt;
}

template <typename T>
Result<SimKv::Granted<T>> WithGrant(Result<T> result, const lease::Claim& claim) {
  if (!result) return Fail(std::move(result).error());
  return SimKv::Granted<T>{*std::move(result), claim.granted};
}

}  // namespace

SimKv::SimKv(SimKeyspace& keyspace, NodeId address, uint64_t seed)
    : keyspace_(keyspace),
      address_(address),
      random_(seed),
      patience_ns_(keyspace.parts().lease_ns * static_cast<int64_t>(2 + random_.Below(7))),
      request_ids_(random_.Next()) {}

Result<SimKv::MaybeRecord> SimKv::Get(const Bytes& key, strong::ReadMode mode) {
  return Call<MaybeRecord>(keyspace_.GroupOf(key), client::Repeatable::kAlways,
                           [key, mode](const server::ReplicatedKv& kv) {
                             auto at_once = kv.TryGet(key, mode);
                             return at_once ? *std::move(at_once) : kv.Get(key, mode);
                           });
}

Result<std::vector<SimKv::MaybeRecord>> SimKv::MultiGet(std::span<const Bytes> keys,
                                                        strong::ReadMode mode) {
  ASSIGN_OR_RETURN(auto reply, MultiGet(keys, mode, lease::Claim()));
  return std::move(reply.value);
}

Result<SimKv::Granted<std::vector<SimKv::MaybeRecord>>> SimKv::MultiGet(std::span<const Bytes> keys,
                                                                        const lease::Claim& claim) {
  return MultiGet(keys, strong::ReadMode::kLease, claim);
}

Result<SimKv::Granted<std::vector<SimKv::MaybeRecord>>> SimKv::MultiGet(std::span<const Bytes> keys,
                                                                        strong::ReadMode mode,
                                                                        const lease::Claim& claim) {
  using Records = Granted<std::vector<MaybeRecord>>;
  std::map<GroupId, std::vector<size_t>> places;
  for (size_t i = 0; i < keys.size(); ++i) places[keyspace_.GroupOf(keys[i])].push_back(i);
  Records all{std::vector<MaybeRecord>(keys.size())};
  for (const auto& [group, of_group] : places) {
    std::vector<Bytes> wanted;
    for (const size_t place : of_group) wanted.push_back(keys[place]);
    const auto read = [wanted, mode, claim](const server::ReplicatedKv& kv) {
      lease::Claim own = claim;
      return WithGrant(kv.MultiGet(wanted, WayWith(own, mode)), own);
    };
    ASSIGN_OR_RETURN(Records records, Call<Records>(group, client::Repeatable::kAlways, read));
    for (size_t i = 0; i < of_group.size(); ++i)
      all.value[of_group[i]] = std::move(records.value.at(i));
    all.lease = records.lease;
  }
  return all;
}

Result<state::ScanPage> SimKv::Scan(const state::ScanRequest& request, strong::ReadMode mode) {
  ASSIGN_OR_RETURN(auto reply, Scan(request, mode, lease::Claim()));
  return std::move(reply.value);
}

Result<SimKv::Granted<state::ScanPage>> SimKv::Scan(const state::ScanRequest& request,
                                                    const lease::Claim& claim) {
  return Scan(request, strong::ReadMode::kLease, claim);
}

// As client/slot_scan.h, one slot after the other.
Result<SimKv::Granted<state::ScanPage>> SimKv::Scan(const state::ScanRequest& request,
                                                    strong::ReadMode mode,
                                                    const lease::Claim& claim) {
  using Page = Granted<state::ScanPage>;
  ASSIGN_OR_RETURN(const client::ScanStep step, client::NextStep(request, true));
  std::vector<state::ScanPage> pages;
  Page all{};
  for (uint32_t i = 0; i < keyspace_.parts().slots; ++i) {
    const std::vector<SlotId> slot = {SlotId(static_cast<uint16_t>(i))};
    if (request.one_place && slot.front() != keyspace_.SlotOf(request.begin)) continue;
    const auto read = [asked = step.request, slot, mode, claim](const server::ReplicatedKv& kv) {
      lease::Claim own = claim;
      return WithGrant(kv.Scan(asked, slot, WayWith(own, mode)), own);
    };
    ASSIGN_OR_RETURN(
        Page page, Call<Page>(keyspace_.GroupOf(slot.front()), client::Repeatable::kAlways, read));
    pages.push_back(std::move(page.value));
    all.lease = page.lease;
  }
  ASSIGN_OR_RETURN(all.value, client::Merged(step, std::move(pages)));
  return all;
}

Result<state::HistoryPage> SimKv::History(const state::HistoryRequest& request) {
  return Call<state::HistoryPage>(keyspace_.GroupOf(request.key), client::Repeatable::kAlways,
                                  [request](const server::ReplicatedKv& kv) {
                                    return kv.History(request, strong::ReadMode::kLease);
                                  });
}

Result<state::TransactReply> SimKv::Transact(state::Transaction transaction) {
  ASSIGN_OR_RETURN(auto reply, Transact(std::move(transaction), lease::Claim()));
  return std::move(reply.value);
}

Result<SnapshotReply> SimKv::Repeat(GroupId group, const Request<SnapshotReply>& request) {
  return Call<SnapshotReply>(group, client::Repeatable::kAlways, request);
}

Result<uint64_t> SimKv::Stage(const state::StageRequest& request) {
  return Call<uint64_t>(
      keyspace_.GroupOf(request.key), client::Repeatable::kAlways,
      [request](const server::ReplicatedKv& kv) { return kv.StageValues(request); });
}

Result<SimKv::Granted<SimKv::MaybeRecord>> SimKv::Get(const Bytes& key, const lease::Claim& claim) {
  return Call<Granted<MaybeRecord>>(
      keyspace_.GroupOf(key), client::Repeatable::kAlways,
      [key, claim](const server::ReplicatedKv& kv) {
        lease::Claim own = claim;
        auto at_once = kv.TryGet(key, WayWith(own));
        return WithGrant(at_once ? *std::move(at_once) : kv.Get(key, WayWith(own)), own);
      });
}

Result<SimKv::Granted<state::TransactReply>> SimKv::Transact(state::Transaction transaction,
                                                             const lease::Claim& claim) {
  ASSIGN_OR_RETURN(const state::RequestId id, request_ids_.Begin());
  if (!transaction.request_id) transaction.request_id = id;
  const Bytes first = transaction.compares.empty() ? transaction.then_ops.front().key
                                                   : transaction.compares.front().key;
  auto reply =
      Call<Granted<state::TransactReply>>(keyspace_.GroupOf(first), client::Repeatable::kUnderOneId,
                                          [transaction, claim](const server::ReplicatedKv& kv) {
                                            lease::Claim own = claim;
                                            return WithGrant(kv.Transact(transaction, &own), own);
                                          });
  request_ids_.End(id);
  return reply;
}

template <typename T>
Result<T> SimKv::Call(GroupId group, client::Repeatable repeatable, const Request<T>& request) {
  const VirtualTime& time = keyspace_.parts().cluster.time;
  const size_t nodes = keyspace_.parts().cluster.nodes.size();
  const int64_t began_ns = time.now_ns();
  client::Retry retry(repeatable, AsTime(began_ns),
                      AsTime(began_ns + kAnswersPerCall * patience_ns_),
                      {std::chrono::milliseconds(2), std::chrono::milliseconds(200)});
  for (;;) {
    NodeId& to = leaders_[group];
    if (knows_leaders_) to = LeaderOf(keyspace_.parts().cluster, group).value_or(to);
    if (to == NodeId()) to = NodeId(1 + random_.Below(nodes));
    retry.Begin(AsTime(time.now_ns()));
    const std::unique_ptr<Result<T>> answer = Attempt<T>(to, request);
    if (answer && *answer) return std::move(*answer);
    const client::Failure failure =
        FailureOf(answer ? std::optional(answer->error()) : std::nullopt, group);
    const auto verdict = retry.After(failure, AsTime(time.now_ns()), nodes, random_);
    if (!verdict.again) return Fail(verdict.error);
    fiber::SleepFor(verdict.wait);
    if (stopped_) return Fail(ErrorCode::kCancelled, "the process has ended");
  }
}

// As client/remote_call.cc has it, and client/typed_call.cc for what a node says.
client::Failure SimKv::FailureOf(const std::optional<Error>& said, GroupId group) {
  NodeId& leader = leaders_[group];
  client::Failure failure;
  failure.node = leader.value();
  if (!said) {
    failure.error = {ErrorCode::kUnknownOutcome, "no answer"};
    failure.maybe_done = true;
    // Who is silent is asked last for a while.
    const size_t nodes = keyspace_.parts().cluster.nodes.size();
    if (nodes > 1) leader = NodeId(1 + (leader.value() + random_.Below(nodes - 1)) % nodes);
    return failure;
  }
  failure.error = *said;
  failure.said = true;
  failure.elsewhere = said->code == ErrorCode::kUnavailable;
  failure.maybe_done = said->retry_settles;
  const NodeId asked = keyspace_.NodeAt(said->ask);
  failure.redirected = asked != NodeId() && asked != leader;
  if (failure.elsewhere || failure.maybe_done) leader = asked;
  return failure;
}

template <typename T>
std::unique_ptr<Result<T>> SimKv::Attempt(NodeId to, const Request<T>& request) {
  struct Waiter {
    fiber::Baton ended;
    bool has_ended = false;
    std::unique_ptr<Result<T>> answer;
    void End(std::unique_ptr<Result<T>> given) {
      if (std::exchange(has_ended, true)) return;
      answer = std::move(given);
      ended.Post();
    }
  };
  const auto waiter = std::make_shared<Waiter>();
  SimCluster& cluster = keyspace_.parts().cluster;
  cluster.time.In(patience_ns_, [waiter] { waiter->End(nullptr); });
  cluster.network.Carry(address_, to, [this, to, waiter, request] {
    const auto back = [&network = keyspace_.parts().cluster.network, to, from = address_,
                       waiter](Result<T> answer) {
      network.Carry(to, from, [waiter, answer = std::move(answer)] {
        waiter->End(std::make_unique<Result<T>>(answer));
      });
    };
    const std::shared_ptr<SimServer> server = keyspace_.At(to);
    if (server == nullptr) return back(Fail(ErrorCode::kUnavailable, "nobody listens there"));
    server->node().InReader(0, [server, back, request] {
      server->Serve([server = server.get(), back, request] {
        Result<T> answer = request(server->kv());
        if (!server->ended()) back(std::move(answer));
      });
    });
  });
  waiter->ended.Wait();
  return std::move(waiter->answer);
}

}  // namespace metaring::sim
