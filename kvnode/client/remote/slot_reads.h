// SPDX-License-Identifier: Apache-2.0
//
// SlotReads: a read of many slots. Each node is asked for those that it leads, all at once; what a
// multi_get or a scan makes of the answers is in multi_get.h and slot_scan.h.
//
// A node answers for all slots that it is asked for, or for none: then it says who leads the first
// that it does not lead, and nothing of the rest. So the slots that it was asked for are asked of
// that one; when it does not lead them all either, they go their ways in halves, those first that
// moved together by the order of their lists, down to single slots, which find their leaders as any
// request does (RemoteCall). Whom a slot was found with is remembered. Slots whose node is not
// heard of are asked of the next in their lists.
//
// Without a map, and in a ring of one node, it is one request for everything.
#ifndef METARING_KVNODE_CLIENT_REMOTE_SLOT_READS_H_
#define METARING_KVNODE_CLIENT_REMOTE_SLOT_READS_H_

#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "kvnode/base/mutex.h"
#include "kvnode/client/keyspace_info.h"
#include "kvnode/client/remote/remote_call.h"
#include "kvnode/client/remote/remote_cluster.h"
#include "kvnode/client/remote/retry.h"
#include "kvnode/client/remote/router.h"
#include "kvnode/fiber/fiber.h"
#include "kvnode/rpc/delay.h"

namespace metaring::client {

// Thread-safe. Its cluster outlives it. It lives until it has ended.
class SlotReads : public PendingCall, public std::enable_shared_from_this<SlotReads> {
 public:
  using TimePoint = RemoteCall::TimePoint;
  using Slots = std::vector<SlotId>;

  SlotReads(RemoteCluster& cluster, const KeyspaceInfo& keyspace, TimePoint deadline);
  ~SlotReads() override = default;
  SlotReads(const SlotReads&) = delete;
  SlotReads& operator=(const SlotReads&) = delete;

  // Once.
  void Start();
  void Cancel() override;
  std::vector<size_t> AwaitedNodes() override;

 protected:
  using Ended = std::function<void(Status)>;

  // The slots to be read, each once, as `routes` have them. None: one request is for everything.
  virtual Slots SlotsIn(const Routes& routes) = 0;
  // Begins a request for `slots`, which ascend; nothing: for everything. Its answer is kept before
  // `ended` is called.
  virtual std::shared_ptr<RemoteCall> Ask(const std::optional<Slots>& slots, Route route,
                                          Ended ended) = 0;
  // The end: once, with no lock held. Good: all answers were kept.
  virtual void Deliver(Status status) = 0;

  RemoteCluster& cluster() { return cluster_; }
  const KeyspaceInfo& keyspace() const { return keyspace_; }
  TimePoint deadline() const { return deadline_; }

 private:
  // What one request is for.
  struct Part {
    std::optional<Slots> slots;  // in the order in which they are halved
    std::optional<size_t> node;
    bool redirected = false;  // there by the word of another node
    bool replanned = false;   // what it brings is news
    Retry retry;
  };
  using Parts = std::vector<Part>;

  Place PlaceOf(SlotId slot) const;
  bool AnyReplica() const { return cluster_.options().SpreadsReads(); }
  Parts Grouped(Slots slots, const Retry& retry, bool replanned);
  Parts PlanOf(const Part& part, std::optional<size_t> asked);
  void Plan(const Part& part);
  // In place of one part.
  void BeginAll(Parts parts);
  void Begin(Part part);
  void PartEnded(const Part& part, const Status& status);
  void Replan(const Part& part, const Error& error);
  void EndOne(Status status);

  RemoteCluster& cluster_;
  const KeyspaceInfo keyspace_;
  const TimePoint deadline_;

  Mutex mutex_;
  size_t left_ GUARDED_BY(mutex_) = 1;    // parts that have not ended
  Status outcome_ GUARDED_BY(mutex_);     // the first error
  bool over_ GUARDED_BY(mutex_) = false;  // nothing more is begun
  std::vector<std::weak_ptr<RemoteCall>> calls_ GUARDED_BY(mutex_);
  std::vector<std::weak_ptr<rpc::Delay>> delays_ GUARDED_BY(mutex_);
};

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_REMOTE_SLOT_READS_H_
