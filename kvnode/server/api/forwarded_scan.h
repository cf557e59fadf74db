// SPDX-License-Identifier: Apache-2.0
//
// ForwardedScan: one page of a scan, gathered from the leaders of its slots.
//
// Its cursor is that of a local scan, the first key of the next page. A client can therefore send
// each page to any node, whether that node forwards it or not. Pages are merged as they arrive, so
// the scan holds one page however many nodes there are.
#ifndef METARING_KVNODE_SERVER_API_FORWARDED_SCAN_H_
#define METARING_KVNODE_SERVER_API_FORWARDED_SCAN_H_

#include <kv_types.h>

#include <cstddef>
#include <functional>
#include <memory>
#include <optional>

#include "kvnode/client/remote/slot_reads.h"

namespace metaring::server {

// Merges `part`, a page of other slots, into `page`. Keeps the lowest keys that fit into one page
// of `limit` records and that are known to have no gaps between them.
void MergeScanPage(wire::ScanReply& page, wire::ScanReply part, size_t limit);

// Thread-safe. It lives until it has ended.
class ForwardedScan final : public client::SlotReads {
 public:
  using Done = std::function<void(Result<wire::ScanReply>)>;

  // `done` is called once, on any thread. `remote` has a map, and `request` a valid limit.
  static void Begin(client::RemoteCluster& remote, const client::KeyspaceInfo& info,
                    wire::ScanRequest request, TimePoint end, Done done);

  ForwardedScan(client::RemoteCluster& remote, const client::KeyspaceInfo& info,
                wire::ScanRequest request, std::optional<Slots> slots, TimePoint end, Done done);

 protected:
  Slots SlotsIn(const client::Routes& routes) override;
  std::shared_ptr<client::RemoteCall> Ask(const std::optional<Slots>& slots, client::Route route,
                                          Ended ended) override;
  void Deliver(Status status) override;

 private:
  const wire::ScanRequest request_;   // without its slots
  const std::optional<Slots> named_;  // nothing: all that can have keys
  const size_t limit_;
  const Done done_;

  Mutex page_mutex_;
  wire::ScanReply page_ GUARDED_BY(page_mutex_);
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_API_FORWARDED_SCAN_H_
