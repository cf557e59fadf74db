// SPDX-License-Identifier: Apache-2.0
//
// Front: what happens to every request before and after its handler. Handlers are functions from a
// request to a Result of its reply; they are registered here, by Rpc, and nowhere else:
//
//   front.Add<Rpc::kGet>(dispatcher, Runs::kHere, [](const Exchange&, wire::GetRequest&) { ... });
//
// Before: allowed by the access table or denied and audited; keyspace found by name and
// id. Then it runs here, on a thread that may wait or on a fiber, unless nobody waits for it any
// more.
// After: it is counted, its reply or its KvError is sent, a slow one is logged, an admin action is
// audited. A request that another node must answer may be forwarded instead (forwarder.h).
#ifndef METARING_KVNODE_SERVER_API_FRONT_H_
#define METARING_KVNODE_SERVER_API_FRONT_H_

#include <atomic>
#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "kvnode/base/clock.h"
#include "kvnode/client/wire/wire.h"
#include "kvnode/fiber/fiber.h"
#include "kvnode/rpc/handler.h"
#include "kvnode/rpc/log_limiter.h"
#include "kvnode/server/access/grants.h"
#include "kvnode/server/api/counters.h"
#include "kvnode/server/api/forwarder.h"
#include "kvnode/server/api/method.h"
#include "kvnode/server/api/read_pool.h"
#include "kvnode/server/api/readiness.h"
#include "kvnode/server/replicated/keyspace_table.h"

namespace metaring::server {

enum class Runs {
  kHere,            // on the IO thread: it never waits
  kOnReadThread,    // it may take long, and reads only
  kOnFiber,         // it waits for the engine
  kOnNodeFiber,     // the same for other nodes, for which clients may be waiting in turn
  kOnFileFiber,     // it sends requests to the cluster, so it must not take their fibers
  kOnSearchThread,  // it scans much, so it must not delay the read threads
  kOnAdminThread,   // it waits for whole nodes, or for disks
};

// Limits that a reload may change.
struct FrontLimits {
  std::atomic<size_t> writes_max{4096};
  std::atomic<int64_t> slow_request_ms{1000};
  std::atomic<ReadMode> read_mode{ReadMode::kReadIndex};  // of requests that name none
};

// A hint for who was told BUSY.
inline constexpr std::chrono::milliseconds kBusyRetryAfter{20};
// For a write that a retry under its request id settles, when there is a leader again.
inline constexpr std::chrono::milliseconds kSettleRetryAfter{20};
// Who is told where to ask does that at once; who is not waits for about an election's part.
inline constexpr std::chrono::milliseconds kUnavailableRetryAfter{100};

// The typed exception of any method of both services; empty for a method that is none.
Bytes EncodeRefusal(ByteView method, const Error& error);

class EventualNode;

// One request from its arrival to its answer.
struct Exchange {
  Exchange(Rpc rpc_in, rpc::Call&& call_in) : rpc(rpc_in), call(std::move(call_in)) {}

  const Rpc rpc;
  rpc::Call call;
  std::string about;                             // what it names, for the log
  std::shared_ptr<const ReplicatedKv> keyspace;  // of requests with a Target
  ReadMode read_mode = ReadMode::kReadIndex;
  std::optional<state::CheckpointId> checkpoint;  // of reads, and of what is about one
  std::unique_ptr<Forwardable> forwardable;       // null: the request is not forwarded
  EventualNode* eventual = nullptr;               // serves the keyspace, if it is an eventual one
  std::optional<placement::Consistency> consistency;
  std::optional<Access> granted;          // to a client in the keyspace; an admin needs none
  std::optional<KeyspaceId> keyspace_id;  // as the request names it
  bool needs_keyspace = false;
  bool expects_strong = false;
  bool doubts_map = false;  // it was not admitted, and a newer cluster map could change that
  std::optional<Status> caught_up;   // the outcome of Readiness::CatchUp, if that was needed
  bool accepts_unconfirmed = false;  // for a list whose request does not say
};

// Thread-safe, after all Add.
class Front {
 public:
  struct Parts {
    const Grants& grants;
    const KeyspaceTable& keyspaces;
    Counters& counters;
    fiber::Pool& fibers;
    fiber::Pool& node_fibers;
    ReadPool& reads;
    ReadPool& admins;
    const Clock& clock;
    const Readiness& readiness;
    fiber::Pool* file_fibers = nullptr;  // null: they share `fibers`
    Forwarder* forwarder = nullptr;      // null: nothing is forwarded, to or from here
    ReadPool* searches = nullptr;        // null: they share `reads`
  };
  explicit Front(const Parts& parts);

  FrontLimits& limits() { return limits_; }
  // Before any request. `find` returns null while the node is in no cluster.
  void SetEventual(std::function<EventualNode*()> find) { find_eventual_ = std::move(find); }

  // `body(const Exchange&, Request&) -> Result<Reply>`.
  template <Rpc kRpc, typename Body>
  void Add(rpc::Dispatcher& dispatcher, Runs runs, Body body);
  // The same for what seldom waits: `tried(const Exchange&, Request&) -> optional<Result<Reply>>`
  // runs here; with nothing, the request is as it was, and `body` runs on a fiber.
  template <Rpc kRpc, typename Tried, typename Body>
  void AddTried(rpc::Dispatcher& dispatcher, Tried tried, Body body);
  // A long poll: `body(const Exchange&, Request&, done)` runs here, and `done(Result<Reply>)` is
  // called once, on any thread. It is counted on arrival, because its duration is not latency.
  template <Rpc kRpc, typename Body>
  void AddLongPoll(rpc::Dispatcher& dispatcher, Body body);
  // A method of the other listener: denied here, whoever asks.
  template <Rpc kRpc>
  void AddElsewhere(rpc::Dispatcher& dispatcher);

 private:
  template <Rpc kRpc, typename Body>
  class Pending;
  class PendingAdmission;
  template <Rpc kRpc>
  friend class ForwardableRequest;

  // What a request says about itself, wherever its struct has it.
  struct Claims {
    std::string keyspace;
    std::optional<KeyspaceId> keyspace_id;
    std::optional<std::chrono::milliseconds> deadline;
    bool needs_keyspace = false;
    std::string about;  // empty: the keyspace
    std::optional<ReadMode> read_mode;
    std::optional<state::CheckpointId> checkpoint;
    std::optional<placement::Consistency> consistency;
    bool expects_strong = false;
  };
  template <typename Request>
  static Result<Claims> ClaimsOf(Request& request);
  static Result<std::chrono::milliseconds> DeadlineOf(int32_t deadline_ms);
  static ReadMode ReadModeOf(client::ReadMode mode);
  static std::string AboutOf(const wire::Grant& grant);

  // Finds out whose request it is, keeps a copy if it may be forwarded, and admits it.
  template <Rpc kRpc>
  Status Receive(Exchange& exchange, typename MethodOf<kRpc>::Request& request);
  Status AcceptCaller(Exchange& exchange, const wire::Caller& caller);
  // Allowed, and its keyspace is there.
  Status Admit(Exchange& exchange, Result<Claims>&& claims);
  // The part of Admit that depends on the cluster map. It can be repeated.
  Status AdmitByMap(Exchange& exchange);
  Status CheckGrant(Exchange& exchange);
  Status FindKeyspace(Exchange& exchange) const;
  Status AdmitEventual(Exchange& exchange) const;
  // For a request with `doubts_map`: catches up on a fiber, and then calls `go_on` or refuses it.
  void AdmitLater(Exchange&& exchange, std::function<void(Exchange&&)> go_on);
  // The same for any request that was not admitted, and would go on with GoOn.
  template <Rpc kRpc, typename Body>
  void TurnAway(const Error& error, Runs runs, Exchange&& exchange,
                typename MethodOf<kRpc>::Request&& request, const Body& body);
  // Audits it too.
  Error Denied(const Exchange& exchange);
  // An error when nobody waits for the answer any more.
  static Status StillWanted(const Exchange& exchange);
  // What does not run here; over a bound it stays where it is: false.
  bool RunElsewhere(Runs runs, std::unique_ptr<Job>& job);
  template <Rpc kRpc, typename Body>
  void GoOn(Runs runs, Exchange&& exchange, typename MethodOf<kRpc>::Request&& request,
            const Body& body);
  // True: the forwarder has taken the exchange. `local`: why this node failed; null: it has not
  // tried yet.
  bool Forward(Exchange& exchange, const Error* local);
  void NoteEnd(const Exchange& exchange, const Error* error);
  void Refuse(Exchange& exchange, const Error& error);
  template <Rpc kRpc>
  void Finish(Exchange& exchange, const Result<typename MethodOf<kRpc>::Reply>& reply);

  const Parts parts_;
  FrontLimits limits_;
  std::function<EventualNode*()> find_eventual_;
  rpc::LogLimiter denials_;
  rpc::LogLimiter slow_;
};

// --- templates -----------------------------------------------------------------------------------

// A request that goes on elsewhere.
template <Rpc kRpc, typename Body>
class Front::Pending : public Job {
 public:
  using Request = typename MethodOf<kRpc>::Request;

  Pending(Front& front, Exchange&& exchange, Request&& request, const Body& body)
      : front_(front), exchange_(std::move(exchange)), request_(std::move(request)), body_(body) {}

  Exchange& exchange() { return exchange_; }
  std::chrono::steady_clock::time_point deadline() const override {
    return exchange_.call.deadline();
  }
  void Run() override {
    const Status wanted = StillWanted(exchange_);
    if (!wanted) return front_.Refuse(exchange_, wanted.error());
    front_.Finish<kRpc>(exchange_, body_(std::as_const(exchange_), request_));
  }

 private:
  Front& front_;
  Exchange exchange_;
  Request request_;
  const Body& body_;  // of the dispatcher
};

template <typename Request>
Result<Front::Claims> Front::ClaimsOf(Request& request) {
  Claims claims;
  if constexpr (requires { request.target; }) {
    claims.expects_strong = request.target.expects_strong;
    ASSIGN_OR_RETURN(client::RequestTarget target, client::FromWire(std::move(request.target)));
    claims.keyspace = std::move(target.keyspace);
    claims.keyspace_id = target.keyspace_id;
    claims.deadline = target.deadline;
    claims.needs_keyspace = true;
    if (target.read_mode) claims.read_mode = ReadModeOf(*target.read_mode);
    claims.checkpoint = target.checkpoint;
    claims.consistency = target.consistency;
  } else if constexpr (requires { request.keyspace.name; }) {
    claims.keyspace = request.keyspace.name;
  } else if constexpr (requires { request.name; }) {
    claims.keyspace = request.name;
  }
  if constexpr (requires { request.grant; }) {
    claims.about = AboutOf(request.grant);
  }
  if constexpr (requires { request.deadline_ms; }) {
    if (request.__isset.deadline_ms) {
      ASSIGN_OR_RETURN(claims.deadline, DeadlineOf(request.deadline_ms));
    }
  }
  return claims;
}

template <Rpc kRpc>
Status Front::Receive(Exchange& exchange, typename MethodOf<kRpc>::Request& request) {
  if constexpr (requires { request.target.caller; }) {
    if (request.target.__isset.caller) {
      RETURN_IF_ERROR(AcceptCaller(exchange, request.target.caller));
    }
  } else if constexpr (requires { request.caller; }) {
    if (request.__isset.caller) RETURN_IF_ERROR(AcceptCaller(exchange, request.caller));
  }
  if constexpr (IsForwarded(kRpc)) {
    if (parts_.forwarder != nullptr && !exchange.call.follows_redirects()) {
      exchange.forwardable = parts_.forwarder->Keep<kRpc>(request);
    }
  }
  return Admit(exchange, ClaimsOf(request));
}

template <Rpc kRpc>
void Front::Finish(Exchange& exchange, const Result<typename MethodOf<kRpc>::Reply>& reply) {
  if (!reply && Forward(exchange, &reply.error())) return;
  if (!reply) return Refuse(exchange, reply.error());
  Result<Bytes> frame = exchange.call.EncodeSuccess(*reply);
  if (!frame) return Refuse(exchange, frame.error());
  NoteEnd(exchange, nullptr);
  exchange.call.ReplyEncoded(*std::move(frame));
}

template <Rpc kRpc, typename Body>
void Front::Add(rpc::Dispatcher& dispatcher, Runs runs, Body body) {
  using Arguments = typename MethodOf<kRpc>::Arguments;
  dispatcher.Add<Arguments>(
      std::string(RowOf(kRpc).method),
      [this, runs, body = std::move(body)](rpc::Call&& call, Arguments& arguments) {
        Exchange exchange(kRpc, std::move(call));
        const Status admitted = Receive<kRpc>(exchange, arguments.request);
        if (!admitted) {
          return TurnAway<kRpc>(admitted.error(), runs, std::move(exchange),
                                std::move(arguments.request), body);
        }
        if (runs == Runs::kHere) {
          return Finish<kRpc>(exchange, body(std::as_const(exchange), arguments.request));
        }
        GoOn<kRpc>(runs, std::move(exchange), std::move(arguments.request), body);
      });
}

template <Rpc kRpc, typename Tried, typename Body>
void Front::AddTried(rpc::Dispatcher& dispatcher, Tried tried, Body body) {
  using Arguments = typename MethodOf<kRpc>::Arguments;
  dispatcher.Add<Arguments>(
      std::string(RowOf(kRpc).method), [this, tried = std::move(tried), body = std::move(body)](
                                           rpc::Call&& call, Arguments& arguments) {
        Exchange exchange(kRpc, std::move(call));
        const Status admitted = Receive<kRpc>(exchange, arguments.request);
        if (!admitted) {
          return TurnAway<kRpc>(admitted.error(), Runs::kOnFiber, std::move(exchange),
                                std::move(arguments.request), body);
        }
        if (auto reply = tried(std::as_const(exchange), arguments.request)) {
          return Finish<kRpc>(exchange, *reply);
        }
        GoOn<kRpc>(Runs::kOnFiber, std::move(exchange), std::move(arguments.request), body);
      });
}

template <Rpc kRpc, typename Body>
void Front::GoOn(Runs runs, Exchange&& exchange, typename MethodOf<kRpc>::Request&& request,
                 const Body& body) {
  if (Forward(exchange, nullptr)) return;
  // It waits for other nodes, which must not block a read thread.
  if (exchange.eventual != nullptr) runs = Runs::kOnFiber;
  auto pending =
      std::make_unique<Pending<kRpc, Body>>(*this, std::move(exchange), std::move(request), body);
  Exchange& waiting = pending->exchange();
  std::unique_ptr<Job> job = std::move(pending);
  if (RunElsewhere(runs, job)) return;
  Refuse(waiting, Error{ErrorCode::kBusy, "the node's request queue is full; retry later"});
}

template <Rpc kRpc, typename Body>
void Front::TurnAway(const Error& error, Runs runs, Exchange&& exchange,
                     typename MethodOf<kRpc>::Request&& request, const Body& body) {
  if (!exchange.doubts_map) return Refuse(exchange, error);
  AdmitLater(std::move(exchange),
             [this, runs, kept = std::move(request), &body](Exchange&& admitted) mutable {
               GoOn<kRpc>(runs, std::move(admitted), std::move(kept), body);
             });
}

template <Rpc kRpc, typename Body>
void Front::AddLongPoll(rpc::Dispatcher& dispatcher, Body body) {
  using Method = MethodOf<kRpc>;
  auto poll = [this, body = std::move(body)](Exchange&& admitted,
                                             typename Method::Request& request) {
    const auto exchange = std::make_shared<Exchange>(std::move(admitted));
    NoteEnd(*exchange, nullptr);
    body(std::as_const(*exchange), request,
         [exchange](const Result<typename Method::Reply>& reply) {
           if (!reply) return exchange->call.Refuse(reply.error());
           Result<Bytes> frame = exchange->call.EncodeSuccess(*reply);
           if (!frame) return exchange->call.Refuse(frame.error());
           exchange->call.ReplyEncoded(*std::move(frame));
         });
  };
  dispatcher.Add<typename Method::Arguments>(
      std::string(RowOf(kRpc).method),
      [this, poll = std::move(poll)](rpc::Call&& call, typename Method::Arguments& arguments) {
        Exchange exchange(kRpc, std::move(call));
        const Status admitted = Receive<kRpc>(exchange, arguments.request);
        if (admitted) return poll(std::move(exchange), arguments.request);
        if (!exchange.doubts_map) return Refuse(exchange, admitted.error());
        AdmitLater(std::move(exchange),
                   [&poll, kept = std::move(arguments.request)](Exchange&& later) mutable {
                     poll(std::move(later), kept);
                   });
      });
}

template <Rpc kRpc>
void Front::AddElsewhere(rpc::Dispatcher& dispatcher) {
  using Arguments = typename MethodOf<kRpc>::Arguments;
  dispatcher.Add<Arguments>(std::string(RowOf(kRpc).method), [this](rpc::Call&& call, Arguments&) {
    Exchange exchange(kRpc, std::move(call));
    Refuse(exchange, Denied(exchange));
  });
}

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_API_FRONT_H_
