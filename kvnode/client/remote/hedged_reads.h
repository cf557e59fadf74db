// SPDX-License-Identifier: Apache-2.0
//
// HedgedReads repeats a read that takes unusually long on another replica, and uses the first
// answer (Dean and Barroso, "The Tail at Scale", 2013). A paused node then delays a read by tens of
// milliseconds instead of the seconds that it takes to declare the node silent.
//
// The delay before a repeat is four times the recent average, so an overloaded cluster does not get
// every read twice. One timer serves all reads, and runs only while some are in flight.
#ifndef METARING_KVNODE_CLIENT_REMOTE_HEDGED_READS_H_
#define METARING_KVNODE_CLIENT_REMOTE_HEDGED_READS_H_

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <utility>
#include <vector>

#include "kvnode/base/mutex.h"
#include "kvnode/base/result.h"
#include "kvnode/client/remote/node_set.h"
#include "kvnode/client/remote/remote_call.h"

namespace metaring::client {

inline constexpr std::chrono::milliseconds kReplicaHedgeDelay{50};
// For a client's first request, which includes connecting. A machine that is off sends no reset.
inline constexpr std::chrono::milliseconds kSeedHedgeDelay{1000};

// Thread-safe. Use one for each kind of read. The node set outlives its reads.
class HedgedReads : public std::enable_shared_from_this<HedgedReads> {
 public:
  template <typename T>
  using Done = std::function<void(Result<T>)>;
  // Starts one copy of the read, which calls back once.
  template <typename T>
  using Begin = std::function<std::shared_ptr<PendingCall>(Done<T>)>;

  // No copy is started sooner than `delay_min` after the one before it.
  explicit HedgedReads(NodeSet& nodes, std::chrono::milliseconds delay_min = kReplicaHedgeDelay)
      : nodes_(nodes), delay_min_(delay_min) {}

  // `done` gets the outcome of the copy that ends first. The others are cancelled.
  template <typename T>
  std::shared_ptr<fiber::Cancellable> Start(Begin<T> begin, Done<T> done) {
    auto read =
        std::make_shared<TypedRead<T>>(shared_from_this(), std::move(begin), std::move(done));
    read->StartCopy();
    Watch(read);
    return read;
  }

 private:
  using TimePoint = std::chrono::steady_clock::time_point;

  class Read : public fiber::Cancellable {
   public:
    explicit Read(std::shared_ptr<HedgedReads> owner) : owner_(std::move(owner)) {}
    void Cancel() override;
    void StartCopy();
    // False once it needs no more attention.
    bool HedgeIfLate(TimePoint now, std::chrono::microseconds delay);

   protected:
    virtual std::shared_ptr<PendingCall> BeginCopy() = 0;
    // True for the first copy that ends.
    bool End();

   private:
    const std::shared_ptr<HedgedReads> owner_;
    const TimePoint began_ = std::chrono::steady_clock::now();
    std::atomic<bool> ended_{false};

    Mutex mutex_;
    bool cancelled_ GUARDED_BY(mutex_) = false;
    TimePoint last_began_ GUARDED_BY(mutex_) = began_;
    std::vector<std::weak_ptr<PendingCall>> copies_ GUARDED_BY(mutex_);
  };

  template <typename T>
  class TypedRead final : public Read, public std::enable_shared_from_this<TypedRead<T>> {
   public:
    TypedRead(std::shared_ptr<HedgedReads> owner, Begin<T> begin, Done<T> done)
        : Read(std::move(owner)), begin_(std::move(begin)), done_(std::move(done)) {}

   private:
    std::shared_ptr<PendingCall> BeginCopy() override {
      return begin_([self = this->shared_from_this()](Result<T> outcome) {
        if (self->End()) std::exchange(self->done_, nullptr)(std::move(outcome));
      });
    }

    const Begin<T> begin_;
    Done<T> done_;
  };

  void Watch(std::weak_ptr<Read> read);
  void StartTimer();
  void Tick();

  NodeSet& nodes_;
  const std::chrono::milliseconds delay_min_;
  std::atomic<int64_t> average_us_{0};

  Mutex mutex_;
  std::vector<std::weak_ptr<Read>> watched_ GUARDED_BY(mutex_);
  bool ticking_ GUARDED_BY(mutex_) = false;
};

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_REMOTE_HEDGED_READS_H_
