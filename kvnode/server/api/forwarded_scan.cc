// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/api/forwarded_scan.h"

#include <Kv.tcc>
#include <algorithm>
#include <iterator>
#include <kv_types.tcc>
#include <utility>
#include <vector>

#include "kvnode/base/check.h"
#include "kvnode/client/remote/typed_call.h"

namespace metaring::server {
namespace {

// Up to this many nodes are each asked for a whole page. More share that amount between them.
constexpr size_t kWholePagesMax = 8;
constexpr size_t kPartRecordsMin = 16;

}  // namespace

void MergeScanPage(wire::ScanReply& page, wire::ScanReply part, size_t limit) {
  if (!part.cursor.empty() && (page.cursor.empty() || part.cursor < page.cursor)) {
    page.cursor = std::move(part.cursor);
  }
  std::vector<wire::ScanItem> items;
  items.reserve(page.items.size() + part.items.size());
  std::merge(std::make_move_iterator(page.items.begin()), std::make_move_iterator(page.items.end()),
             std::make_move_iterator(part.items.begin()), std::make_move_iterator(part.items.end()),
             std::back_inserter(items),
             [](const wire::ScanItem& a, const wire::ScanItem& b) { return a.key < b.key; });
  size_t count = 0;
  size_t bytes = 0;
  for (const wire::ScanItem& item : items) {
    if (!page.cursor.empty() && item.key >= page.cursor) break;
    bytes += item.key.size() + item.record.value.size();
    if (count == limit || (count > 0 && bytes > state::kScanBytesMax)) {
      page.cursor = item.key;
      break;
    }
    ++count;
  }
  items.resize(count);
  page.items = std::move(items);
  page.__isset.items = true;
  page.__isset.cursor = !page.cursor.empty();
}

void ForwardedScan::Begin(client::RemoteCluster& remote, const client::KeyspaceInfo& info,
                          wire::ScanRequest request, TimePoint end, Done done) {
  const auto routes = remote.router().routes();
  CHECK(routes != nullptr);
  auto slots = client::SlotsOf(request, routes->ring.ring_size());
  if (!slots) return done(Fail(std::move(slots).error()));
  request.slots.clear();
  request.__isset.slots = false;
  std::make_shared<ForwardedScan>(remote, info, std::move(request), *std::move(slots), end,
                                  std::move(done))
      ->Start();
}

ForwardedScan::ForwardedScan(client::RemoteCluster& remote, const client::KeyspaceInfo& info,
                             wire::ScanRequest request, std::optional<Slots> slots, TimePoint end,
                             Done done)
    : SlotReads(remote, info, end),
      request_(std::move(request)),
      named_(std::move(slots)),
      limit_(request_.__isset.limit ? static_cast<size_t>(request_.limit)
                                    : state::ScanRequest().limit),
      done_(std::move(done)) {}

client::SlotReads::Slots ForwardedScan::SlotsIn(const client::Routes& routes) {
  if (named_) return *named_;
  if (keyspace().options.placement == placement::Placement::kWhole) {
    return {routes.ring.SlotOf(keyspace(), ByteView())};
  }
  Slots slots;
  slots.reserve(routes.ring.ring_size());
  for (uint32_t slot = 0; slot < routes.ring.ring_size(); ++slot) {
    slots.emplace_back(static_cast<uint16_t>(slot));
  }
  return slots;
}

std::shared_ptr<client::RemoteCall> ForwardedScan::Ask(const std::optional<Slots>& slots,
                                                       client::Route route, Ended ended) {
  wire::ScanRequest part = request_;
  if (const std::optional<Slots>& asked = slots ? slots : named_) {
    for (const SlotId slot : *asked) part.slots.push_back(slot.value());
    part.__isset.slots = true;
  }
  if (keyspace().options.placement != placement::Placement::kWhole) {
    const size_t share = limit_ * kWholePagesMax / std::max<size_t>(cluster().nodes().size(), 1);
    part.__set_limit(static_cast<int32_t>(std::min(limit_, std::max(share, kPartRecordsMin))));
  }
  return client::BeginCall(
      cluster().nodes(), client::kScan, std::move(part), client::Repeatable::kAlways, deadline(),
      [](wire::ScanReply&& reply) { return Result<wire::ScanReply>(std::move(reply)); },
      [this, self = shared_from_this(), report = std::move(ended)](Result<wire::ScanReply> reply) {
        if (!reply) return report(Fail(std::move(reply).error()));
        {
          const MutexLock lock(page_mutex_);
          MergeScanPage(page_, *std::move(reply), limit_);
        }
        report({});
      },
      route);
}

void ForwardedScan::Deliver(Status status) {
  if (!status) return done_(Fail(std::move(status).error()));
  wire::ScanReply page;
  {
    const MutexLock lock(page_mutex_);
    swap(page, page_);
  }
  done_(std::move(page));
}

}  // namespace metaring::server
