// SPDX-License-Identifier: Apache-2.0
//
// RemoteCall: one request on its way to a node and back, over as many attempts as retry.h allows.
//
// The first attempt is sent by the caller's thread; replies, further attempts and the end are on
// the IO threads.
#ifndef METARING_KVNODE_CLIENT_REMOTE_REMOTE_CALL_H_
#define METARING_KVNODE_CLIENT_REMOTE_REMOTE_CALL_H_

#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "kvnode/base/mutex.h"
#include "kvnode/client/remote/node_set.h"
#include "kvnode/client/remote/retry.h"
#include "kvnode/client/remote/router.h"
#include "kvnode/fiber/fiber.h"
#include "kvnode/rpc/delay.h"

namespace metaring::client {

// Where the attempts of a call go. Without a router: to any node, or to whom that one names.
struct Route {
  Router* router = nullptr;    // of what is in a keyspace
  std::optional<Place> place;  // whose leader is asked first; nothing: anybody
  bool any_replica = false;    // a stale read: whichever has it
  // When a node cannot answer, the call is kUnavailable at once, with what it said (Error::ask),
  // and its caller makes another plan. Only of reads.
  bool once = false;
  std::optional<size_t> node = std::nullopt;  // without a place: the one to begin with
};

// An operation in flight. Thread-safe.
class PendingCall : public fiber::Cancellable {
 public:
  // The nodes whose answers it is waiting for.
  virtual std::vector<size_t> AwaitedNodes() = 0;
};

// Thread-safe. Its node set, and the router of its route, outlive it.
class RemoteCall : public PendingCall, public std::enable_shared_from_this<RemoteCall> {
 public:
  using TimePoint = Retry::TimePoint;

  RemoteCall(NodeSet& nodes, Repeatable repeatable, TimePoint deadline, Route route)
      : nodes_(nodes),
        repeatable_(repeatable),
        deadline_(deadline),
        route_(route),
        began_(std::chrono::steady_clock::now()),
        retry_(repeatable, began_, deadline, nodes.retry_limits()) {}
  ~RemoteCall() override = default;
  RemoteCall(const RemoteCall&) = delete;
  RemoteCall& operator=(const RemoteCall&) = delete;

  // Once.
  void Start() { Attempt(began_); }
  // In place of Start, for a call that was created some time ago.
  void StartNow() { Attempt(std::chrono::steady_clock::now()); }
  // Ends it soon, if it has not ended: kCancelled, or kUnknownOutcome for a write that may be done.
  void Cancel() override;
  std::vector<size_t> AwaitedNodes() override;

 protected:
  // Whether an earlier attempt of this write may have been applied.
  bool may_be_done();
  virtual const char* method() const = 0;
  // The frame of an attempt (rpc::Channel::CallEncoded) for which so much time is left.
  virtual Bytes Encode(std::chrono::milliseconds left) = 0;
  // Keeps what the reply says; or how the attempt failed.
  virtual std::optional<Failure> TakeReply(ByteView result) = 0;
  // The end: once, with no lock held. Good: the reply that was kept.
  virtual void Deliver(Status status) = 0;

 private:
  void Attempt(TimePoint now);
  void AttemptEnded(const Result<ByteView>& reply);
  void GoOnAfter(const Failure& failure, std::optional<size_t> asked,
                 const std::shared_ptr<RemoteCall>& self);
  void WaitEnded();
  void NoteAttemptTimedOut(Failure& failure);
  NodeSet::Pick PickChannel() REQUIRES(mutex_);
  std::optional<size_t> AskedBy(const Failure& failure);
  void NoteNode(const Failure& failure, std::optional<size_t> asked);
  std::optional<size_t> Round();
  Error Final(Error error);
  Error OutOfTime(TimePoint now);

  // Constant.
  NodeSet& nodes_;
  const Repeatable repeatable_;
  const TimePoint deadline_;
  const Route route_;
  const TimePoint began_;

  Mutex mutex_;
  Retry retry_ GUARDED_BY(mutex_);
  bool cancelled_ GUARDED_BY(mutex_) = false;
  std::optional<size_t> asked_ GUARDED_BY(mutex_);    // that the last node has named
  std::vector<size_t> tried_ GUARDED_BY(mutex_);      // to no avail, since the last wait
  bool attempt_is_short_ GUARDED_BY(mutex_) = false;  // its end is not that of the call
  bool timed_out_ GUARDED_BY(mutex_) = false;         // such an attempt has
  // While an attempt is in flight: where, and itself, so that it is there when the reply comes.
  NodeSet::Pick in_flight_ GUARDED_BY(mutex_);
  rpc::CallId call_id_ GUARDED_BY(mutex_) = 0;
  std::shared_ptr<RemoteCall> self_ GUARDED_BY(mutex_);
  // While it waits for the next attempt.
  std::shared_ptr<rpc::Delay> delay_ GUARDED_BY(mutex_);
};

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_REMOTE_REMOTE_CALL_H_
