// SPDX-License-Identifier: Apache-2.0
//
// EventualNode runs the eventual driver in a node, on the thread "eventual".
//
// Other threads queue requests and packets. The thread passes all that are waiting to the driver
// and then ends the turn, so that they share one transaction and one sync of the log. It follows
// the node's cluster map by itself and needs no Raft group. It opens its files when the map first
// has an eventual keyspace. If that fails, strong keyspaces are not affected, and it tries again.
#ifndef METARING_KVNODE_SERVER_EVENTUAL_EVENTUAL_NODE_H_
#define METARING_KVNODE_SERVER_EVENTUAL_EVENTUAL_NODE_H_

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <thread>
#include <unordered_map>
#include <utility>
#include <vector>

#include "kvnode/base/mutex.h"
#include "kvnode/eventual/driver.h"
#include "kvnode/fiber/fiber.h"
#include "kvnode/server/eventual/eventual_files.h"
#include "kvnode/server/eventual/eventual_links.h"
#include "kvnode/server/eventual/eventual_summary.h"
#include "kvnode/server/eventual/log_threads.h"

namespace metaring::server {

// Thread-safe between the constructor and Stop.
class EventualNode : private eventual::Host {
 public:
  using TimePoint = std::chrono::steady_clock::time_point;
  enum class Effect : bool { kReads, kWrites };

  // All that the arguments refer to outlives Stop. The map is not empty. `strong_store` shares its
  // quota with this node's store.
  EventualNode(EventualFiles::Setup setup, store::Store& strong_store, EventualLinks::Parts parts);
  ~EventualNode() override;  // after Stop
  EventualNode(const EventualNode&) = delete;
  EventualNode& operator=(const EventualNode&) = delete;

  // Fails the requests that wait. Nobody may be in TryGet or use files() any more.
  void Stop();

  // Calls `start(Driver&, Done<T>)` on the thread and waits for the result, on a fiber or a thread.
  // When the deadline passes first, a write that has started is kUnknownOutcome, and anything else
  // is kDeadlineExceeded.
  template <typename T, typename Start>
  Result<T> Await(TimePoint deadline, Effect effect, Start start);
  // As Driver::TryGet.
  std::optional<state::Record> TryGet(eventual::Target target, ByteView key) const;
  // `from` is authenticated. kBusy if too many bytes wait; the packets are lost then.
  Status Receive(NodeId from, std::vector<Bytes> packets) EXCLUDES(mutex_);
  void SetTls(std::shared_ptr<const rpc::TlsContext> tls) EXCLUDES(mutex_);
  // Makes the thread look at the map now.
  void Wake() EXCLUDES(mutex_);

  // About half a second old at most.
  EventualSummary summary() const EXCLUDES(mutex_);
  // Null until they are open.
  EventualFiles* files() const { return is_open_ ? files_.get() : nullptr; }

 private:
  using Task = std::function<void()>;
  // A request, on the stack of its caller, who may return as soon as `ended` is posted.
  struct Waiter {
    TimePoint deadline;
    Effect effect = Effect::kReads;
    std::function<void(uint64_t id)> start;
    std::optional<Error> error = std::nullopt;
    fiber::Baton ended{};
  };

  void Send(NodeId to, Bytes packet) override { links_->Send(to, std::move(packet)); }
  bool IsReachable(NodeId node) const override { return links_->IsReachable(node); }
  bool IsSuspect(NodeId node) const override { return links_->IsSuspect(node); }
  void StartSync(log::Lsn end) override { log_threads_->StartSync(end); }
  Error LevelUnmet(placement::Consistency level, uint32_t needed, uint32_t alive,
                   bool maybe_applied) const override;

  bool Post(Task task) EXCLUDES(mutex_);
  void Wait(Waiter& waiter);

  // On the thread.
  void Run();
  std::chrono::milliseconds PollInterval() const;
  bool TakeTasks(std::vector<Task>& tasks, bool waits) EXCLUDES(mutex_);
  bool Turn(const std::vector<Task>& tasks);
  void FollowMap();
  void OpenIfNeeded();
  Status Open();
  void Begin(Waiter& waiter);
  void ExpireWaiters(TimePoint due);
  void ResumeWaiters();
  void Tick(int64_t now_ns);
  void Publish(EventualSummary summary) EXCLUDES(mutex_);

  const EventualFiles::Setup setup_;
  store::Store& strong_store_;
  const NodeId self_;
  const Clock& clock_;
  const cluster::CurrentMap& map_;
  std::atomic<bool> is_open_{false};  // then files_ and driver_ are constant until Stop
  std::atomic<uint64_t> waiting_bytes_{0};

  // The thread's.
  std::unique_ptr<EventualLinks> links_;
  std::unique_ptr<EventualFiles> files_;
  std::unique_ptr<LogThreads> log_threads_;
  std::unique_ptr<eventual::Driver> driver_;
  std::shared_ptr<const cluster::MapView> view_;
  std::unordered_map<uint64_t, Waiter*> waiters_;
  std::vector<Waiter*> ended_;  // they resume when the turn is over
  uint64_t waiter_id_ = 0;
  std::optional<Error> failure_;  // of the last Open
  int repairs_ = 0;               // that failed opens have led to
  int64_t open_at_ns_ = 0;
  int64_t tick_at_ns_ = 0;
  int64_t summarize_at_ns_ = 0;
  uint64_t strong_bytes_ = 0;  // as each store was last told of the other
  uint64_t eventual_bytes_ = 0;

  mutable Mutex mutex_;
  CondVar posted_;
  std::vector<Task> tasks_ GUARDED_BY(mutex_);
  bool sleeping_ GUARDED_BY(mutex_) = false;
  bool stopping_ GUARDED_BY(mutex_) = false;
  EventualSummary summary_ GUARDED_BY(mutex_);

  std::thread thread_;
};

template <typename T, typename Start>
Result<T> EventualNode::Await(TimePoint deadline, Effect effect, Start start) {
  std::optional<Result<T>> result;
  Waiter waiter{deadline, effect, nullptr};
  waiter.start = [this, &start, &result](uint64_t id) {
    // The driver may answer after the deadline, when this frame is gone. The id is unknown then.
    start(*driver_, [this, id, to = &result](Result<T> answer) {
      auto found = waiters_.extract(id);
      if (found.empty()) return;
      to->emplace(std::move(answer));
      ended_.push_back(found.mapped());
    });
  };
  Wait(waiter);
  if (result) return *std::move(result);
  return Fail(waiter.error.value_or(Error{ErrorCode::kInternal, "the request has no result"}));
}

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_EVENTUAL_EVENTUAL_NODE_H_
