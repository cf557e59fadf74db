// SPDX-License-Identifier: Apache-2.0
//
// WatchService: the methods of watch.thrift. `watch_slots` reads the slots that this node leads.
// `watch` serves clients that do not route: it opens an ordinary watcher at the caller's cursor,
// takes one page from it and drops it, so the node keeps nothing between requests.
//
// Polls run on fibers of their own pool, and relayed ones have their own connections. However many
// of them wait, they hold nothing that other requests need.
#ifndef METARING_KVNODE_SERVER_API_WATCH_SERVICE_H_
#define METARING_KVNODE_SERVER_API_WATCH_SERVICE_H_

#include <atomic>
#include <chrono>
#include <cstddef>
#include <functional>
#include <utility>

#include "kvnode/metrics/families.h"
#include "kvnode/server/api/cluster_client.h"
#include "kvnode/server/api/front.h"
#include "kvnode/watch/watcher.h"

namespace metaring::server {

// Start, Close and Stop are the owner's, in this order. The rest is thread-safe.
class WatchService {
 public:
  // All outlive it.
  WatchService(const Config& config, Membership& membership, const Grants& grants);

  void Start() { fibers_.Start("watch"); }
  void AddMethods(Front& front, rpc::Dispatcher& dispatcher);
  // Ends the waiting polls, which would keep the node from draining.
  void Close();
  void Stop() { fibers_.Stop(); }
  Status ReloadCertificates() { return client_.ReloadCertificates(); }
  void AddMetrics(metrics::Families& families) const;

  // Registers a long poll that runs on the watch pool:
  // `body(const Exchange&, Request&) -> Result<Reply>`.
  template <Rpc kRpc, typename Body>
  void AddPoll(Front& front, rpc::Dispatcher& dispatcher, Body body);
  // The same for a poll that opens watchers. Those need polls on this node too, so relays must not
  // take all of them.
  template <Rpc kRpc, typename Body>
  void AddRelay(Front& front, rpc::Dispatcher& dispatcher, Body body);
  // Opens watchers of the whole keyspace, with the rights of an admin.
  Result<watch::OpenWatcher> WatchersOf(const client::KeyspaceInfo& keyspace, size_t batch_bytes);

 private:
  Result<wire::WatchSlotsReply> PollSlots(const Exchange& exchange,
                                          wire::WatchSlotsRequest& request);
  Result<wire::WatchReply> Relay(const Exchange& exchange, wire::WatchRequest& request);
  // The caller's grant may have been revoked while it waited.
  Status CheckStillGranted(const Exchange& exchange) const;
  size_t RelaysMax() const;
  void CountFailure(const Error& error);

  Membership& membership_;
  const Grants& grants_;
  const size_t polls_max_;
  fiber::Pool fibers_;
  ClusterClient client_;
  std::atomic<bool> closed_{false};
  std::atomic<size_t> relays_{0};
  std::atomic<uint64_t> changes_sent_{0};
  std::atomic<uint64_t> trimmed_{0};
  std::atomic<uint64_t> refused_{0};
};

template <Rpc kRpc, typename Body>
void WatchService::AddPoll(Front& front, rpc::Dispatcher& dispatcher, Body body) {
  using Request = typename MethodOf<kRpc>::Request;
  using Reply = Result<typename MethodOf<kRpc>::Reply>;
  const auto begin = [this, body](const Exchange& exchange, Request& request,
                                  std::function<void(const Reply&)> done) {
    if (fibers_.live() >= polls_max_) {
      ++refused_;
      return done(Fail(ErrorCode::kBusy, "too many watches wait on this node; retry later"));
    }
    // `answer` keeps the exchange alive.
    fibers_.Spawn(
        [this, &body, &exchange, own = std::move(request), answer = std::move(done)]() mutable {
          // Only watch_slots is cheap enough to begin on the connection's thread.
          if (kRpc != Rpc::kWatchSlots) fiber::SleepFor(std::chrono::nanoseconds(1));
          Reply reply = body(exchange, own);
          if (const Status granted = CheckStillGranted(exchange); !granted) {
            reply = Fail(granted.error());
          } else if (!reply && closed_) {
            reply = Fail(ErrorCode::kUnavailable, "the node is shutting down");
          }
          if (!reply) CountFailure(reply.error());
          answer(reply);
        });
  };
  front.AddLongPoll<kRpc>(dispatcher, begin);
}

template <Rpc kRpc, typename Body>
void WatchService::AddRelay(Front& front, rpc::Dispatcher& dispatcher, Body body) {
  using Request = typename MethodOf<kRpc>::Request;
  AddPoll<kRpc>(front, dispatcher, [this, body](const Exchange& exchange, Request& request) {
    Result<typename MethodOf<kRpc>::Reply> reply =
        Fail(ErrorCode::kBusy, "too many watches wait on this node; retry, or use another one");
    if (++relays_ <= RelaysMax()) reply = body(exchange, request);
    --relays_;
    return reply;
  });
}

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_API_WATCH_SERVICE_H_
