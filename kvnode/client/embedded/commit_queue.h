// SPDX-License-Identifier: Apache-2.0
//
// CommitQueue: how the writers of the embedded form share log writes.
//
// A writer queues its command (in the log and here, in the same order) and waits. One thread at a
// time leads: it syncs the log for everything queued so far, applies this batch, answers it, and
// goes on while there is more. Who leads is either whoever finds nobody leading (kCallers: one
// writer alone never switches threads between its request and the disk), or a thread that does
// nothing else (kOwnThread: the callers have connections to serve).
//
// Writers on fibers are answered by the leader itself: each goes on inside its Wake, so that no
// answer costs the waking of a thread. Writers on plain threads sleep on a word of their own
// (futex); with kCallers one of them that leads hands the lead to another as soon as it has its own
// answer. While only fibers are queued it keeps the lead: their threads are gone.
//
// The next batch is taken after the last one was answered: who was answered may queue its next
// command before that. Measured with 8 threads on 2 processors, against taking it before applying:
// 6.2 commands a sync in place of 4.1, at the same or a slightly higher rate.
#ifndef METARING_KVNODE_CLIENT_EMBEDDED_COMMIT_QUEUE_H_
#define METARING_KVNODE_CLIENT_EMBEDDED_COMMIT_QUEUE_H_

#include <atomic>
#include <functional>
#include <optional>
#include <thread>
#include <vector>

#include "kvnode/base/mutex.h"
#include "kvnode/fiber/fiber.h"
#include "kvnode/log/log.h"
#include "kvnode/state/machine.h"
#include "kvnode/store/store.h"

namespace metaring::client {

// The type of every record in an embedded store's log.
inline constexpr uint8_t kCommandRecord = 1;

enum class CommitLeader { kCallers, kOwnThread };

// Thread-safe.
class CommitQueue {
 public:
  using ApplyFunction =
      std::function<Result<state::TransactReply>(store::Txn& txn, uint64_t version)>;

  CommitQueue(log::Log& log, store::Store& store, CommitLeader leader);
  ~CommitQueue();  // nobody commits any more
  CommitQueue(const CommitQueue&) = delete;
  CommitQueue& operator=(const CommitQueue&) = delete;

  // Logs `payload`, makes it durable, then applies it in its turn by `apply`, which is called once,
  // by any thread, and must outlive the call. Errors of the log are returned and nothing was
  // applied. A failed sync or a store that cannot go on ends the process: the outcome would be a
  // guess.
  Result<state::TransactReply> Commit(ByteView payload, log::SpaceUse use,
                                      const ApplyFunction& apply);

 private:
  enum State : uint32_t { kWaiting, kLeading, kDone };
  struct Waiter {
    CommitQueue* queue = nullptr;
    ByteView payload;
    log::SpaceUse use = log::SpaceUse::kNormal;
    const ApplyFunction* apply = nullptr;
    log::Lsn end;
    std::optional<Result<state::TransactReply>> outcome;
    fiber::Fiber* fiber = nullptr;          // null: a thread waits on `state`
    std::atomic<uint32_t> state{kWaiting};  // of a thread
  };
  enum class Entered { kRefused, kQueued, kLeads };

  static bool ParkWaiter(void* waiter, fiber::Fiber& self);
  Entered Enter(Waiter& waiter);
  void AwaitOnThread(Waiter& self);

  void LeadBatch();
  void LeadUntilEmpty();
  void LeadAndHandOver();
  // False: nothing is queued, and nobody leads any more.
  bool KeepLead();
  void Apply(const std::vector<Waiter*>& batch);
  static void Answer(Waiter& waiter);

  void ServeAsOwnThread();
  void CallOwnThread();

  log::Log& log_;
  store::Store& store_;
  const CommitLeader leader_;

  std::vector<Waiter*> batch_;      // the leader's
  std::thread thread_;              // kOwnThread
  std::atomic<uint32_t> calls_{0};  // moves when the own thread has something to do, or to end
  std::atomic<bool> stop_{false};

  Mutex queue_mutex_;
  std::vector<Waiter*> queue_ GUARDED_BY(queue_mutex_);
  bool has_leader_ GUARDED_BY(queue_mutex_) = false;
};

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_EMBEDDED_COMMIT_QUEUE_H_
