// SPDX-License-Identifier: Apache-2.0
//
// SlotScan: one page of a scan over all slots of a ring. The leaders' pages are merged; each is
// asked for its share of the page and a little more, so that little is read in vain.
#ifndef METARING_KVNODE_CLIENT_REMOTE_SLOT_SCAN_H_
#define METARING_KVNODE_CLIENT_REMOTE_SLOT_SCAN_H_

#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "kvnode/client/remote/slot_reads.h"
#include "kvnode/client/scan_pages.h"

namespace metaring::client {

class SlotScan final : public SlotReads {
 public:
  using Done = std::function<void(Result<ScanPage>)>;

  // `target` is that of all requests.
  SlotScan(RemoteCluster& cluster, const KeyspaceInfo& keyspace, wire::Target target,
           ScanRequest request, TimePoint deadline, Done done);

 protected:
  Slots SlotsIn(const Routes& routes) override;
  std::shared_ptr<RemoteCall> Ask(const std::optional<Slots>& slots, Route route,
                                  Ended ended) override;
  void Deliver(Status status) override;

 private:
  // A page of `slots`, or of everything.
  Status Keep(const std::optional<Slots>& slots, const ScanStep& step, ScanPage page);

  const wire::Target target_;
  const ScanRequest request_;  // whose cursor is good
  const Done done_;

  Mutex mutex_;
  // When slots are asked for: of the ring, and of those how many are looked in.
  uint32_t ring_size_ GUARDED_BY(mutex_) = 0;
  size_t slot_count_ GUARDED_BY(mutex_) = 0;
  std::optional<ScanStep> step_ GUARDED_BY(mutex_);  // of all pages, but for the limit
  std::vector<ScanPage> pages_ GUARDED_BY(mutex_);
};

// Whether every scan is in one slot. Of keyspaces by parent only those are whose caller says so
// (ScanRequest::one_place): below the directory of the keys there may be others.
inline bool IsInOneSlot(const KeyspaceInfo& keyspace) {
  return keyspace.options.placement == Placement::kWhole;
}

// The page that `reply` has for `step`. kIo when it is none.
Result<ScanPage> PageFor(const ScanStep& step, wire::ScanReply&& reply);

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_REMOTE_SLOT_SCAN_H_
